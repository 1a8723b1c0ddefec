//! Tests mappings, from text to plan, without a cluster.

use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;

use super::OfflinePlan;

/// The pools and claims, or the error; and the guessed mapping.
fn import(sheet: &str, mapping: Option<&str>) -> (String, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("f");
    std::fs::write(&path, sheet).unwrap();
    let (plan, guessed) = match OfflinePlan::with_mapping(&path, mapping) {
        Ok((plan, guessed)) if plan.is_stopped => return ("stop".to_owned(), guessed),
        Ok(result) => result,
        Err(error) => return (error.to_string(), String::new()),
    };
    let pools = plan.pools.into_iter().map(|it| {
        let block = it.cidr.or(it.cidrs.first().map(|it| it.cidr.clone()));
        vec![Some(it.name), block, it.gateway, it.space]
    });
    let claims = plan
        .claims
        .into_iter()
        .map(|it| vec![it.name, it.cidr.map(|it| it.replace("/32", ""))]);
    let lines = pools.chain(claims).map(|parts| {
        let parts = parts
            .into_iter()
            .flatten()
            .filter(|it| !it.starts_with("net-") && !it.starts_with("import-"));
        parts.collect::<Vec<_>>().join(" ")
    });
    (lines.collect::<Vec<_>>().join(", "), guessed)
}

/// A table with some keys, whose columns have these fields.
fn table(keys: &str, fields: &str) -> String {
    let columns = (1..)
        .zip(fields.split(' '))
        .map(|(at, it)| format!("column.{at}.field = '{it}'"));
    let rows = if keys.starts_with("rows") {
        ""
    } else {
        "rows = '1-'"
    };
    format!(
        "[[table]]\n{rows}\n{}\n{keys}\n",
        columns.collect::<Vec<_>>().join("\n")
    )
}

#[test]
fn every_sample_gives_the_same_plan_with_its_written_mapping() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut paths = [
        "cluster-tests/tests/cluster/import/files",
        "ctl/tests/commands/files",
        "node/tests/console/tables",
    ]
    .map(|it| root.join(it))
    .to_vec();
    let mut count = 0;
    while let Some(path) = paths.pop() {
        if let Ok(entries) = path.read_dir() {
            paths.extend(entries.map(|it| it.unwrap().path()));
        } else if let Ok((plan, mapping)) = OfflinePlan::with_mapping(&path, None) {
            assert_eq!(
                OfflinePlan::with_mapping(&path, Some(&mapping)).unwrap().0,
                plan,
                "{mapping}"
            );
            count += usize::from(mapping.contains("\n[[table]]"));
        }
    }
    assert!(count > 90, "{count}");
}

