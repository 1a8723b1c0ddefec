//! Tests that the reference tables in `docs/reference/` (flags, errors, metrics and limits) match the code.
//!
//! `UPDATE_DOCS=1 cargo test --workspace --lib docs` regenerates the tables. The text around them is edited directly.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use ipam_types::{command, name, network_config, owners, reconcile};
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use parking_lot::Mutex;

use crate::config::ServeFlags;
use crate::dev::DevFlags;
use crate::http::Limits;

/// This marker and the next are the lines that enclose the generated part of a reference page.
const GENERATED_BEGIN_MARKER: &str =
    "<!-- made from the code: UPDATE_DOCS=1 cargo test --workspace --lib docs -->\n";
const GENERATED_END_MARKER: &str = "<!-- end -->\n";

fn repository_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Compares the generated part of a page with `made`, or replaces it if `UPDATE_DOCS` is set.
fn check_generated_section(page: &str, made: &str) {
    let path = repository_root().join("docs/reference").join(page);
    let text = fs::read_to_string(&path).unwrap();
    let (before, rest) = text
        .split_once(GENERATED_BEGIN_MARKER)
        .expect("the page has a beginning");
    let (_, after) = rest
        .split_once(GENERATED_END_MARKER)
        .expect("the page has an end");
    let expected = format!("{before}{GENERATED_BEGIN_MARKER}{made}{GENERATED_END_MARKER}{after}");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(path, expected).unwrap();
    } else {
        assert!(
            text == expected,
            "docs/reference/{page} is out of date: regenerate it with UPDATE_DOCS=1"
        );
    }
}

fn render_flags_table(command: &clap::Command) -> String {
    let mut out = String::from("| flag | environment variable | description |\n|---|---|---|\n");
    let shown = command.get_arguments().filter(|one| !one.is_hide_set());
    for argument in shown {
        let flag = argument.get_long().unwrap();
        let variable = argument.get_env().map_or(String::new(), |name| {
            format!("`{}`", name.to_str().unwrap())
        });
        let help = argument.get_help().unwrap().to_string();
        write!(
            out,
            "| `--{flag}{}` | {variable} | {help}",
            flag_value_syntax(argument)
        )
        .unwrap();
        for default in argument.get_default_values() {
            write!(out, " [default: {}]", default.to_str().unwrap()).unwrap();
        }
        let words = argument.get_possible_values();
        // List each possible value that has a help text, which leaves out only `true` and `false`.
        for (word, help) in words
            .iter()
            .filter_map(|word| Some((word, word.get_help()?)))
        {
            write!(out, "<br>`{}`: {help}", word.get_name()).unwrap();
        }
        out.push_str(" |\n");
    }
    out
}

/// The syntax of a flag's value, as the command line accepts it.
fn flag_value_syntax(argument: &clap::Arg) -> String {
    let name = argument.get_value_names().map_or("", |names| &names[0]);
    if !argument.get_action().takes_values() {
        String::new()
    } else if argument.is_require_equals_set() {
        format!("[={name}]")
    } else {
        format!(" {name}")
    }
}

#[test]
fn configuration_page_lists_every_flag() {
    let serve = ServeFlags::augment_args(clap::Command::new("serve"));
    let dev = DevFlags::augment_args(clap::Command::new("dev"));
    let made = format!(
        "## ipamd serve\n\n{}\n## ipamd dev\n\n{}",
        render_flags_table(&serve),
        render_flags_table(&dev)
    );
    check_generated_section("configuration.md", &made);
}

#[test]
fn errors_page_lists_every_code() {
    let mut made = String::from("| status | code | meaning and remedy |\n|---|---|---|\n");
    for entry in api::problem::CATALOGUE {
        let (status, name, title, doc) = (entry.status, entry.name, entry.title, entry.doc);
        writeln!(made, "| {status} | `{name}` | **{title}.** {doc} |").unwrap();
    }
    check_generated_section("errors.md", &made);
}

/// Kind and help of each metric, by name.
#[derive(Debug, Default)]
struct MetricDescriptions(Mutex<BTreeMap<String, (&'static str, String)>>);

impl MetricDescriptions {
    fn add(&self, name: &str, kind: &'static str, help: &str) {
        self.0
            .lock()
            .insert(name.to_owned(), (kind, help.to_owned()));
    }
}

impl Recorder for MetricDescriptions {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.add(name.as_str(), "counter", &help);
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.add(name.as_str(), "gauge", &help);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.add(name.as_str(), "histogram", &help);
    }

    fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
        Counter::noop()
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

#[test]
fn metrics_page_lists_every_metric() {
    let described = MetricDescriptions::default();
    metrics::with_local_recorder(&described, crate::metrics::describe_metrics);
    metrics::with_local_recorder(&described, crate::metrics::describe_scrape_metrics);
    let mut made = String::from("| metric | type | description |\n|---|---|---|\n");
    for (name, (kind, help)) in described.0.into_inner() {
        writeln!(made, "| `{name}` | {kind} | {help} |").unwrap();
    }
    check_generated_section("metrics.md", &made);
}

/// Formats a number as in the docs: 10,000.
fn format_with_commas(value: usize) -> String {
    let digits = value.to_string();
    let mut out = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[test]
fn limits_page_matches_the_constants() {
    let page = fs::read_to_string(repository_root().join("docs/reference/limits.md")).unwrap();
    let limits = Limits::default();
    for (what, value) in [
        ("Bytes of a name", name::NAME_BYTES_MAX),
        ("Bytes of an owner", name::OWNER_BYTES_MAX),
        (
            "Labels of an object, and annotations of an object",
            name::LABELS_MAX,
        ),
        ("Bytes of a label's key", name::LABEL_KEY_BYTES_MAX),
        ("Bytes of a label's value", name::LABEL_VALUE_BYTES_MAX),
        ("Bytes of a description", name::DESCRIPTION_BYTES_MAX),
        (
            "Value of a pool's `priority`",
            usize::from(command::PRIORITY_MAX),
        ),
        (
            "Tenants listed in a pool's `sharedWith`",
            command::Sharing::TENANTS_MAX,
        ),
        ("Routes of a pool", network_config::ROUTES_MAX),
        (
            "Name servers, search domains or resolver options of a pool",
            network_config::DNS_ENTRIES_MAX,
        ),
        (
            "Entries in a pool's `parameters`",
            network_config::PARAMETERS_MAX,
        ),
        ("Bytes of a DNS domain", network_config::DOMAIN_BYTES_MAX),
        (
            "Bytes of a DNS resolver option",
            network_config::DNS_OPTION_BYTES_MAX,
        ),
        ("Operations in a batch", command::BATCH_OPERATIONS_MAX),
        (
            "Blocks that one request releases",
            owners::RELEASE_BLOCKS_MAX as usize,
        ),
        (
            "Live owners or claims in one `reconcile`",
            reconcile::LIVE_MAX,
        ),
        (
            "Reconcile scopes that ipamd remembers for one tenant",
            reconcile::TENANT_SCOPES_MAX,
        ),
        (
            "Suspects (owners missing from a reconcile) of one tenant",
            reconcile::TENANT_SUSPECTS_MAX,
        ),
        ("Requests in progress", limits.requests_in_flight_max),
        ("Open connections to a node", limits.connections_max),
        ("Open watches on a node", limits.watches_max),
    ] {
        let row = format!("| {what} | {}", format_with_commas(value));
        let found = page.lines().any(|line| {
            line.strip_prefix(&row)
                .is_some_and(|rest| rest.starts_with([' ', ';']))
        });
        assert!(
            found,
            "docs/reference/limits.md has no row that begins `{row}`"
        );
    }
}
