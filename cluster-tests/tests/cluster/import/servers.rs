//! The configurations of DHCP servers.

use anyhow::Result;
use serde_json::{Value, json};

use super::ImportTestNode;
use crate::marks::{check_transcript, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dnsmasq_gives_a_pool_its_range_host_router_and_name_server() -> Result<()> {
    let node = ImportTestNode::start().await?;
    for fixture in [
        node.fixture_with_lan_pool("10.30.0.0/24")?,
        node.new_fixture()?,
    ] {
        fixture
            .import_and_check_idempotent("dnsmasq-lan.conf")?
            .expect_stderr("dnsmasq-lan.conf, line 3: not carried over: the lease time");
        assert_eq!(
            fixture.pool_cidrs_with_gateways()?,
            ["10.30.0.0/24 via 10.30.0.1"]
        );
        let pool = &fixture.export("pools")?[0];
        assert_eq!(pool["dhcpRanges"], json!(["10.30.0.20-10.30.0.200"]));
        assert_eq!(pool["dns"]["nameservers"], json!(["10.30.0.1"]));
        let found = fixture.run_ok("claim list -l mac=02:00:00:00:00:01 -o name")?;
        assert_eq!(found.stdout, "switch\n");
        assert!(
            fixture
                .single_address_claims()?
                .contains(&"switch 10.30.0.20/24".to_owned())
        );
    }
    Ok(())
}

const DNSMASQ_RANGE: &str = "dhcp-range=10.69.0.100,10.69.0.150,255.255.255.0,12h
dhcp-option=option:router,10.69.0.1
domain=home.example
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_files_of_one_dnsmasq_are_read_as_one_configuration() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    fixture.write(
        "settings.conf",
        "localise-queries\nno-resolv\ncache-size=5000\nserver=192.0.2.53\ninterface=eth0\n",
    )?;
    fixture.write(
        "hosts.conf",
        "dhcp-host=02:00:00:00:69:01,10.69.0.9,10.69.0.10,attic\n",
    )?;
    fixture.write("range.conf", DNSMASQ_RANGE)?;
    let files = "settings.conf hosts.conf range.conf";
    let output = fixture.import_and_check_idempotent(files)?;
    output.expect_stderr("settings.conf, line 3: not carried over: cache-size");
    output.expect_stderr("stay free; claim those that are in use: 10.69.0.9 (hosts.conf, line 1)");
    assert_eq!(
        fixture.single_address_claims()?,
        ["attic.home.example 10.69.0.10/24"]
    );
    assert_eq!(
        fixture.export("claims")?[0]["labels"],
        json!({ "dns-name": "attic.home.example", "mac": "02:00:00:00:69:01" })
    );
    let compared = fixture.run(&format!("compare {files}"))?;
    assert!(compared.stdout.contains("10.69.0.9"), "{compared:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fixed_host_keeps_its_mac_address_if_a_hosts_file_gives_it_another_domain() -> Result<()>
{
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    let hosts = "dhcp-host=02:00:00:00:69:11,10.69.0.11,beamer\ndhcp-host=02:00:00:00:69:12,10.69.0.12,tv\n";
    fixture.write("lan.conf", &format!("{DNSMASQ_RANGE}{hosts}"))?;
    fixture.write(
        "names",
        "10.69.0.11 beamer.room4 beamer\n10.69.0.12 screen.room4 display tv\n",
    )?;
    fixture
        .import_and_check_idempotent("lan.conf names")?
        .expect_stderr(
            "has the name beamer.home.example, but beamer.room4 in its row, which counts",
        );
    let claims = fixture.export("claims")?;
    let labels = claims
        .iter()
        .map(|it| json!([it["labels"]["dns-name"], it["labels"]["mac"]]));
    assert_eq!(
        labels.collect::<Value>(),
        json!([
            ["beamer.room4", "02:00:00:00:69:11"],
            ["screen.room4", "02:00:00:00:69:12"]
        ])
    );

    // Under an unrelated name, the MAC address may be another host's.
    fixture.write(
        "lan.conf",
        "dhcp-host=02:00:00:00:69:13,10.69.0.13,nas.home.example\n",
    )?;
    fixture.write("names", "10.69.0.13 printer.room4\n")?;
    fixture
        .run_ok("import lan.conf names")?
        .expect_stderr("and mac (none, not 02:00:00:00:69:13); --update changes it");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compare_and_text_imports_find_the_addresses_that_dnsmasq_only_mentions() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.fixture_with_lan_pool("10.30.0.0/24")?;
    fixture.write(
        "lan.conf",
        "dhcp-host=nas,10.30.0.6\ndhcp-option=42,10.30.0.8\naddress=/wiki.example.org/10.30.0.10\n",
    )?;
    let compared = fixture.run("compare lan.conf")?;
    for address in ["10.30.0.6", "10.30.0.8", "10.30.0.10"] {
        assert!(compared.stdout.contains(address), "{compared:?}");
    }
    fixture.run_ok("import lan.conf --from text")?;
    assert_eq!(fixture.taken_last_octets([10, 30, 0])?, "6 8 10");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_host_names_and_further_routers_of_dhcpd_are_listed() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    let output = fixture.import_and_check_idempotent(
        "hostname-dhcpd.conf hostname.zone --origin hostname.zone=example.org",
    )?;
    output.expect_stderr("hostname-dhcpd.conf, lines 4, 5: not carried over: option host-name");
    output.expect_stderr(
        "hostname-dhcpd.conf, line 1: not carried over: the subnet's further routers",
    );
    assert_eq!(
        fixture.taken_last_octets([10, 30, 0])?,
        "0-2 9-10 100-150 255"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_windows_export_gives_a_pool_with_its_gateway_range_and_host() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let text = include_str!("files/export-dhcpserver.xml");
    let utf16 = format!("\u{feff}{text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for bytes in [text.as_bytes().to_vec(), utf16] {
        let fixture = node.new_fixture()?;
        std::fs::write(fixture.home.path().join("dhcp.xml"), bytes)?;
        fixture.import_and_check_idempotent("dhcp.xml")?;
        assert_eq!(
            fixture.pool_cidrs_with_gateways()?,
            ["10.73.0.0/24 via 10.73.0.1"]
        );
        assert_eq!(
            fixture.export("pools")?[0]["dhcpRanges"],
            json!(["10.73.0.100-10.73.0.199"])
        );
        assert_eq!(fixture.single_address_claims()?, ["copier 10.73.0.20/24"]);
        assert_eq!(
            fixture.export("claims")?[0]["labels"]["mac"],
            "02:00:5e:73:00:20"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fixed_host_at_a_gateway_in_a_range_becomes_the_routers_claim() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    fixture.import_and_check_idempotent("router-in-range-kea.json")?;
    let claims = fixture.export("claims")?;
    assert_eq!(claims.len(), 1);
    assert_eq!(claims[0]["cidr"], "10.30.0.1/32");
    assert_eq!(claims[0]["router"], true);
    assert_eq!(claims[0]["labels"]["mac"], "02:00:00:00:00:01");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_sets_the_grace_period_of_all_its_pools() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    let subnets: Vec<Value> = (0..30)
        .map(|it| json!({ "subnet": format!("10.30.{it}.0/24") }))
        .collect();
    fixture.write(
        "kea.json",
        &json!({ "Dhcp4": { "subnet4": subnets } }).to_string(),
    )?;
    let count_with_grace = |seconds: u32| -> Result<usize> {
        let pools = fixture.export("pools")?;
        Ok(pools
            .iter()
            .filter(|it| it["graceSeconds"] == seconds)
            .count())
    };
    fixture.import_and_check_idempotent("kea.json --grace 2h")?;
    assert_eq!(count_with_grace(7_200)?, 30);
    fixture
        .run("import kea.json --grace 1h")?
        .expect_stderr("--update");
    assert_eq!(count_with_grace(7_200)?, 30);
    fixture.run_ok("import kea.json --grace 1h --update")?;
    assert_eq!(count_with_grace(3_600)?, 30);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_range_without_a_mask_needs_its_pool() -> Result<()> {
    let (_node, terminal) = start(&["tenant create t"]).await?;
    terminal.write(
        "conf",
        "dhcp-range=10.30.0.20,10.30.0.29\ndhcp-range=10.30.0.200,10.30.0.209\n",
    )?;
    check_transcript(
        &terminal,
        "
        import conf | 1 | conf, line 1: the range has no netmask
        pool create lan --cidr 10.30.0.0/23 | 0 |
        import conf | 0 |
        pool show lan -o json | 0 | 10.30.0.20-10.30.0.29
        pool show lan -o json | 0 | 10.30.0.200-10.30.0.209",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exclusion_range_is_reserved_around_its_hosts() -> Result<()> {
    let (_node, terminal) = start(&["tenant create t"]).await?;
    let exclusion = "<ExclusionRanges><IPRange><StartRange>10.73.0.1</StartRange><EndRange>10.73.0.109</EndRange></IPRange></ExclusionRanges><Reservations>";
    terminal.write(
        "dhcp.xml",
        &include_str!("files/export-dhcpserver.xml").replace("<Reservations>", exclusion),
    )?;
    check_transcript(
        &terminal,
        "
        import dhcp.xml | 0 | reservations created
        import dhcp.xml | 0 |
        lookup 10.73.0.20 | 0 | copier
        pool show Office -o json | 0 | 10.73.0.110-10.73.0.199
        claim create next --pool Office | 0 | 10.73.0.200",
    )
}