#[test]
fn each_statement_has_its_effect() {
    for (sheet, fields, keys, expected) in [
        (
            "5,a",
            "cidr name",
            "network = '10.1.0.0/24'",
            "10.1.0.0/24, a 10.1.0.5",
        ),
        ("5,a", "cidr name", "network = '10.1.0.x'", "a 10.1.0.5"),
        ("5,a", "cidr name", "network = '10.1.0.64/26'", "stop"),
        ("5,a", "cidr name", "network = '10.1.0.0/23'", "stop"),
        (
            "5,a\nLab 10.2.0.x\n6,b",
            "cidr name",
            "network = '10.1.0.x'",
            "stop",
        ),
        (
            "5,a",
            "cidr name",
            "network = '10.1.0.0/24'\npool = { name = 'lab', gateway = '.1' }\nspace = 'x'",
            "lab 10.1.0.0/24 10.1.0.1 x, a 10.1.0.5",
        ),
        (
            "10.1.0.5,fd00::5",
            "cidr cidr",
            "mask = '255.255.254.0'\nipv6-mask = 64",
            "10.1.0.0/23, fd00::/64, 10.1.0.5, fd00::5/128",
        ),
        ("10.1.0.0,a", "network name", "mask = 24", "a 10.1.0.0/24"),
        (
            "10.1.0.x,a",
            "network name",
            "column.1.replace = { x = '0/24' }",
            "a 10.1.0.0/24",
        ),
        (
            "10.1.0.1/24,a",
            "network-gateway name",
            "",
            "a 10.1.0.0/24 10.1.0.1",
        ),
        (
            "10.1.0.0/16,10.1.2.0/24,a",
            "network network name",
            "",
            "10.1.0.0/16, a 10.1.2.0/24",
        ),
        (
            "10.1.0.0/16,,a\n10.1.0.0/16,10.1.2.0/24,b",
            "parent network name",
            "",
            "a 10.1.0.0/16, b 10.1.2.0/24",
        ),
        ("10.2.0.0/16,10.1.2.0/24", "parent network", "", "stop"),
        ("10.1.0.5,10.2.0.0/24", "cidr network", "", "stop"),
        (
            "10.1.0.5,10.2.0.0/24",
            "cidr network",
            "column.2.literal = true",
            "10.2.0.0/24, 10.1.0.5",
        ),
        (
            "10.1.0.5,a\n10.1.0.300,b\n10.1.0.7,c",
            "cidr name",
            "rows = '1-2'\nskip-rows = [2]",
            "a 10.1.0.5",
        ),
        ("10.1.0.5,a\n10.1.0.6,", "cidr name", "", "a 10.1.0.5"),
        (
            "10.1.0.5,a\n10.1.0.6,",
            "cidr name",
            "in-use = 'all'",
            "a 10.1.0.5, 10.1.0.6",
        ),
        (
            "10.1.0.5,a,b\n10.1.0.6,c,",
            "cidr name name",
            "column.2.fallback = true",
            "b 10.1.0.5, c 10.1.0.6",
        ),
        (
            "10.1.0.5,a.example.org",
            "cidr dns-name",
            "",
            "a.example.org 10.1.0.5",
        ),
        (
            "10.1.0.5/24,10.1.0.9",
            "cidr interface",
            "",
            "10.1.0.0/24, 10.1.0.5, 10.1.0.9",
        ),
        (
            "10.1.0.5/24,also .9",
            "cidr description",
            "",
            "10.1.0.0/24, 10.1.0.5, 10.1.0.9",
        ),
        (
            "10.1.0.5/24,also .9",
            "cidr description",
            "column.2.literal = true",
            "10.1.0.0/24, 10.1.0.5",
        ),
        (
            "10.1.0.0,a\n10.1.0.1,b",
            "cidr name",
            "mask = 24",
            "10.1.0.0/24, b 10.1.0.1",
        ),
        (
            "10.1.0.5,a",
            "cidr name",
            "[[table]]\nnetwork = '10.1.0.0/23'\npool.name = 'lan'",
            "lan 10.1.0.0/23, a 10.1.0.5",
        ),
        (
            "10.1.0.0/24,NAS 10.1.0.5 in 10.1.0.0/24",
            "network reserved",
            "column.2.literal = true",
            "10.1.0.0/24, 10.1.0.5",
        ),
        ("10.1.0.0/24,10.2.0.5-9", "network dhcp-range", "", "stop"),
        (
            "10.2.*,10.1.0.5",
            "network cidr",
            "column.1.replace = { '*' = '0.0/16' }",
            "stop",
        ),
        (
            "10.1.0.0/24,route 10.1.0.0/24 -> 10.9.0.1",
            "network reserved",
            "column.2.literal = true",
            "stop",
        ),
        ("10.1.0.8,4", "cidr count", "", "10.1.0.8/30"),
        ("10.1.0.0/30,1,2", "network first last", "", "10.1.0.0/30"),
        (
            "10.1.0.0/30,1,2",
            "network reserved-first reserved-last",
            "",
            "10.1.0.0/30, 10.1.0.1, 10.1.0.2",
        ),
    ] {
        assert_eq!(
            import(sheet, Some(&table(keys, fields))).0,
            expected,
            "{sheet}\n{fields}\n{keys}"
        );
    }
}

#[test]
fn a_statement_without_effect_is_refused_with_its_line() {
    for (fields, keys, line, reason) in [
        ("cidr nmae", "", 4, "there is no field"),
        ("cidr name", "netwrok = 1", 5, "unknown field"),
        (
            "cidr name",
            "network = '10.1.0.1/24'",
            5,
            "without host bits",
        ),
        ("cidr name", "mask = 64", 5, "allowed: 8 to 32"),
        ("cidr name", "rows = '3-2'", 5, "allowed"),
        ("cidr name", "heading-row = 1", 1, "below heading-row"),
        ("cidr name", "skip-rows = [9]", 1, "not a row of this table"),
        ("cidr name", "pool.name = 'a'", 1, "pool needs a network"),
        ("cidr name", "sheet = 'a'", 1, "no such table"),
        ("cidr name", "ends-before = 'a'", 1, "has no row"),
        (
            "cidr name",
            "anchor = { row = 1, text = 'a' }",
            1,
            "0 times",
        ),
        ("cidr name", "column.9.field = 'mac'", 5, "has no column 9"),
        (
            "cidr name",
            "network = '10.1.0.0/24'\npool.reserved = '10.2.0.1'",
            6,
            "no address or range of",
        ),
        ("cidr name", "rows = '7-9'", 1, "no table in these rows"),
        ("cidr name name", "", 5, "fallback = true"),
        ("cidr space", "space = 'a'", 1, "both"),
        ("dhcp-first name", "", 3, "no column has dhcp-last"),
        ("cidr network", "", 4, "no addresses"),
        ("cidr mask", "format = 'ipamd'", 4, "has no field mask"),
        ("cidr name", "format = 'text'", 3, "outside the tables"),
    ] {
        let (error, _) = import("10.1.0.5,a,b", Some(&table(keys, fields)));
        assert!(
            error.starts_with(&format!("mapping, line {line}: ")) && error.contains(reason),
            "{fields} {keys}: {error}"
        );
    }
}

