//! Lays out the help of every command: examples first, then the common flags, then the others under headings.
//!
//! `-h` describes the common flags and has one line for each heading, so that a command's help fits on a screen.
//! `--help` describes all of them.
//! Nothing here changes what a command line means.

use clap::{Arg, ArgAction, Command};

/// The examples in the help, one `COMMAND LINE  # PURPOSE` per line. `cluster-tests/tests/cluster/ipamctl_help.rs` runs
/// each example as the help shows it.
const HELP_EXAMPLES: &str = include_str!("examples.txt");

/// The room for the names of a group's flags in the short help, which is 100 columns wide.
const FLAG_NAMES_WIDTH: usize = 72;

const HELP_TEMPLATE: &str =
    "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";

/// The headings under which the help groups rarely used flags. Each row has the commands that it applies to, the
/// heading, and the flags. A flag that is not listed is a common flag, which `-h` describes.
#[rustfmt::skip]
const FLAG_HELP_HEADINGS: &[(&[&str], &str, &str)] = &[
    (&["ipamctl"], "Connection", "endpoint context token-file ca-file cert proxy timeout"),
    (POOL_CREATE_AND_EDIT, "Allocation", "min-length max-length strategy sparse priority family private-only drain"),
    (POOL_CREATE_AND_EDIT, "Reserved addresses", "exclude exclude-nothing usable-only all-addresses reserve-leading reserve-trailing reserve-length reserve-nothing"),
    (POOL_CREATE_AND_EDIT, "VLAN and DHCP", "vlan vlan-domain vlan-range no-vlan-ranges dhcp-range no-dhcp-ranges dhcp-grace reclaim"),
    (POOL_CREATE_AND_EDIT, "Host configuration", "subnet route nameserver dns-domain mtu no-routes dns-search dns-option parameter remove-parameter inherit"),
    (POOL_CREATE_AND_EDIT, "Leases and release", "max-ttl grace max-grace reclaim-policy allow-retain max-retention keep-empty return-by-name"),
    (POOL_CREATE_AND_EDIT, "Sharing and classes", "share-with share-with-nobody controller add-controller remove-controller no-controllers closed class no-classes scope remove-scope carved-for"),
    (POOL_CREATE_AND_EDIT, "Metadata", "owner annotation remove-annotation manager"),
    (CLAIM_CREATE_AND_EDIT, "Choice of the block", "prefer within router in-dhcp-range family pool-selector pool-tenant reservation"),
    (CLAIM_CREATE_AND_EDIT, "Release", "grace reclaim-policy"),
    (CLAIM_CREATE_AND_EDIT, "Classes", "class scope scope-range"),
    (CLAIM_CREATE_AND_EDIT, "Per-host blocks", "node-block node-block-length node-blocks-max keep-empty"),
    (CLAIM_CREATE_AND_EDIT, "Metadata", "annotation remove-annotation manager"),
    (&["pool list", "claim list", "allocation list"], "More filters", "space family class purpose owner-prefix"),
    (&["import", "cluster recover"], "File format", "column sheet encoding origin node"),
    (&["cluster recover"], "Meaning of the rows", "pool space"),
    (&["reconcile"], "Safeguards", "epoch sightings as-of none-live"),
];
const POOL_CREATE_AND_EDIT: &[&str] = &["pool create", "pool edit"];
const CLAIM_CREATE_AND_EDIT: &[&str] = &["claim create", "claim edit"];

/// The groups of commands in the top-level help: each heading, and the names of its commands.
#[rustfmt::skip]
const COMMAND_GROUPS: [(&str, &str); 6] = [
    ("Allocation commands", "claim pool tenant class"),
    ("Search and history commands", "lookup search watch history audit archive"),
    ("File commands", "apply plan import export compare publish"),
    ("Cleanup commands", "allocation owner reconcile"),
    ("Access commands", "whoami token binding kubeconfig"),
    ("Cluster and setup commands", "cluster runbook config completion"),
];

/// The notes on value syntax at the end of `--help`: each value name, and its explanation.
const VALUE_SYNTAX_NOTES: [(&str, &str); 3] = [
    ("LENGTH", "is a prefix length, such as 26 or /26."),
    (
        "TIME",
        "is now, today, yesterday, '2h ago', 2026-12-01, '2026-12-01 14:30' or 2026-12-01T14:30:00+01:00. Without an offset it is in UTC, and a day alone means 00:00.",
    ),
    (
        "DURATION",
        "is seconds, or whole numbers with the units y, w, d, h, m and s, such as 7d or 1h30m.",
    ),
];

