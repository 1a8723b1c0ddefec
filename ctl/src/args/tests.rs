use clap::CommandFactory;

use super::*;

#[test]
fn clap_definition_is_valid() {
    Cli::command().debug_assert();
}

#[test]
fn conflicting_arguments_are_rejected() {
    // The line, and the kind of the error.
    let table = "
        pool create p --cidr 10.0.0.0/8 --cidr 10.1.0.0/16 |
        pool create c --parent p --length 24 |
        pool create c --parent shared/p --cidr 10.0.0.0/24 |
        pool create c --length 24 | MissingRequiredArgument
        pool create c --parent p --length 24 --cidr 10.0.0.0/24 | ArgumentConflict
        pool create c --parent p --space blue | ArgumentConflict
        pool create c --owner n --cidr 10.0.0.0/8 | MissingRequiredArgument
        pool create c --parent a/b/c --length 24 | ValueValidation
        pool edit p --strategy NextFit --min-length none |
        pool edit p --strategy nextfit | InvalidValue
        pool edit p --min-length few | ValueValidation
        pool edit p --exclude 10.0.0.1 --exclude-nothing | ArgumentConflict
        pool edit p --route 10.9.0.0/16,via=10.0.0.1 | ValueValidation
        pool edit p --route 10.9.0.0/16,mtu=large | ValueValidation
        pool create p --cidr 10.0.0.0/8 --route 10.9.0.0/16 --no-routes | ArgumentConflict
        pool edit p --inherit gateway | InvalidValue
        pool edit p --dhcp-range 10.0.0.8/29 --dhcp-range 10.0.0.32/29 --dhcp-grace 1h |
        pool edit p --dhcp-range 10.0.0.8/29 --no-dhcp-ranges | ArgumentConflict
        pool edit p --dhcp-grace 1h | MissingRequiredArgument
        pool create p --parent s --length 24 --vlan same-as:q --vlan-range 1-9 --vlan-range 20 |
        pool create p --cidr 10.0.0.0/8 --vlan 9999 | ValueValidation
        pool edit p --vlan none --vlan-domain none --no-vlan-ranges |
        pool edit p --vlan-range 1-9 --no-vlan-ranges | ArgumentConflict
        pool list -A --vlan-domain d | ArgumentConflict
        pool edit p --manager Ansible | ValueValidation
        claim create c --pool p --router | MissingRequiredArgument
        claim create c --cidr 10.0.0.1 --router --in-dhcp-range | ArgumentConflict
        claim edit c --editor |
        claim edit --label a=b | MissingRequiredArgument
        claim edit -l app=web --label a=b --yes |
        claim edit c -l app=web | ArgumentConflict
        claim edit -l app=web --editor | ArgumentConflict
        claim edit -l app=web --mac 52:54:00:12:34:56 | ArgumentConflict
        claim edit -l app=web --dns-name a.example.com | ArgumentConflict
        claim create c --cidr 10.0.0.7 |
        claim create c --cidr 10.0.0.7 --node-block h --node-block-length 26 | MissingRequiredArgument
        --timeout 61m tenant list | ValueValidation
        pool resize p --add 10.1.0.0/16 --remove 10.0.0.0/16 |
        pool resize p | MissingRequiredArgument
        pool drain p --end |
        claim edit c --label a=b --remove-label c |
        tenant edit t --quota-claims none |
        pool free p --length 300 | ValueValidation
        claim create --pool p |
        claim create c | MissingRequiredArgument
        claim create c --pool-selector zone=a,tier!=db --pool-tenant net |
        claim create c --pool p --pool-selector zone=a | ArgumentConflict
        claim create c --pool-selector =a | ValueValidation
        pool map p --length 24 |
        pool create p --cidr 10.0.0.0/8 --share-with a --share-with b --priority 7 |
        pool edit p --share-with a --share-with-nobody | ArgumentConflict
        claim create c --pool p --length 24 --cidr 10.0.0.0/24 | ArgumentConflict
        claim create c --pool p --label env | ValueValidation
        claim create c --pool p --label env= |
        claim release a b |
        claim release -l app=web --yes |
        claim release | MissingRequiredArgument
        claim release a -l app=web | ArgumentConflict
        claim confirm a --owner n --generation 3 --dry-run |
        claim renew a --ttl 60 |
        claim renew a --ttl -1 | UnknownArgument
        claim create a --pool p --grace 60 --reclaim-policy Retain |
        claim create a --pool p --reclaim-policy Keep | InvalidValue
        pool create p --cidr 10.0.0.0/8 --max-ttl 9 --allow-retain true |
        allocation reclaim 10.0.0.0/24 --generation 7 --yes |
        allocation reclaim | MissingRequiredArgument
        claim list --phase InUse --family IPv4 |
        claim list --phase inuse | InvalidValue
        tenant show -a | UnknownArgument
        tenant show a/b | ValueValidation
        lookup 10.0.0.1 |
        lookup 10.0.0.1/24 | ValueValidation
        allocation show 10.0.0.0/24 --space blue |
        cluster add 4 --address n:7401 |
        cluster add 4 | MissingRequiredArgument
        cluster add four --address n:7401 | ValueValidation
        apply -f a.yaml b.yaml -f c |
        plan -f - --prune -l app=web |
        apply | MissingRequiredArgument
        apply -f a --prune |
        apply -f a -l app=web | MissingRequiredArgument
        apply -f a --yes | MissingRequiredArgument
        export claims --format json --pool p -l app=web |
        export leases | InvalidValue
        import a.csv - --pool shared/p --report r.csv --dry-run |
        import dir --from host-local --node n |
        import | MissingRequiredArgument
        import a --from netbox | InvalidValue
        import a --node n | MissingRequiredArgument
        import a --pool p --space s | ArgumentConflict
        -o xml tenant list | InvalidValue
        tenant list -o yaml --endpoint http://a:1 --endpoint http://b:1 --tenant acme |
        --timeout 0 tenant list | ValueValidation
         | DisplayHelpOnMissingArgumentOrSubcommand
    ";
    for row in table.trim().lines() {
        let (line, expected) = row.split_once('|').unwrap();
        let words = std::iter::once("ipamctl").chain(line.split_whitespace());
        let kind = Cli::try_parse_from(words).err().map(|error| error.kind());
        let kind = kind.map_or_else(String::new, |kind| format!("{kind:?}"));
        assert_eq!(kind, expected.trim(), "{line}");
    }
}