#[test]
fn a_guess_invents_no_network() {
    for (sheet, expected) in [
        ("Subnet,Name\n10.1.0.0/24,lan\n\nIP,Name\n.2,a", "stop"),
        ("10.1.0.x\nIP,Name\n.2,a\nCameras\nIP,Name\n.3,b", "stop"),
        ("10.1.0.x\n10.2.0.x\nIP,Name\n.2,a", "stop"),
        (
            "LAN 10.1.0.0/23 with static 10.1.0.0/24\nIP,Name\n10.1.0.2,a",
            "a 10.1.0.2",
        ),
        (
            "IP,Name,,MAC,\n10.1.0.5/24,a,,02:00:00:00:00:06,10.1.0.6",
            "stop",
        ),
        ("Office 10.1.0.0/24\nGateway,.1\nIP,Name\n.2,a", "stop"),
        ("Subnet,IP,Name\n10.1.0.0/26,.200,a", "stop"),
        (
            "10.1.0.x\nIP,Name\n.2,a\nIP,Name\n.3,b",
            "a 10.1.0.2, b 10.1.0.3",
        ),
        (
            "10.1.0.x\nIP,Name\n.2,a\n10.2.0.x\n.3,b",
            "a 10.1.0.2, b 10.2.0.3",
        ),
        (
            "10.1.0.x,,,10.2.0.x,\nHost #,Name,,Host #,Name\n5,a,,6,b",
            "a 10.1.0.5, b 10.2.0.6",
        ),
        ("Name,CIDR\na,10.1.0.0/24\nb,10.1.1.17/27", "stop"),
        (
            "Name,IPv4,IPv6\na,10.1.0.0/24,${SITE}:2000::/64\nb,10.2.0.0/24,<prefix>:70::/64",
            "a 10.1.0.0/24, b 10.2.0.0/24",
        ),
    ] {
        assert_eq!(import(sheet, None).0, expected, "{sheet}");
    }
}

#[test]
fn a_new_or_moved_table_never_gets_the_network_of_another() {
    let (office, lab) = (
        "VLAN,10\nStatic,hosts\nIP,Name\n.2,a\n\n",
        "VLAN,20\nStatic,hosts\nIP,Name\n.3,b\n\n",
    );
    let (_, guessed) = import(&[office, lab].concat(), None);
    let mapping = [1, 2].iter().fold(guessed, |text, it| {
        text.replacen(
            "# network = \"CIDR\"",
            &format!("network = '10.1.{it}.x'"),
            1,
        )
    });
    assert_eq!(
        import(&[office, lab].concat(), Some(&mapping)).0,
        "a 10.1.1.2, b 10.1.2.3"
    );
    for tables in [
        [lab, office, ""],
        [office, lab.trim(), "\nVoice\n.4,c"],
        [office, lab, "Voice\n.4,c"],
        [office, lab, "Voice\nIP,Name\n.4,c"],
        [office, "Wo,Was\n.4,c\n", lab],
        [office, lab.trim(), "\nAddress,Owner\n.4,c"],
    ] {
        let (error, _) = import(&tables.concat(), Some(&mapping));
        assert!(error.starts_with("mapping, line "), "{tables:?}: {error}");
    }
}

#[test]
fn rows_without_addresses_hide_no_appended_host() {
    let sheet = "10.1.0.x\nIP,Name\n.2,a\n\nPrinters\n.3,b\n\nTotal,two";
    let longer = sheet.replace("a\n", "a\n.4,c\n.5,d\n") + "\n\nChecked,in May";
    assert_eq!(
        import(&longer, Some(&import(sheet, None).1)).0,
        "a 10.1.0.2, c 10.1.0.4, d 10.1.0.5, b 10.1.0.3"
    );
}

