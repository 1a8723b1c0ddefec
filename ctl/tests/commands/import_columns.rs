//! An import finds the column of names, reads every column of addresses, and lets `--column` refer to exactly one column.

use super::import_plan::{TWO_POOLS, dry_run, summarize};

async fn assert_claims(text: &str, flags: &str, expected: &str) -> String {
    let (outcome, claims) = dry_run(TWO_POOLS, text, flags).await;
    assert_eq!(outcome.code, 0, "{text}\n{}", outcome.stderr);
    assert_eq!(summarize(&claims), expected, "{text}\n{}", outcome.stderr);
    outcome.stderr
}

async fn assert_says(text: &str, code: i32, messages: &[&str]) {
    let (outcome, _) = dry_run(TWO_POOLS, text, "").await;
    let output = outcome.stdout + &outcome.stderr;
    assert_eq!(outcome.code, code, "{text}\n{output}");
    for message in messages {
        assert!(output.contains(message), "{message}\n{text}\n{output}");
    }
}

#[tokio::test]
async fn the_best_heading_for_a_name_is_chosen_and_reported() {
    for (other, name) in [
        ("Device Type", "Client Name"),
        ("User name", "Resource_Name"),
        ("Interface name", "Equipo"),
        ("VLAN name", "Druckername"),
        ("Nom d'utilisateur", "Nom"),
        ("Departamento", "Nombre"),
        ("用户名", "主机名"),
        ("Имя пользователя", "Устройство"),
        ("Shelf", "User name"),
        ("Link", "Router"),
        ("Obs.", "Aparelho"),
    ] {
        let text = format!("{other},IP,{name}\nx,10.2.3.5,a\ny,10.2.3.6,b\n");
        let stderr = assert_claims(&text, "", "3.5 a, 3.6 b").await;
        assert!(stderr.contains(&format!("{name} as names")), "{stderr}");
    }
    let text = "IP,Device Type\n10.2.3.5,a\n10.2.3.6,b\n";
    assert_says(text, 0, &["Device Type; --column 'HEADING=name' or"]).await;
}

#[tokio::test]
async fn names_are_found_under_alternative_headings_and_without_any() {
    let text = "Description/Purpose,IP,Device/Host\nx,10.2.3.5,a\ny,10.2.3.6,b\n";
    assert_claims(text, "", "3.5 a, 3.6 b").await;
    assert_claims("7,a,10.2.3.5\n9,b,10.2.3.6\n", "", "3.5 a, 3.6 b").await;
    assert_claims("x,a,10.2.3.5\ny,b,10.2.3.6\n", "", "3.5, 3.6").await;
    let text =
        "vlanname,ip,mask\ndmz,10.5.0.0,24\ndmz,10.5.1.0,24\nlab,10.5.2.0,24\ndmz,10.5.3.0,24\n";
    assert_says(text, 0, &["10.5.2.0/24 would be pool lab"]).await;
}

#[tokio::test]
async fn text_under_a_heading_for_addresses_is_reported() {
    for heading in ["Router", "Gateway", "Network"] {
        let text = format!("IP,Name,{heading}\n10.2.3.5,a,east\n10.2.3.6,b,west\n");
        assert_says(&text, 0, &[&format!("ignored columns: {heading}")]).await;
    }
}

#[tokio::test]
async fn a_lone_first_host_and_a_mask_saved_as_a_number_are_read_as_meant() {
    let text = "Red,Mask,Primer host,Gateway\n10.5.0.0,255255255248,10.5.0.1,10.5.0.6\n";
    let messages = [
        "10.5.0.0/29 would be pool",
        ": 1 pool, 1 gateway, 1 skipped",
    ];
    assert_says(text, 0, &messages).await;
}

#[tokio::test]
async fn subnets_are_read_from_titles_gateways_and_unnamed_lengths() {
    let text = "10.5.0.0/16 - Site\nip address,hostname\n10.5.1.0/24 - Lab\nip address,hostname\n10.5.1.7,a\nVLAN 2 (10.5.2.0/24)\nip address,hostname\n10.5.2.7,b\n";
    let pools = [
        "line 1: 10.5.0.0/16 would be pool Site",
        "line 3: 10.5.1.0/24 would be pool Lab",
        "line 6: 10.5.2.0/24 would be pool VLAN-2",
        "3 pools, 2 claims",
    ];
    assert_says(text, 0, &pools).await;
    let text = "Name,IP,Gateway\na,10.5.2.7,10.5.2.1/25\n";
    assert_says(text, 0, &["10.5.2.0/25 would be pool"]).await;
    let text = "a,10.5.0.0,16\nb,10.6.0.0,23\nc,10.7.0.0,24\n";
    assert_says(text, 0, &["10.6.0.0/23 would be pool b"]).await;
}

#[tokio::test]
async fn a_name_never_goes_to_the_network_of_another_table() {
    let text = "Prefix,,Note,,,VLAN,,Name,,Netz\n10.5.0.0/16,,all,,,1,,a,,10.5.1.0/24\n10.6.0.0/16,,rest,,,2,,b,,10.5.2.0/24\n";
    assert_says(text, 0, &["10.5.1.0/24 would be pool a", "4 pools"]).await;
    let text = "Address,Name,Subnet\n10.5.0.0/24,a,10.5.1.0/24\n10.5.1.0/24,b,10.5.0.0/24\n";
    assert_says(text, 1, &["two networks, 10.5.0.0/24 and 10.5.1.0/24"]).await;
}

