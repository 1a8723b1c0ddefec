//! A cell that the import cannot read as it is meant stops the import or is reported. It is never dropped unnoticed.

use super::import_cases::imported_blocks;
use super::import_plan::dry_run;

/// Asserts the exit code and parts of the messages. Returns the new pools and the claims.
async fn check(text: &str, flags: &str, code: i32, messages: &[&str]) -> [String; 2] {
    let (outcome, _) = dry_run(&["10.66.0.0/16"], text, flags).await;
    assert_eq!(outcome.code, code, "{text}\n{}", outcome.stderr);
    for message in messages {
        outcome.assert_stderr(message);
    }
    ["pool", "claim"].map(|it| imported_blocks(&outcome, it).join(" "))
}

fn network_with(heading: &str, cell: &str) -> String {
    format!(
        "Name,Subnet,Gateway,{heading}\nclerks,10.61.0.0/24,10.61.0.1,\"{cell}\"\nracks,10.61.1.0/24,10.61.1.1,fixed\n"
    )
}

#[tokio::test]
async fn range_in_words_becomes_the_dhcp_range_that_the_advice_promises() {
    let text = network_with("Addressing", "leased by DHCP (.80 - .180)");
    check(
        &text,
        "",
        0,
        &["10.61.0.80-10.61.0.180 is claimed", "dhcp-range"],
    )
    .await;
    let range = "would get the DHCP range 10.61.0.80-10.61.0.180";
    check(&text, "--column Addressing=dhcp-range", 0, &[range]).await;
}

#[tokio::test]
async fn range_with_a_remark_stops_until_its_column_is_ignored() {
    let text = network_with("DHCP", "yes (100-199)");
    let messages = ["line 2", "\"yes (100-199)\"", "--column 'DHCP=ignore'"];
    check(&text, "", 1, &messages).await;
    check(&text, "--column DHCP=dhcp-range", 1, &messages).await;
    check(&text, "--column DHCP=ignore", 0, &[]).await;
    let text = "Name,Subnet,Gateway,DHCP range\nclerks,10.63.0.0/24,10.63.0.1,yes (100-199)\nracks,10.63.1.0/24,10.63.1.1,no";
    check(
        text,
        "",
        1,
        &["10.63.0.100-10.63.0.199", "'DHCP range=dhcp-range'"],
    )
    .await;
}

#[tokio::test]
async fn range_with_two_dashes_is_not_reduced_to_its_ends() {
    let text = network_with("Reserved", "10.61.0.2 -- 10.61.0.49");
    let flag = "--column Reserved=reserved";
    check(&text, "", 1, &["--column 'Reserved=reserved'"]).await;
    check(&text, flag, 1, &["10.61.0.2-10.61.0.49", "FIRST-LAST"]).await;
}

#[tokio::test]
async fn range_that_begins_outside_all_pools_is_not_dropped() {
    let sheet = |last| format!("Name,Subnet,From,To\nlab,10.61.1.0/24,10.61.0.2,{last}\n");
    let flags = "--column From=reserved-first --column To=reserved-last";
    check(&sheet("10.61.1.100"), flags, 1, &["10.61.0.2-10.61.1.100"]).await;
    check(&sheet("10.61.0.100"), flags, 0, &["not in any pool"]).await;
}