/// Tables of last octets, each under the title of its network, with these numbers of hosts.
fn stacked_tables(counts: &[usize], delimiter: &str, repeats_headings: bool) -> String {
    let mut lines = Vec::new();
    for (table, count) in counts.iter().enumerate() {
        lines.extend([String::new(), format!("10.1.{table}.x")]);
        if table == 0 || repeats_headings || delimiter == "|" {
            lines.push(format!("IP{delimiter}Name"));
            lines.extend((delimiter == "|").then(|| "---|---".to_owned()));
        }
        lines.extend((1..=*count).map(|host| format!(".{host}{delimiter}h{table}-{host}")));
    }
    lines.join("\n")
}

proptest! {
    #[test]
    fn a_mapping_fits_after_rows_are_appended_and_tables_left_out(
        tables in vec((1..4_usize, 0..8_usize, 0..4_u8), 1..5),
        delimiter in prop::sample::select(&[",", ";", "\t", "|"][..]),
        repeats_headings: bool,
    ) {
        let (before, after): (Vec<_>, Vec<_>) = tables.iter().map(|(count, more, _)| (*count, count + more)).unzip();
        let (_, guessed) = import(&stacked_tables(&before, delimiter, repeats_headings), None);
        let (mut mapping, mut expected) = (Vec::new(), Vec::new());
        for (table, text) in guessed.split("\n\n").skip(1).enumerate() {
            match tables[table].2 {
                0 if table > 0 => {}
                1 => mapping.push(text.replace("# skip", "skip")),
                _ => {
                    mapping.push(text.to_owned());
                    expected.extend((1..=after[table]).map(|host| format!("h{table}-{host} 10.1.{table}.{host}")));
                }
            }
        }
        prop_assert_eq!(guessed.matches("\n[[table]]").count(), tables.len());
        let (result, _) = import(&stacked_tables(&after, delimiter, repeats_headings), Some(&mapping.join("\n")));
        prop_assert_eq!(result, expected.join(", "));
    }

    #[test]
    fn any_sheet_gives_the_same_plan_with_its_written_mapping(
        rows in vec((0..4_u8, vec(any::<prop::sample::Index>(), 1..6)), 2..8),
    ) {
        let headings: Vec<_> = ",IP,IP,Subnet,Name,Name,Host,Gateway,DHCP start,DHCP end,Start IP,End IP,Mask,VRF,MAC,Notes,Wo,iLO,Status,cidr,pool".split(',').collect();
        let cells: Vec<_> = ",,a,b\"\\,free,.5,24,10.1.0.0/24,10.1.0.0/16,10.1.0.1,10.1.0.9/24,10.1.0.20-29,Lab 10.2.0.0/24,fd00::1".split(',').collect();
        let lines = rows.iter().enumerate().map(|(line, (kind, row))| {
            let words = if line == 0 || *kind == 0 { &headings } else { &cells };
            row.iter().map(|it| *it.get(words)).collect::<Vec<_>>().join(",") + &",".repeat(5 - row.len())
        });
        let sheet = lines.collect::<Vec<_>>().join("\n");
        let (result, guessed) = import(&sheet, None);
        prop_assert!(!guessed.is_empty() || result.contains("no column of addresses") || result.contains("twice"), "{}\n{}", sheet, result);
        if !guessed.is_empty() {
            prop_assert_eq!(import(&sheet, Some(&guessed)).0, result, "{}\n{}", sheet, guessed.split_once("\n\n").unwrap_or_default().1);
        }
    }
}

#[test]
fn a_subnet_of_aws_is_recognized_in_upper_case() {
    assert_eq!(
        import("CIDRBLOCK,SUBNETID\n10.1.0.0/24,SUBNET-0A", None).0,
        "10.1.0.0/24, 10.1.0.1, 10.1.0.2/31"
    );
}

#[test]
fn replacements_cannot_multiply_the_cells_without_limit() {
    let (many, long) = ("b".repeat(1_000), "c".repeat(1_000));
    let replace = format!("column.2.replace = {{ aa = '{many}', b = '{long}' }}");
    let mapping = table(&replace, "cidr description");
    let (reason, _) = import("10.0.0.1,aa\n", Some(&mapping));
    assert!(
        reason.starts_with(r#"mapping, line 4: after replacing "b" in "#),
        "{reason}"
    );
    assert!(
        reason.ends_with("line 1, a cell exceeds the limit of 128 KiB"),
        "{reason}"
    );
    let sheet = format!("10.0.0.1,{}\n", &many[..100]).repeat(700);
    let (reason, _) = import(&sheet, Some(&mapping));
    assert!(
        reason.ends_with("line 672, the text of all cells exceeds the limit of 64 MiB"),
        "{reason}"
    );
}
