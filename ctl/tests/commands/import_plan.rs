//! An import gives each host the mask, name and MAC address of its own cells and fills no pool by a guess, or it stops.

use serde_json::{Value, json};

use super::import_cases::{imported_blocks, lan_pool, start_mock_node};
use super::import_export::write_temp_file;
use super::{CommandOutput, run_as_acme};

pub(crate) const TWO_POOLS: &[&str] = &["10.2.3.0/24", "10.2.4.0/24"];

/// A dry run, and the requests for its claims. One that stops must have sent nothing.
pub(crate) async fn dry_run(
    pools: &[&str],
    text: &str,
    flags: &str,
) -> (CommandOutput, Vec<Value>) {
    let pools = pools.iter().enumerate().map(|(index, cidr)| {
        let mut pool = lan_pool(cidr);
        pool["name"] = json!(format!("lan{index}"));
        pool
    });
    let (node, file) = (
        start_mock_node(&pools.collect::<Vec<_>>()).await,
        write_temp_file(text),
    );
    let path = file.path().display().to_string();
    let mut outcome = run_as_acme(&node, &format!("import --dry-run {path} {flags}")).await;
    outcome.stderr = outcome.stderr.replace(&path, "f");
    let requests = node.requests();
    assert!(
        outcome.code != 1 || requests.iter().all(|it| it.starts_with("GET")),
        "{requests:?}"
    );
    let batches = requests.iter().filter(|it| it.contains("/batch"));
    let claims = batches.flat_map(|request| {
        let batch: Value = serde_json::from_str(request.splitn(3, ' ').nth(2).unwrap()).unwrap();
        batch["operations"].as_array().unwrap().clone()
    });
    (
        outcome,
        claims.map(|it| it["createClaim"].clone()).collect(),
    )
}

/// The address, name and MAC address of each claim, in the order of the addresses.
pub(crate) fn summarize(claims: &[Value]) -> String {
    let lines = claims.iter().map(|claim| {
        let parts = [&claim["cidr"], &claim["name"], &claim["labels"]["mac"]]
            .into_iter()
            .filter_map(Value::as_str);
        parts
            .filter(|it| !it.starts_with("import-"))
            .collect::<Vec<_>>()
            .join(" ")
    });
    let mut lines: Vec<String> = lines.collect();
    lines.sort();
    lines
        .join(", ")
        .replace("10.2.", "")
        .replace("/32", "")
        .replace("02:00:00:00:00", "")
}

async fn assert_stops(pools: &[&str], text: &str, flags: &str, message: &str) {
    let (outcome, _) = dry_run(pools, text, flags).await;
    assert_eq!(outcome.code, 1, "{text}\n{}", outcome.stderr);
    outcome.assert_stderr(message);
}

#[tokio::test]
async fn first_and_last_usable_addresses_leave_their_pools_empty() {
    for (headings, row) in [
        (
            "network add,prefix,first add,last add",
            "NET,/29,FIRST,LAST",
        ),
        ("Room,Subnet,1st IP,Last IP", "a,NET/29,FIRST,LAST"),
        (
            "Ostatni,Pierwszy,Maska,Siec,Rozgloszeniowy",
            "LAST,FIRST,255.255.255.248,NET,END",
        ),
        ("IP Address,Mask,First IP,Last IP", "NET,29,FIRST,LAST"),
        ("First IP,Last IP,Netmask", "FIRST,LAST,255.255.255.248"),
        ("Subnet,IP Addresses", "NET/29,FIRST - LAST"),
        (
            "Subnet,Gateway,First IP,Last IP",
            "NET/29,FIRST,SECOND,LAST",
        ),
        (
            "Supernet,Subnet,Inizio,Fine",
            "10.2.0.0/16,NET/29,FIRST,LAST",
        ),
        (
            "Subnet,First usable,Last usable,Broadcast",
            "NET/29,FIRST,LAST,END",
        ),
        ("Rete,Da,A", "NET/29,NET,END"),
    ] {
        let rows = [0, 8].map(|start| {
            let words = [
                ("NET", 0),
                ("FIRST", 1),
                ("SECOND", 2),
                ("LAST", 6),
                ("END", 7),
            ];
            words.iter().fold(row.to_owned(), |row, (word, offset)| {
                row.replace(word, &format!("10.2.3.{}", start + offset))
            })
        });
        let (outcome, _) = dry_run(&[], &format!("{headings}\n{}", rows.join("\n")), "").await;
        let mut pools = Vec::from_iter(headings.starts_with("Supernet").then_some("10.2.0.0/16"));
        pools.extend(["10.2.3.0/29", "10.2.3.8/29"]);
        assert_eq!(
            (
                outcome.code,
                imported_blocks(&outcome, "pool"),
                imported_blocks(&outcome, "claim")
            ),
            (0, pools, vec![]),
            "{headings}\n{}",
            outcome.stderr
        );
    }
}

