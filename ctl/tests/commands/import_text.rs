//! Dry runs of `import --from text`.

use serde_json::Value;

use super::import_cases::dry_run_import_text;

/// The block, name and MAC address of each claim, without the pool's prefix and the generated names.
async fn dry_run_claims_summary(text: &str) -> String {
    let (outcome, requests) = dry_run_import_text(text, "--from text").await;
    assert_eq!(outcome.code, 0, "{text}: {}", outcome.stderr);
    assert!(
        !requests
            .iter()
            .any(|request| request.starts_with("POST /v1/tenants/acme/pools"))
    );
    let batch: Value =
        serde_json::from_str(requests.last().unwrap().splitn(3, ' ').nth(2).unwrap()).unwrap();
    let claims = batch["operations"]
        .as_array()
        .unwrap()
        .iter()
        .map(|operation| {
            let claim = &operation["createClaim"];
            let parts = [&claim["cidr"], &claim["name"], &claim["labels"]["mac"]]
                .into_iter()
                .filter_map(Value::as_str);
            parts
                .filter(|part| !part.starts_with("import-"))
                .collect::<Vec<_>>()
                .join(" ")
        });
    claims
        .collect::<Vec<_>>()
        .join(", ")
        .replace("10.82.0", "")
        .replace("/32", "")
}

#[tokio::test]
async fn text_import_takes_unambiguous_name_and_mac_from_line_or_element() {
    for (text, expected) in [
        (
            "web (10.82.0.5) at 2:0:0:0:0:5 on en0\n? (10.82.0.6) at <incomplete> on en0",
            ".5 web 02:00:00:00:00:05",
        ),
        (
            "10.82.0.5 dev eth0 lladdr 02:00:00:00:00:05 STALE\r\n10.82.0.6 dev eth0 FAILED",
            ".5 02:00:00:00:00:05",
        ),
        (
            "10.82.0.5 0200.0000.0005, 10.82.0.6 0200.0000.0006",
            ".5, .6",
        ),
        (
            r#"[{"dst":"10.82.0.5","lladdr":"02:00:00:00:00:05"},{"dst":"10.82.0.6","state":["FAILED"]}]"#,
            ".5 02:00:00:00:00:05",
        ),
        (
            "host a { hardware ethernet 02:00:00:00:00:05; fixed-address 10.82.0.5; option routers 10.82.0.1; }",
            ".1, .5 a 02:00:00:00:00:05",
        ),
        (
            "Nmap scan report for a (10.82.0.5)\nHost is up.\n\nPORT STATE\n22/tcp open\nMAC Address: 02:00:00:00:00:05 (X)\nNmap scan report for 10.82.0.6",
            ".5 a 02:00:00:00:00:05, .6",
        ),
        (
            r#"<!-- nmap -sn 10.82.0.1-9 --><nmaprun args="nmap -sn 10.82.0.1-9">
               <host><status state="up"/><address addr="10.82.0.5"/><address addr="02:00:00:00:00:05"/>
               <hostnames><hostname name="a" type="PTR"/></hostnames><service name="ssh"/></host>
               <host><status state="down"/><address addr="10.82.0.6"/></host></nmaprun>"#,
            ".5 a 02:00:00:00:00:05",
        ),
    ] {
        assert_eq!(dry_run_claims_summary(text).await, expected, "{text}");
    }
}

#[tokio::test]
async fn text_import_recognizes_range_and_address_role_keywords() {
    for (text, expected) in [
        ("ip dhcp excluded-address 10.82.0.8 10.82.0.15", ".8/29"),
        ("dhcp-range=lan,10.82.0.8,10.82.0.15,12h", ".8/29"),
        ("set start-ip 10.82.0.8\nset end-ip 10.82.0.15", ".8/29"),
        (
            "<range><from>10.82.0.8</from><to>10.82.0.15</to></range>",
            ".8/29",
        ),
        ("set startip 10.82.0.8\nset endip 10.82.0.15", ".8/29"),
        ("range r {\n low 10.82.0.8;\n high 10.82.0.15;\n}", ".8/29"),
        (
            "subnet 10.82.0.0/24 range 0 start 10.82.0.8\nsubnet 10.82.0.0/24 range 0 stop 10.82.0.15",
            ".8/29",
        ),
        ("dhcp:\n  end: 10.82.0.15\n  start: 10.82.0.8", ".8/29"),
        (
            "dhcp_range:\n  - 10.82.0.8\n  - 10.82.0.15\nhosts:\n  - 10.82.0.20\n  - 10.82.0.22",
            ".8/29, .20, .22",
        ),
        ("add ranges=10.82.0.8-\\\n    10.82.0.15", ".8/29"),
        ("10.82.0.5 range\n10.82.0.7 b\n10.82.0.9 c", ".5, .7, .9"),
        ("$GENERATE 8-15 dhcp-$ A 10.82.0.$", ".8/29"),
        ("add address=10.82.0.1/24 network=10.82.0.0", ".1"),
        (
            "ip address 10.82.0.1 255.255.255.0 standby 10.82.0.3",
            ".1, .3",
        ),
        ("ns A 10.82.0.2 ; was 10.82.0.9", ".2 ns"),
        (
            "end: 10.82.0.15\ngateway: 10.82.0.1\n#start: 10.82.0.4\nstart: 10.82.0.8",
            ".8/29, .1",
        ),
        (
            "a start 10.82.0.8\nb start 10.82.0.32\na stop 10.82.0.15\nb stop 10.82.0.39",
            ".8/29, .32/29",
        ),
        (
            "dhcp_start_lan: 10.82.0.8\ndhcp_end_lan: 10.82.0.15",
            ".8/29",
        ),
        (
            "first_floor_ap: 10.82.0.8\nfront_end: 10.82.0.15",
            ".8, .15",
        ),
        (
            "First usable address: 10.82.0.8\nLast usable address: 10.82.0.15",
            ".8/29",
        ),
        (
            "Start address:\n10.82.0.8\nEnd address:\n10.82.0.15",
            ".8/29",
        ),
        ("LowerIP=10.82.0.8\nUpperIP=10.82.0.15", ".8/29"),
        ("DHCPSTART=10.82.0.8\nDHCPEND=10.82.0.15", ".8/29"),
        (
            "pool1_first: 10.82.0.8\npool2_first: 10.82.0.32\npool2_last: 10.82.0.39\npool1_last: 10.82.0.15",
            ".8/29, .32/29",
        ),
        (
            "dhcp-option=6,10.82.0.53\ndhcp-host=02:00:00:00:00:05,10.82.0.53",
            ".53 02:00:00:00:00:05",
        ),
        (
            "10.82.0.8 - 2 ports\n10.82.0.9 | - | 100 |\n10.82.0.10 -",
            ".8, .9, .10",
        ),
        ("sent to 10.82.0.15\nlogin from 10.82.0.8", ".15, .8"),
        ("DHCP: `10.82.0.8` - `10.82.0.15`", ".8/29"),
        ("[web]\n10.82.0.[8:15]", ".8/29"),
        ("default via 10.82.0.1 dev eth0 src 10.82.0.5", ".1, .5"),
        ("dns-server 10.82.0.53 10.82.0.54\n# 10.82.0.9", ".53, .54"),
        ("inet 10.82.0.5/24 brd 10.82.0.255 peer 192.0.2.1", ".5"),
    ] {
        assert_eq!(dry_run_claims_summary(text).await, expected, "{text}");
    }
}