#[tokio::test]
async fn lists_and_other_numbers_are_no_range() {
    for (heading, cell, flags, claims) in [
        (
            "Reserved",
            "10.61.0.5, 10.61.0.9",
            "--column Reserved=reserved",
            "10.61.0.5/32 10.61.0.9/32",
        ),
        (
            "Reserved",
            "nas - .5; sw-1 - .9",
            "--column Reserved=reserved",
            "10.61.0.5/32 10.61.0.9/32",
        ),
        (
            "Reserved",
            "10.61.0.5 since 2026-11-15 in room 12",
            "--column Reserved=reserved",
            "10.61.0.5/32",
        ),
        (
            "Ranges",
            "10.61.0.5/32, 10.61.0.9/32",
            "--column Ranges=reserved",
            "10.61.0.5/32 10.61.0.9/32",
        ),
        (
            "Ranges",
            "10.61.0.5, 10.61.0.8-11",
            "--column Ranges=reserved",
            "10.61.0.5/32 10.61.0.8/30",
        ),
        (
            "DHCP",
            "10.61.0.128-191 (lease 8-12 h, 64 clients)",
            "--column DHCP=reserved",
            "10.61.0.128/26",
        ),
        (
            "Reserved",
            "pc-00:04:00:f6:06:25-10.61.0.5,tv-00:04:00:f6:06:07-10.61.0.9",
            "--column Reserved=reserved",
            "10.61.0.5/32 10.61.0.9/32",
        ),
        ("DHCP", "DHCPv4 and DHCPv6", "", ""),
        ("DHCP", "10.61.0.1 (vmnet8)", "", ""),
        ("DHCP", "10.61.0.1 (router 2)", "", ""),
        ("VLAN-Range", "10-20", "", ""),
        ("Port-Range", "1-24", "", ""),
        ("Range", "1-254", "", ""),
    ] {
        let [_, found] = check(&network_with(heading, cell), flags, 0, &[]).await;
        assert_eq!(found, claims, "{heading}: {cell}");
    }
}

#[tokio::test]
async fn exception_is_not_read_as_the_range() {
    let cell = "All except 10.61.0.1 - 10.61.0.49";
    let message = ["says which addresses it leaves out"];
    for flags in ["", "--column DHCP=dhcp-range", "--column DHCP=reserved"] {
        check(&network_with("DHCP", cell), flags, 1, &message).await;
    }
    check(&network_with("DHCP", cell), "--column DHCP=ignore", 0, &[]).await;
    let text = format!("Name,IP\nlan,10.61.0.0/24\nDHCP range,{cell}\n");
    check(&text, "", 1, &message).await;
}

#[tokio::test]
async fn network_that_uses_dhcp_without_a_range_is_reported() {
    let message = "warning: ";
    for (heading, cell, is_reported) in [
        ("DHCP", "yes", true),
        ("Description", "DHCP dynamic pool", true),
        ("DHCP", "no", false),
        ("Description", "no DHCP", false),
        ("DHCP", "10.61.0.100-199", false),
    ] {
        let (outcome, _) = dry_run(&[], &network_with(heading, cell), "").await;
        assert_eq!(
            outcome.stderr.contains(message),
            is_reported,
            "{cell}: {}",
            outcome.stderr
        );
    }
}

#[tokio::test]
async fn range_among_hosts_is_advised_to_rename_its_row() {
    let text =
        |name| format!("Name,IP\nlan,10.61.0.0/24\n{name},10.61.0.50-10.61.0.99\nnas,10.61.0.5\n");
    check(
        &text("Current DHCP pool"),
        "",
        0,
        &["write \"DHCP range\" in its cell of column \"Name\""],
    )
    .await;
    check(&text("DHCP range"), "", 0, &["would get the DHCP range"]).await;
}

#[tokio::test]
async fn column_of_hosts_under_another_networks_heading_is_reported() {
    let text = "Last Octet,a (10.66.1.x),b (10.66.2.x)\n.101,n1,n2\n.102,n3,n4\n";
    let text = format!("Site 10.66.1.0/24\n{text}");
    check(&text, "", 0, &["warning: ", "10.66.2.101 stays free"]).await;
    let (outcome, _) = dry_run(&[], &text.replace("b (10.66.2.x)", "b"), "").await;
    assert!(!outcome.stderr.contains("warning"), "{}", outcome.stderr);
}

#[tokio::test]
async fn generated_name_is_not_a_range() {
    let text = "Subnet,Address,Name\n10.61.1.0/24,,net-10.61.1.0-24\n10.61.1.0/24,10.61.1.31,import-10.61.1.31-32\n";
    let found = check(text, "", 0, &[]).await;
    assert_eq!(found, ["10.61.1.0/24", "10.61.1.31/32"]);
}