#[tokio::test]
async fn two_routers_are_not_taken_for_the_bounds_of_their_network() {
    for text in [
        "Subnet,Near,Far\n10.9.0.0/30,10.9.0.1,10.9.0.2",
        "Subnet,Core 1,Core 2\n10.9.0.0/24,10.9.0.1,10.9.0.254",
    ] {
        assert_stops(&[], text, "", "10.9.0.1, which would stay free").await;
    }
}

#[tokio::test]
async fn inferred_range_that_fills_a_pool_stops_the_import_until_it_is_confirmed() {
    let table = "Name,First IP,Last IP\noffice,10.2.3.1,10.2.3.254";
    assert_stops(
        TWO_POOLS,
        table,
        "",
        "line 2: 10.2.3.1-10.2.3.254 would fill pool lan0",
    )
    .await;
    let text = "HostMin: 10.2.3.1\nHostMax: 10.2.3.254";
    assert_stops(TWO_POOLS, text, "--from text", "would fill pool lan0").await;
    for (text, flags) in [
        (table, "--column FirstIP=first"),
        ("Name,First IP,Last IP\nDHCP,10.2.3.1,10.2.3.254", ""),
        ("IP,Comment\n10.2.3.1-10.2.3.254,guests", ""),
        ("range 10.2.3.1 10.2.3.254;", "--from text"),
    ] {
        let (outcome, claims) = dry_run(TWO_POOLS, text, flags).await;
        assert_eq!((outcome.code, claims.len()), (0, 14), "{}", outcome.stderr);
    }
}

#[tokio::test]
async fn mask_that_disagrees_stops_the_import_and_names_its_row() {
    let typo = "IP Address,Hostname\n10.2.1.9/24,typo\n10.2.1.10/22,right\n10.2.1.11/22,right2\n10.2.1.255/22,edge";
    for (pools, text, message) in [
        (
            &["10.2.0.0/22"][..],
            typo,
            "f, line 2: 10.2.1.9/24 disagrees with 3 hosts of 10.2.0.0/22",
        ),
        (&[], typo, "f, line 2: 10.2.1.9/24 disagrees"),
        (
            &[],
            "Adres,Maska\n10.2.1.9,255.255.252.0\n10.2.1.10,255.255.252.0\n10.2.2.9,255.255.255.0",
            "f, line 4: 10.2.2.9/24 disagrees",
        ),
        (
            &[],
            "IP,Host\n10.2.1.9/24,a\n10.2.1.10/16,b\n10.2.1.11/24,c",
            "f, line 3: 10.2.1.10 has the mask /16, but pool net-10.2.1.0-24 gives it /24, as in line 2",
        ),
        (
            &[],
            "IP,Host\nfd00::5/64,a\nfd00::6/46,b",
            "f, line 3: fd00::6 has the mask /46",
        ),
        (
            &[],
            "Subnet,IP,Host\n10.2.1.0/24,10.2.1.9/25,a",
            "f, line 2: 10.2.1.9 has the mask /25",
        ),
        (
            &[],
            "IP,Mask\n10.2.1.9/24,255.255.0.0",
            "f, line 2: 10.2.1.9 has the mask /16",
        ),
        (
            TWO_POOLS,
            "Host,LAN IP,LAN Mask,SAN IP,SAN Mask,Third IP\na,10.2.3.5,255.255.255.0,10.2.4.5,255.255.252.0,192.0.2.1",
            "10.2.4.5 has the mask /22",
        ),
        (
            TWO_POOLS,
            "IP,Host\n10.2.3.9/23,a",
            "'ipamctl pool edit lan0 --subnet CIDR'",
        ),
    ] {
        assert_stops(pools, text, "", message).await;
    }
}