/// Applies the help layout to `root` and all its subcommands.
pub(crate) fn with_help(root: Command) -> Command {
    // Define `--help` and `--version` here, because clap's built-in flags cannot be moved under the heading "Global
    // flags".
    let built_in = |name: &'static str, short, action, help: &'static str| {
        let flag = Arg::new(name).long(name).short(short).action(action);
        let flag = flag.help(help).help_heading("Global flags");
        flag.global(true).hide_short_help(true)
    };
    let root = root
        .disable_help_flag(true)
        .disable_version_flag(true)
        .args([
            built_in("help", 'h', ArgAction::Help, "Print help; -h is shorter"),
            built_in("version", 'V', ArgAction::Version, "Print the version"),
        ]);
    lay_out_help(root, "ipamctl", "")
}

/// Makes the top-level help list the commands by task.
///
/// clap has no headings for subcommands, so this function hides them and writes the list into the template. Use the result only
/// to print help: completions and error messages would lack the hidden commands.
pub(crate) fn with_command_groups(root: Command) -> Command {
    let (header, literal) = (
        root.get_styles().get_header(),
        root.get_styles().get_literal(),
    );
    let mut lines = Vec::new();
    for (heading, names) in COMMAND_GROUPS {
        lines.push(format!("\n{header}{heading}:{header:#}"));
        for name in names.split(' ') {
            let about = root.find_subcommand(name).and_then(Command::get_about);
            let about = about.expect("a test checks the groups");
            lines.push(format!("  {literal}{name:12}{literal:#}{about}"));
        }
    }
    let template = HELP_TEMPLATE.replace(
        "{usage}",
        &format!("{{usage}} <COMMAND>\n{}", lines.join("\n")),
    );
    root.help_template(template)
        .mut_subcommands(|command| command.hide(true))
}

/// Lays out the help of a command and its subcommands. `inherited` is the text that lists the rarely used global flags
/// under "More flags".
fn lay_out_help(mut command: Command, path: &str, inherited: &str) -> Command {
    let name = path.strip_prefix("ipamctl ").unwrap_or(path);
    let mut rarer = Vec::new();
    for (_, heading, flags) in FLAG_HELP_HEADINGS
        .iter()
        .filter(|row| row.0.contains(&name))
    {
        let mut names = Vec::new();
        for (order, long) in flags.split(' ').enumerate() {
            let found = command
                .get_arguments()
                .find(|it| it.get_long() == Some(long));
            let Some(id) = found.map(|flag| flag.get_id().clone()) else {
                continue;
            };
            // `mut_arg` moves the flag to the end. clap orders headings by their first flag, so they appear in the
            // order of `FLAG_HELP_HEADINGS`.
            command = command.mut_arg(id, |flag| {
                // A man page has only the long help of a flag whose short help is hidden.
                let text = flag.get_long_help().or(flag.get_help()).cloned();
                let flag = flag.help_heading(*heading).display_order(order);
                flag.hide_short_help(true)
                    .long_help(text.unwrap_or_default())
            });
            names.push(format!("--{long}"));
        }
        if !names.is_empty() {
            let mut shown = names.join(" ");
            if shown.len() > FLAG_NAMES_WIDTH {
                let end = shown[..=FLAG_NAMES_WIDTH].rfind(' ').unwrap_or_default();
                shown.replace_range(end.., " ...");
            }
            rarer.push(format!("\n  {:22}{shown}", format!("{heading}:")));
        }
    }
    let rarer = rarer.concat() + inherited;
    let inherited = if name == "ipamctl" {
        rarer.as_str()
    } else {
        inherited
    };
    let style = *command.get_styles().get_header();
    if let Some(examples) = format_examples(path).filter(|_| !command.has_subcommands()) {
        command = command.before_help(format!("{style}Examples:{style:#}{examples}"));
    }
    let notes = format_value_syntax(&command);
    command
        .help_template(HELP_TEMPLATE)
        .after_help(format!("{style}More flags (see --help):{style:#}{rarer}"))
        .after_long_help(notes)
        .mut_subcommands(|subcommand| {
            let path = format!("{path} {}", subcommand.get_name());
            lay_out_help(subcommand, &path, inherited)
        })
}

fn format_examples(path: &str) -> Option<String> {
    let shown = HELP_EXAMPLES.lines().filter_map(|example| {
        let (line, purpose) = example.split_once("  # ")?;
        let is_own = format!("{line} ").starts_with(&format!("{path} "));
        is_own.then(|| format!("\n  # {purpose}\n  {line}"))
    });
    Some(shown.collect::<String>()).filter(|text| !text.is_empty())
}

fn format_value_syntax(command: &Command) -> String {
    let takes = |kind: &str| {
        let names = command.get_arguments().filter_map(Arg::get_value_names);
        // Always explain DURATION, because every command has the global flag `--timeout`.
        kind == "DURATION" || names.flatten().any(|name| name.contains(kind))
    };
    let notes = VALUE_SYNTAX_NOTES.iter().filter(|(kind, _)| takes(kind));
    let notes = notes.map(|(kind, note)| format!("{kind} {note}"));
    notes.collect::<Vec<_>>().join("\n\n")
}