#[tokio::test]
async fn last_octets_in_a_heading_belong_to_the_network_of_their_section() {
    let table =
        "| Network | DHCP range |\n|---|---|\n| 10.61.0.0/24 | |\n| 10.62.0.0/24 | .100-.250 |\n";
    let text = format!("{table}\n## LAN (10.61.0.0/24)\n\n### DHCP pool (.100-.200)\n");
    for flags in ["", "--column title=reserved"] {
        check(&text, flags, 1, &["10.61.0.100-10.61.0.200"]).await;
    }
    check(&text, "--column title=ignore", 0, &[]).await;
    check(&text.replace("LAN (10.61", "Guests (10.62"), "", 0, &[]).await;
}

#[tokio::test]
async fn gateway_that_is_read_as_its_rows_host_is_reported() {
    let text = "Device,Default Gateway\npc1,10.66.0.1\n";
    check(
        text,
        "",
        0,
        &["warning: ", "--column 'Default Gateway=gateway'"],
    )
    .await;
}

#[tokio::test]
async fn range_in_two_columns_needs_both_ends() {
    let sheet = |headings, ends| {
        format!("Subnet,{headings}\n10.61.0.0/24,10.61.0.10,10.61.0.20\n10.62.0.0/24,{ends}\n")
    };
    for (headings, ends) in [
        ("DHCP Start,DHCP End", ",10.62.0.200"),
        ("DHCP Start,DHCP End", "10.62.0.100,"),
        ("Start,End", ",10.62.0.200"),
    ] {
        check(&sheet(headings, ends), "", 1, &["line 3", "only one end"]).await;
    }
    // A list of ranges may give a single address no end.
    for (headings, ends) in [("Start,End", "10.62.0.100,"), ("DHCP Start,DHCP End", ",")] {
        check(&sheet(headings, ends), "", 0, &[]).await;
    }
}

#[tokio::test]
async fn devices_at_the_ends_of_a_network_are_not_its_bounds() {
    let sheet = |headings| format!("Subnet,{headings}\n10.61.0.0/24,10.61.0.1,10.61.0.254\n");
    check(&sheet("Switch,Firewall"), "", 1, &["would stay free"]).await;
    let advice = ["warning: ", "--column 'Nord=reserved'"];
    check(&sheet("Nord,Sud"), "", 0, &advice).await;
    let flags = "--column Nord=reserved --column Sud=reserved";
    let [_, claims] = check(&sheet("Nord,Sud"), flags, 0, &[]).await;
    assert_eq!(claims, "10.61.0.1/32 10.61.0.254/32");
    let (outcome, _) = dry_run(&[], &sheet("First host,Last host"), "").await;
    assert!(!outcome.stderr.contains("warning"), "{}", outcome.stderr);
}

#[tokio::test]
async fn scope_of_a_dhcp_server_without_a_dhcp_range_is_reported() {
    let text = "Pool,Excluded\n10.61.0.0/24,.1 - .10\n";
    check(
        text,
        "",
        0,
        &["warning: ", "10.61.0.0/24 seems to use DHCP"],
    )
    .await;
    let text =
        "ScopeId,SubnetMask,StartRange,EndRange\n10.61.0.0,255.255.255.0,10.61.0.10,10.61.0.99\n";
    check(
        text,
        "",
        0,
        &["is no DHCP range", "dhcp-first and dhcp-last"],
    )
    .await;
}