#[tokio::test]
async fn netmask_of_a_dual_stack_host_is_for_its_ipv4_address() {
    let text = "IPv6,IP,Netmask,Host\nfd00::5/64,10.2.3.5,24,a\nfd00::6,10.2.4.6,255.255.255.0,b";
    let (outcome, _) = dry_run(&[], text, "").await;
    assert_eq!(
        (outcome.code, imported_blocks(&outcome, "pool")),
        (0, vec!["10.2.3.0/24", "10.2.4.0/24", "fd00::/64"]),
        "{}",
        outcome.stderr
    );
}

#[tokio::test]
async fn tables_side_by_side_are_separate_but_interfaces_stay_with_their_host() {
    for (text, expected) in [
        (
            "Hostname,IP Address,MAC,,Hostname,IP Address,MAC\nanna,10.2.3.5,02:00:00:00:00:01,,db,10.2.4.5,02:00:00:00:00:11\nbert,10.2.3.6,02:00:00:00:00:02,,mail,10.2.4.5,02:00:00:00:00:13",
            "3.5 anna :01, 3.6 bert :02, 4.5 db :11",
        ),
        (
            "IP Address,Hostname,Status,,IP Address,Hostname,Status\n10.2.3.5,anna,used,,10.2.4.5,,free\n10.2.3.6,,free,,10.2.4.6,web,used",
            "3.5 anna, 4.6 web",
        ),
        (
            "Office,,,Lab,\npc1,10.2.3.5,,pc4,10.2.4.5\npc2,10.2.3.6,,pc5,10.2.4.6\npc3,10.2.3.7,,pc6,10.2.4.5",
            "3.5 pc1, 3.6 pc2, 3.7 pc3, 4.5 pc4, 4.6 pc5",
        ),
        (
            "IP,Name,IP,Name,Name,IP\n10.2.3.5,a,10.2.3.6,b,c,10.2.4.7",
            "3.5 a, 3.6 b, 4.7 c",
        ),
        (
            "Rechnername;IP-Adresse;;;Adresse;Gerät\na;10.2.3.5;;;10.2.4.5;b",
            "3.5 a, 4.5 b",
        ),
        (
            "Host,IP,,,\na,10.2.3.5,,IP,Host\nb,10.2.3.6,,10.2.4.5,c\n,,,10.2.4.6,d",
            "3.5 a, 3.6 b, 4.5 c, 4.6 d",
        ),
        (
            "Host,IP,,Subnet,VLAN\na,10.2.3.5,,10.2.4.0/24,4\nb,10.2.3.6,,10.2.3.0/24,3",
            "3.5 a, 3.6 b",
        ),
        (
            "Host,IP,MAC,,IP,MAC\na,10.2.3.5,02:00:00:00:00:01,,10.2.4.5,02:00:00:00:00:02",
            "3.5 a :01, 4.5 a-4.5 :02",
        ),
        (
            "Host,IP,MAC,iLO IP,iLO MAC\na,10.2.3.5,,10.2.4.5,02:00:00:00:00:02",
            "3.5 a, 4.5 a-4.5 :02",
        ),
        (
            "DNS Name,IP,Name,Address\na.example.org,10.2.3.5,b,10.2.4.5",
            "3.5 a.example.org, 4.5 a.example.org-4.5",
        ),
        (
            "Hostname,IPv6,Name,IPv4\na,,b,10.2.3.5\nc,::1,d,10.2.3.6",
            "3.5 a, 3.6 c-3.6",
        ),
        ("Subnet,VLAN,,IP,Host\n10.2.3.0/24,3,,10.2.3.5,a", "3.5 a"),
    ] {
        let (outcome, claims) = dry_run(TWO_POOLS, text, "").await;
        assert_eq!(
            (outcome.code, &*summarize(&claims)),
            (0, expected),
            "{text}\n{}",
            outcome.stderr
        );
        if text.contains("pc6") {
            outcome.assert_stderr("10.2.4.5 is in lines 2 and 4");
        }
    }
}