/// Every command with its help and its global flags.
fn all_commands() -> Vec<clap::Command> {
    let mut root = with_help(Cli::command()).disable_help_subcommand(true);
    root.build();
    let (mut pending, mut all) = (vec![root], Vec::new());
    while let Some(command) = pending.pop() {
        pending.extend(command.get_subcommands().cloned());
        all.push(command);
    }
    assert!(all.len() > 70);
    all
}

#[test]
fn short_help_fits_on_a_screen_and_long_help_describes_every_flag() {
    for mut command in all_commands() {
        let short = command.render_help().to_string();
        let unwrapped = |text: String| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let long = unwrapped(command.render_long_help().to_string());
        let rows = short
            .lines()
            .map(|line| line.chars().count().div_ceil(100).max(1));
        // `all_commands` leaves out the line of the subcommand `help`.
        let rows = rows.sum::<usize>() + usize::from(command.has_subcommands());
        assert!(
            rows <= 40,
            "{rows} rows; move flags under a heading in help.rs:\n{short}"
        );
        for flag in command.get_arguments().filter(|flag| !flag.is_hide_set()) {
            let Some(name) = flag.get_long() else {
                continue;
            };
            let text = flag
                .get_long_help()
                .or(flag.get_help())
                .unwrap()
                .to_string();
            assert!(long.contains(&unwrapped(text)), "--{name}:\n{long}");
        }
    }
}

#[test]
fn top_level_help_lists_each_command_once_under_its_task() {
    let root = with_help(Cli::command());
    let help = super::with_command_groups(root.clone())
        .render_long_help()
        .to_string();
    let groups = help.split("\n\n").filter(|section| {
        section
            .lines()
            .next()
            .is_some_and(|heading| heading.ends_with(" commands:"))
    });
    let lines = groups.flat_map(|group| group.lines().skip(1));
    let mut listed: Vec<&str> = lines
        .filter_map(|line| line.split_whitespace().next())
        .collect();
    assert_eq!(listed[..2], ["claim", "pool"], "{help}");
    let mut all: Vec<&str> = root
        .get_subcommands()
        .map(clap::Command::get_name)
        .collect();
    listed.sort_unstable();
    all.sort_unstable();
    assert_eq!(listed, all);
}

#[test]
fn every_example_is_in_the_help_of_one_command() {
    let texts = all_commands().into_iter();
    let texts: Vec<String> = texts
        .filter_map(|it| Some(format!("{}\n", it.get_before_help()?)))
        .collect();
    for example in include_str!("examples.txt").lines() {
        let line = format!("  {}\n", example.split_once("  # ").unwrap().0);
        let count = texts.iter().filter(|text| text.contains(&line)).count();
        assert_eq!(count, 1, "{example}");
    }
}

#[test]
fn flags_with_the_same_value_type_accept_the_same_syntax() {
    // The value name, the words by which a flag's name reveals the kind, values that are accepted, and values that are not.
    let kinds = [
        (
            "DURATION",
            "ttl grace timeout wait age retention empty expires",
            "90 90s 5m 1h 1m30s",
            "1h30 1.5h soon /26",
        ),
        ("LENGTH", "length", "26 /26 /128", "/129 //26 / 1h"),
        (
            "TIME",
            "since until before after",
            "yesterday 2h 2026-12-01 2026-12-01T12:00:00Z",
            "2026-13-01 soon",
        ),
    ];
    let mut checked = std::collections::BTreeSet::new();
    let commands = all_commands();
    for flag in commands.iter().flat_map(clap::Command::get_arguments) {
        let (Some(name), Some([value_name])) = (flag.get_long(), flag.get_value_names()) else {
            continue;
        };
        assert!(!value_name.contains("SECONDS"), "--{name} is a DURATION");
        let accepts = |value: &str| {
            let alone = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
            let alone = clap::Command::new("test").arg(alone);
            alone.try_get_matches_from(["test", value]).is_ok()
        };
        for (kind, words, good, bad) in kinds {
            if !value_name.split('|').any(|part| part == kind) {
                let sounds_like = name
                    .split('-')
                    .any(|part| words.split(' ').any(|it| it == part));
                assert!(!sounds_like, "--{name} is a {kind}");
                continue;
            }
            checked.insert(kind);
            assert!(good.split(' ').all(accepts), "--{name}: {good}");
            assert!(!bad.split(' ').any(accepts), "--{name}: {bad}");
            assert_eq!(accepts("none"), value_name.ends_with("|none"), "--{name}");
        }
    }
    assert_eq!(checked.len(), kinds.len());
}