#[tokio::test]
async fn every_mention_of_dhcp_without_a_range_is_reported_unless_it_is_negative() {
    let warning = "10.61.0.0/24 seems to use DHCP";
    for (heading, cell, is_reported) in [
        ("Notes", "clients get addresses by DHCP", true),
        ("Notes", "DHCPv4 enabled", true),
        ("Notes", "Windows scope 100-200", true),
        ("DHCP", "oui", true),
        ("DHCP", "yes (no reservations)", true),
        ("DHCP enabled?", "Y", true),
        ("Notes", "servers, no DHCP", false),
        ("Notes", "DHCP off", false),
        ("DHCP", "no", false),
        ("DHCP", "static only", false),
    ] {
        let (outcome, _) = dry_run(&[], &network_with(heading, cell), "").await;
        assert_eq!(
            outcome.stderr.contains(warning),
            is_reported,
            "{cell}: {}",
            outcome.stderr
        );
        assert!(!outcome.stderr.contains("more row"), "{}", outcome.stderr);
    }
    let text = "Name,IP,Remark\npc,10.61.0.6/24,\ndc,10.61.0.5/24,runs the DHCP server\n";
    check(text, "", 0, &[warning]).await;
    let text = "Pool name,Network,Excluded range\nlan,10.61.0.0/24,10.61.0.1-20\n";
    check(text, "", 0, &[warning]).await;
}

#[tokio::test]
async fn network_mask_or_dhcp_in_the_text_around_a_table_is_reported() {
    let page = |text| format!("{text}\n\n| IP | Name |\n|---|---|\n| 10.66.0.2 | nas |\n");
    for (text, warning) in [
        (
            "The LAN is 10.66.0.0/15, in two halves.",
            "no pool is created for 10.66.0.0/15",
        ),
        (
            "- Netmask: 255.255.254.0",
            "mask 255.255.254.0, but no address",
        ),
        ("- Mask: `/23`", "mask /23, but no address"),
        ("The rest is for DHCP.", "the text speaks of DHCP"),
    ] {
        check(&page(text), "", 0, &["warning: ", warning]).await;
    }
    let text = page("The LAN is 10.66.0.0/16 (255.255.0.0), without DHCP, since 1/20.");
    let (outcome, _) = dry_run(&["10.66.0.0/16"], &text, "").await;
    assert!(!outcome.stderr.contains("warning"), "{}", outcome.stderr);
}

#[tokio::test]
async fn range_that_may_mean_something_else_is_reported() {
    let half = "Name,Subnet,Pool Start,Pool End\na,10.61.0.0/24,10.61.0.100,10.61.0.199\nb,10.61.1.0/24,10.61.1.100,\n";
    check(half, "", 0, &["10.61.1.100 in column", "only one end"]).await;
    let bounds = network_with("Usable", "10.61.0.2 - 10.61.0.254");
    check(
        &bounds,
        "--column Usable=reserved",
        0,
        &["leaves pool clerks no free address"],
    )
    .await;
    let pair = "Name,Subnet\nlan,10.61.0.0/24\nlink,10.61.0.10-11\n";
    check(pair, "", 0, &["becomes an empty pool"]).await;
    let routers = "Subnet,First router,Last router\n10.61.0.0/24,10.61.0.1,10.61.0.254\n";
    check(routers, "", 0, &["are read as the bounds"]).await;
    let (outcome, _) = dry_run(
        &[],
        &routers.replace(" router", "_router"),
        "--column First_router=reserved --column Last_router=reserved",
    )
    .await;
    assert_eq!(
        imported_blocks(&outcome, "claim"),
        ["10.61.0.1/32", "10.61.0.254/32"]
    );
    let cisco = network_with("Excluded", "10.61.0.1 10.61.0.20");
    check(
        &cisco,
        "--column Excluded=reserved",
        1,
        &["10.61.0.1-10.61.0.20", "replace in a mapping"],
    )
    .await;
}

#[tokio::test]
async fn several_mac_addresses_of_a_host_are_reported() {
    let text = "Name,IP,MAC\nnas,10.66.0.5,old 02:00:00:00:00:01 new 02:00:00:00:00:02\n";
    check(
        text,
        "",
        0,
        &["gets the MAC addresses 02:00:00:00:00:01, 02:00:00:00:00:02"],
    )
    .await;
}