#[tokio::test]
async fn host_that_would_get_the_name_or_mac_of_its_neighbor_stops_the_import() {
    for (text, message) in [
        (
            "Name,IP,Servername,Address\na,10.2.3.5,b,10.2.4.5",
            "line 2: 10.2.4.5 would get the name a, not b",
        ),
        (
            "Host,IP,Printer,IP\na,10.2.3.5,b,10.2.4.5",
            "10.2.4.5 would get the name a, not b",
        ),
        (
            "Host,IP,Address,MAC,Hardware Address\na,10.2.3.5,10.2.4.5,02:00:00:00:00:01,02:00:00:00:00:02",
            "10.2.4.5 would get the MAC address 02:00:00:00:00:01, not 02:00:00:00:00:02",
        ),
    ] {
        assert_stops(TWO_POOLS, text, "", message).await;
    }
}

#[tokio::test]
async fn numbered_columns_of_a_table_with_tabs_keep_their_positions() {
    let (outcome, claims) = dry_run(
        TWO_POOLS,
        "10.2.3.5\tspare\t\n10.2.3.6\t\tweb\n",
        "--column column2=description --column column3=name",
    )
    .await;
    assert_eq!(summarize(&claims), "3.5, 3.6 web", "{}", outcome.stderr);
}

#[tokio::test]
async fn cell_that_is_not_kept_is_reported_with_its_line() {
    let long = "word ".repeat(210);
    let text = format!(
        "IP,Hostname,Comment,Location,MAC\n10.2.3.5,a,{long},,\n10.2.3.6,Сервер,,{long},02:00\n10.2.3.7,,,,"
    );
    let (outcome, claims) = dry_run(TWO_POOLS, &text, "").await;
    assert_eq!(claims[0]["description"].as_str().unwrap().len(), 1_024);
    outcome.assert_stderr("f, line 2: its description is cut to 1024 bytes");
    outcome.assert_stderr("f, line 3: its label location is cut to 255 bytes");
    outcome.assert_stderr("f, line 3: \"02:00\" is not a MAC address");
    outcome.assert_stderr("f, line 3: a name has only Latin letters");
    outcome.assert_stderr("1 row skipped: it names no holder (f, line 4)");
}

#[tokio::test]
async fn mistake_in_many_rows_is_one_error_with_a_count_and_a_command() {
    for (row, code, advice, count) in [
        (
            "10.2.3.N,hN,255.255.225.0",
            1,
            "--column 'Mask=ignore'",
            "49 more rows like it: line 3",
        ),
        (
            "10.9.0.N,hN,",
            4,
            "'ipamctl pool create net-10.9.0.0-24 --cidr 10.9.0.0/24 --usable-only'",
            "49 more rows refused like f, line 2",
        ),
    ] {
        let rows = (1..=50).map(|number| row.replace('N', &number.to_string()));
        let text = format!("IP,Hostname,Mask\n{}", rows.collect::<Vec<_>>().join("\n"));
        let (outcome, _) = dry_run(TWO_POOLS, &text, "").await;
        assert_eq!(
            (
                outcome.code,
                outcome.stderr.matches("error: f, line").count()
            ),
            (code, 1),
            "{}",
            outcome.stderr
        );
        outcome.assert_stderr(advice);
        outcome.assert_stderr(count);
    }
}