#[tokio::test]
async fn shortened_addresses_are_completed_and_routes_left_out() {
    let text = "Name,Subnet,Notes\na,10.5.0.0/24,Static players .16-.31\n";
    assert_says(text, 0, &["10.5.0.16/28 would be claim"]).await;
    let text = "Name,Subnet,Notes\na,10.5.0.0/24,free: .16-.31\n";
    assert_says(text, 1, &["would stay free"]).await;
    let text = "Subnet,Range (usable),Gateway\n10.5.0.0/24,.2 - .254,10.5.0.1\n";
    assert_says(text, 0, &[": 1 pool, 1 gateway"]).await;
    assert_claims("IP,Name\n10.2.3.5 / .9,a\n", "", "3.5 a, 3.9 a-3.9").await;
    let text = "Destination,Next hop\n10.5.0.0/24,10.9.0.1\n";
    assert_says(text, 0, &[": 2 skipped"]).await;
}

#[tokio::test]
async fn placeholders_are_skipped_and_omissions_reported() {
    let text = "Name,Network,Mask,DNS Server\na,10.5.0.0,255.255.255.0,['10.5.0.2']\nb,10.5.1.0,255.255.255.0,[]\nc,0.0.0.0,0.0.0.0,[]\n";
    assert_says(text, 0, &[": 2 pools,", "line 4: skipped: "]).await;
    let text = "IP,Name,Status\n10.2.3.5,a,Active\n10.2.3.6,b,Standby\n";
    assert_says(text, 0, &["the states in column Status are not stored"]).await;
    let text = "IP,Name,iLO\n10.2.3.5,a,10.2.4.5\n10.2.3.6,b,10.2.4.5\n";
    assert_says(text, 0, &["10.2.4.5 is in lines 2 and 3"]).await;
}

#[tokio::test]
async fn numbers_of_hosts_are_neither_names_nor_addresses() {
    for network in ["DIRECCIÓN DE RED", "Subnet"] {
        let text = format!(
            "DEPARTAMENTO,HOST,{network}\na,12,10.5.2.32/28\nb,23,10.5.2.0/27\nc,2,10.5.2.48/30\n"
        );
        assert_says(&text, 0, &["3 pools", "10.5.2.32/28 would be pool a"]).await;
    }
    assert_claims("IP,Name,Note\n10.2.3.5,1,\n10.2.3.6,2,\n", "", "3.5, 3.6").await;
}

#[tokio::test]
async fn a_mistyped_address_stops_in_any_column() {
    for heading in ["IPv6", "Gateway", "Segunda"] {
        for cell in [
            "2001:db8:1:14:1/64",
            "2001:db8::1/129",
            "172.16.0.256",
            "172.16.5",
        ] {
            let text = format!(
                "Name,IPv4,{heading}\na,10.2.3.5,2001:db8::5\nb,10.2.3.6,{cell}\nc,10.2.3.7,2001:db8::7\n"
            );
            assert_says(&text, 1, &["line 3", "Correct or delete the row"]).await;
        }
    }
}

#[tokio::test]
async fn a_network_may_be_in_any_column_and_its_bounds_in_two_rows() {
    let text = "Сеть,Диапазон,Netmask,Network,Хосты\n\
        dev,10.5.0.0/26,255.255.255.192,10.5.0.0,10.5.0.1\n,,,,10.5.0.62\n\
        wifi,10.5.0.64/26,255.255.255.192,10.5.0.64,10.5.0.65\n,,,,10.5.0.126\n\
        ,10.5.1.16/28,,,\n";
    assert_says(
        text,
        0,
        &[
            "3 pools",
            "would be pool wifi",
            "10.5.1.16/28 would be pool",
        ],
    )
    .await;
    assert_says(&text.replace(".126", ".100"), 0, &["4 claims"]).await;
}

#[tokio::test]
async fn neighbors_in_a_row_are_two_hosts() {
    let text = "教室,电脑IP,中控IP\nA1,10.2.3.5,10.2.3.6\nA2,10.2.3.7,10.2.3.8\n";
    assert_claims(text, "", "3.5 A1, 3.6 A1-3.6, 3.7 A2, 3.8 A2-3.8").await;
    assert_says(&text.replace("3.8", "3.9"), 1, &["would stay free"]).await;
}

#[tokio::test]
async fn a_flag_reaches_one_column_of_one_table() {
    let text = "Name,Adres,Adres\na,10.2.3.5,10.2.3.50\nb,10.2.3.6,10.2.3.60\n";
    assert_says(text, 1, &["--column 'Adres (column 3)=ignore'"]).await;
    for flag in ["--column Adres(column3)=ignore", "--column column3=ignore"] {
        assert_claims(text, flag, "3.5 a, 3.6 b").await;
    }
    assert_claims(
        "x,cidr,pool\na,10.2.3.5,lan0\n",
        "--column column1=name",
        "3.5 a",
    )
    .await;
    for lower in [
        "Equipement,,Zone,Adresse\nb,,x,10.2.3.6",
        ",,Equipement,Adresse\n,,b,10.2.3.6",
    ] {
        let text = format!("Name,IP,Note,Old\na,10.2.3.5,,\n\n{lower}\n");
        assert_claims(&text, "--column Old=ignore", "3.5 a, 3.6 b").await;
    }
}

#[tokio::test]
async fn the_paragraphs_of_markdown_are_the_title() {
    let text = "| IP | Name |\n|--|--|\n| 10.2.3.5 | a |\n\nThe NAS has 10.2.3.9\n";
    assert_says(text, 1, &["--column 'title=ignore'"]).await;
    assert_claims(text, "--column title=ignore", "3.5 a").await;
    assert_claims(text, "--column title=reserved", "3.5 a, 3.9").await;
}