#[tokio::test]
async fn one_missing_mask_stops_at_its_line() {
    let text = "north,10.66.0.0,23\nsouth,10.66.2.0,23\neast,10.66.4.0,24\nwest,10.66.8.0,22\nannex,10.66.12.0,24\nplanned,10.66.16.0,\n";
    check(
        text,
        "",
        1,
        &[
            "line 6: 10.66.16.0 is a network without a length",
            "Add the length to the row",
        ],
    )
    .await;
    // Hosts need no mask of their own.
    let text = "Name,IP,Mask\nnorth,10.66.0.0,23\nsouth,10.66.2.0,23\nweb,10.66.2.8,\n";
    let found = check(text, "", 0, &[]).await;
    assert_eq!(found, ["10.66.0.0/23 10.66.2.0/23", "10.66.2.8/32"]);
}

#[tokio::test]
async fn table_of_last_octets_under_an_unknown_heading_stops() {
    let networks = "## Networks\n\n| Name | Subnet |\n|---|---|\n| studio | 10.67.0.0/24 |\n\n";
    let hosts = "| # | FQDN |\n|---|---|\n| 2 | mixer.example.org |\n| 40 | beamer.example.org |\n";
    let text = format!("{networks}## Studio 10.67.0.0/24\n\n{hosts}");
    check(
        &text,
        "",
        1,
        &["line 11", "--column '#=cidr'", "--write-mapping"],
    )
    .await;
    let [_, claims] = check(&text, "--column #=cidr", 0, &[]).await;
    assert_eq!(claims, "10.67.0.2/32 10.67.0.40/32");
    check(&text, "--column #=ignore", 0, &[]).await;
    check(
        &format!("{networks}## Studio\n\n{hosts}"),
        "",
        1,
        &["line 11"],
    )
    .await;
    let text = "Name,Subnet,Gateway\nstudio,10.67.0.0/24,10.67.0.1\n\nStudio 10.67.0.0/24\n#,Device,Place\n2,mixer,desk\n40,beamer,hall\n";
    check(text, "", 1, &["line 6"]).await;
    // These numbers are not hosts.
    let vlans = "## VLANs\n\n| No | Name |\n|---|---|\n| 10 | office |\n| 20 | guests |\n";
    check(&format!("{networks}{vlans}"), "", 0, &[]).await;
    let text =
        "Lab 10.66.1.0/24\nNo,Name,IP\n1,laptop.example.org,DHCP\n2,web.example.org,10.66.1.5\n";
    check(text, "", 0, &[]).await;
}

#[tokio::test]
async fn subnet_inside_another_vpcs_subnet_is_reported() {
    let subnets = |second: &str| {
        format!(
            r#"{{"Subnets":[{{"VpcId":"vpc-aa","CidrBlock":"10.71.0.0/20"}},{{"VpcId":"{second}","CidrBlock":"10.71.1.0/24"}}]}}"#
        )
    };
    let messages = [
        "warning: ",
        "10.71.1.0/24 of vpc-bb",
        "--column 'VpcId=space'",
    ];
    check(&subnets("vpc-bb"), "", 0, &messages).await;
    for (second, flags) in [("vpc-aa", ""), ("vpc-bb", "--column VpcId=space")] {
        let (outcome, _) = dry_run(&[], &subnets(second), flags).await;
        assert!(!outcome.stderr.contains("warning"), "{}", outcome.stderr);
    }
}

#[tokio::test]
async fn row_that_continues_the_device_above_is_reported() {
    let text = "Name,IP,Description\nfirewall,10.66.1.2,inside\n,10.66.2.2,outside\n";
    let messages = ["line 3: 10.66.2.2 has no name", "firewall"];
    check(text, "", 0, &messages).await;
}

#[tokio::test]
async fn heading_names_a_label_in_ipamds_own_format() {
    let text = "name,cidr,pool,label:rack\nweb,10.66.1.2,lan0,R1\n";
    let (_, claims) = dry_run(&["10.66.0.0/16"], text, "").await;
    assert_eq!(claims[0]["labels"]["rack"], "R1");
}