#[tokio::test]
async fn text_import_stops_at_two_addresses_that_may_be_a_range() {
    let (outcome, _) = dry_run_import_text(
        "nat 10.82.0.5 192.0.2.1\nlease 10.82.0.8 10.82.0.15",
        "--from text",
    )
    .await;
    assert_eq!(
        (
            outcome.code,
            outcome.stderr.matches("may be the ends of a range").count()
        ),
        (1, 1)
    );
    outcome.assert_stderr("line 2: 10.82.0.8 and 10.82.0.15");
}

#[tokio::test]
async fn text_import_prints_networks_and_uses_source_line_as_description() {
    let text = "permit ip 10.7.0.0 0.0.255.255 any\nip route 10.9.0.0  255.255.255.0 10.82.0.1";
    let (outcome, requests) = dry_run_import_text(text, "--from text").await;
    outcome.assert_stderr("\nSubnet\n10.7.0.0/16\n10.9.0.0/24\n");
    assert!(
        requests
            .concat()
            .contains(r#""description":"ip route 10.9.0.0 255.255.255.0 10.82.0.1""#)
    );
}

#[tokio::test]
async fn text_import_refuses_partly_parsable_input() {
    for (text, reason) in [
        (
            r#"<nmaprun><host><address addr="10.82.0.5"/></host>"#,
            "the scan is incomplete",
        ),
        ("DHCP: `10.82.0.8` - `.15`", "one end of a range"),
        ("DHCP: `10.82.0.8` -\n`10.82.0.15`", "one end of a range"),
        (
            "ns A 10.82.0.2\n$GENERATE 8-15 h-$ (\n A 10.82.0.$ )",
            "line 2: this $GENERATE",
        ),
        ("| DHCP | **10.82.0.8** – **.15** |", "one end of a range"),
        ("DHCP from `10.82.0.8` to `.15`.", "one end of a range"),
        ("DHCP: 10.82.0.8 - 15", "one end of a range"),
        ("| 10.82.0.8 | .15 |", "one end of a range"),
        ("start 10.82.0.8\nlimit 8", "one end of a range"),
        ("range 10.82.0.15\n  10.82.0.8;", "one end of a range"),
        (
            "ranges=10.82.0.8-10.82.\\\n  0.15",
            "line 2: an address may be continued",
        ),
        (
            "Nmap scan report for 10.82.0.8\nNmap done: 1 IP address (0 hosts up)",
            "no host that is up",
        ),
        (
            "ns A 10.82.0.2\n$GENERATE 8-15 h-$ A 10.82.0.${10}",
            "line 2: this $GENERATE",
        ),
    ] {
        let (outcome, _) = dry_run_import_text(text, "--from text").await;
        assert_eq!(outcome.code, 1);
        outcome.assert_stderr(reason);
    }
}

#[tokio::test]
async fn column_without_a_heading_is_reported_as_ignored() {
    let text = "10.7.0.0/24,London,UK\n10.7.1.0/24,Paris,FR\n";
    let (outcome, _) = dry_run_import_text(text, "").await;
    outcome.assert_stderr("ignored columns: column 2, column 3");
}

#[tokio::test]
async fn text_import_warns_of_a_range_that_start_and_limit_state() {
    for text in [
        "config dhcp 'lan'\n\toption start '2'\n\toption limit '100'\nconfig host\n\toption ip '10.82.0.200'",
        "dhcp.@host[0].ip='10.82.0.200'\r\ndhcp.lan.start='2'\r\ndhcp.lan.limit=100 # all\r\nrate-limit 5\r\n",
    ] {
        let (outcome, _) = dry_run_import_text(text, "--from text").await;
        assert_eq!(outcome.code, 0, "{}", outcome.stderr);
        outcome.assert_stderr(", lines 2, 3: not carried over: start and limit");
    }
}