#[tokio::test]
async fn scan_yields_only_the_hosts_that_answered() {
    let assumed = r#"<status state="up" reason="user-set"/>"#;
    for (text, expected) in [
        (
            "<?xml version=\"1.0\"?>\n<!-- Nmap 7.93 scan initiated as: nmap -sn -oX -\n10.2.3.1-20 -->\n<nmaprun scanner=\"nmap\"\n args=\"nmap -sn 10.2.3.1-20\">\n<host><status state=\"up\"/><address\n addr=\"10.2.3.5\"/></host>\n<host><status state = 'down'/><address addr='10.2.3.6'/></host></nmaprun>".to_owned(),
            "3.5",
        ),
        (
            format!(r#"<nmaprun><host>{assumed}<address addr="10.2.3.5"/><ports><port><state state="filtered"/></port></ports><trace><hop ipaddr="10.2.3.1"/></trace></host>
            <host>{assumed}<address addr="10.2.3.6"/><ports><port><state state="open"/></port></ports></host></nmaprun>"#),
            "3.6",
        ),
        (
            "# Nmap 7.93 scan initiated as: nmap -Pn -oN - 10.2.3.5-6\nNmap scan report for 10.2.3.5\nHost is up.\nNmap scan report for 10.2.3.6\nHost is up (0.001s latency).\n# Nmap done".to_owned(),
            "3.6",
        ),
    ] {
        let (outcome, claims) = dry_run(TWO_POOLS, &text, "--from text").await;
        assert_eq!((outcome.code, &*summarize(&claims)), (0, expected), "{text}\n{}", outcome.stderr);
    }
}

#[tokio::test]
async fn text_with_a_shortened_range_or_an_include_stops_the_import() {
    for text in [
        "DHCP hands out between 10.2.3.100 and .120",
        "zwischen 10.2.3.100 und 120",
        "from 10.2.3.100 up to and including .120.",
        "Adressen 10.2.3.100 bis 120",
        "between 10.2.3.100 and\n10.2.3.120",
        "10.2.3.100 - 4.120",
    ] {
        assert_stops(
            TWO_POOLS,
            text,
            "--from text",
            "line 1: 10.2.3.100 is one end of a range",
        )
        .await;
    }
    assert_stops(
        TWO_POOLS,
        "web IN A 10.2.3.5\n$INCLUDE hosts.inc",
        "--from text",
        "line 2: $INCLUDE hosts.inc",
    )
    .await;
    let (outcome, _) = dry_run(
        TWO_POOLS,
        "ntp 10.2.3.5\ninclude \"hosts.conf\";",
        "--from text",
    )
    .await;
    outcome.assert_stderr("line 2 includes a file that is not read");
}

#[tokio::test]
async fn a_host_goes_to_the_child_that_has_a_whole_cidr_of_its_parent() {
    for child in ["lab", "zlab"] {
        let mut pools = [lan_pool("10.2.3.0/24"), lan_pool("10.2.3.0/24")];
        pools[0]["name"] = json!("site");
        (pools[1]["name"], pools[1]["parent"]) = (json!(child), json!("site"));
        pools.sort_by_key(|pool| pool["name"].to_string());
        let node = start_mock_node(&pools).await;
        let file = write_temp_file("IP,Hostname\n10.2.3.9,h\n");
        run_as_acme(&node, &format!("import {}", file.path().display())).await;
        let requests = node.requests().concat();
        assert!(
            requests.contains(&format!(r#""pool":"{child}""#)),
            "{requests}"
        );
    }
}
