//! A guess invents nothing, and a mapping or `--column` is obeyed or refused.

use anyhow::Result;
use serde_json::json;

use super::{CommandOutput, ImportFixture, ImportTestNode};

impl ImportFixture {
    /// Writes the guess to `m.toml`, and appends a line to its last table.
    fn write_mapping_with(&self, file: &str, line: &str) -> Result<CommandOutput> {
        let outcome = self.run(&format!("import {file} --write-mapping m.toml"))?;
        assert!(self.export("pools")?.is_empty());
        self.write(
            "m.toml",
            &(std::fs::read_to_string(self.home.path().join("m.toml"))? + line),
        )?;
        Ok(outcome)
    }

    fn expect_stop(&self, arguments: &str, message: &str) -> Result<()> {
        let outcome = self.run(&format!("import {arguments}"))?;
        outcome.expect_stderr(message);
        assert!(
            outcome.code != 0 && self.export("pools")?.is_empty(),
            "{outcome:?}"
        );
        Ok(())
    }

    /// The values at some JSON pointers, for each exported object.
    fn fields(&self, what: &str, pointers: &str) -> Result<String> {
        let mut lines = Vec::new();
        for object in self.export(what)? {
            let values = pointers
                .split(' ')
                .filter_map(|it| object.pointer(it)?.as_str());
            lines.push(values.collect::<Vec<_>>().join(" "));
        }
        lines.sort();
        Ok(lines.join(", "))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_octets_need_the_network_of_their_own_table() -> Result<()> {
    let node = ImportTestNode::start().await?;
    for flag in ["--mapping m.toml", "--pool switches"] {
        let fixture = node.new_fixture()?;
        fixture.expect_stop("last-octets.md", "line 12: .2 is only a last octet")?;
        let written = fixture.write_mapping_with("last-octets.md", "network = '10.60.5.0/24'")?;
        let mapping = std::fs::read_to_string(fixture.home.path().join("m.toml"))?;
        let line = 1 + mapping
            .lines()
            .take_while(|it| *it != "[[table]]  # Switches")
            .count();
        written.expect_stderr(&format!("network = \"CIDR\" (below m.toml, line {line})"));
        fixture.expect_stop("last-octets.md --write-mapping m.toml", "m.toml exists")?;
        let outcome = fixture.import_and_check_idempotent(&format!("last-octets.md {flag}"))?;
        outcome.expect_stderr("found 2 networks and 2 addresses or ranges: 2 pools, 2 claims");
        assert_eq!(
            fixture.single_address_claims()?,
            ["sw-attic 10.60.5.3/24", "sw-hall 10.60.5.2/24"]
        );
        fixture
            .run_ok("compare last-octets.md --mapping m.toml")?
            .expect_stderr("2 addresses compared, 0 findings");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_give_exactly_their_pools_and_claims() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let nested = "db net-10.64.0.0-20, net-10.64.0.0-20 default, web net-10.64.0.0-20";
    for (arguments, pools, claims, message) in [
        (
            "infoblox-host-mac.csv",
            "net-10.61.0.0-24 default",
            "lathe.example.org lathe.example.org 02:00:5e:61:00:20",
            "merged",
        ),
        (
            "parent-column.csv",
            nested,
            "",
            "no rows of their own: 10.64.0.0/20",
        ),
        (
            "parent-column.csv --column vnet=network",
            nested,
            "",
            "3 pools",
        ),
        (
            "space-flag.csv --column Tenant=space",
            "net-10.62.0.0-24-North North, net-10.62.0.0-24-South South",
            "",
            ": 2 pools",
        ),
        (
            "placeholder.md",
            "mgmt default, wired default",
            "",
            ": 2 pools\n",
        ),
        (
            "titled-tables.csv",
            "Lab default, Office default",
            "desk, rig",
            "2 pools, 2 claims",
        ),
        (
            "markdown-quote.md",
            "net-10.68.0.0-24 default",
            "panel \"Blue\" room, by the door",
            "of their own: 10.68.0.0/24",
        ),
    ] {
        let fixture = node.new_fixture()?;
        fixture
            .import_and_check_idempotent(arguments)?
            .expect_stderr(message);
        assert_eq!(fixture.fields("pools", "/name /parent /space")?, pools);
        assert_eq!(
            fixture.fields("claims", "/name /labels/dns-name /labels/mac /description")?,
            claims
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_bits_and_flags_without_effect_stop_the_import() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    fixture.write(
        "vrfs.csv",
        "Prefix,VRF,Tenant\n10.0.0.0/24,a,it\n10.0.0.0/24,b,it\n",
    )?;
    fixture.write_mapping_with("vrfs.csv", "")?;
    for (arguments, message) in [
        (
            "mistyped-network.csv",
            "line 3: the network 10.63.0.17/27 has host bits",
        ),
        (
            "mistyped-network.csv --column Network=network",
            "line 3: the network 10.63.0.17/27",
        ),
        ("mistyped-wan.csv", "line 3: the network 198.51.100.21/31"),
        (
            "mistyped-wan.csv --column WAN=network --column LAN=network",
            "line 3: the network 198.51.100.21/31",
        ),
        (
            "vrfs.csv --column Tenant=space",
            "both \"Tenant\" and \"VRF\"",
        ),
        (
            "vrfs.csv --column Tennant=space",
            "no table has that column",
        ),
        (
            "vrfs.csv --column Tenant=name --column Tenant=owner",
            "another --column sets it",
        ),
        (
            "vrfs.csv --column Tenant=realm",
            "there is no field \"realm\"",
        ),
        ("vrfs.csv --column Tenant=gateway", "but no addresses"),
        ("vrfs.csv --column Prefix=first", "no column has last"),
        (
            "vrfs.csv --mapping m.toml --column Tenant=name",
            "cannot be used with",
        ),
        (
            "vrfs.csv dhcp-range.csv --mapping m.toml",
            "no table of dhcp-range.csv",
        ),
        (
            "dhcp-range.csv --mapping m.toml",
            "is \"Subnet\", not \"Prefix\"",
        ),
    ] {
        fixture.expect_stop(arguments, message)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flag_is_obeyed_and_leaves_the_other_guesses() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.fixture_with_lan_pool("10.74.0.0/24")?;
    fixture.import_and_check_idempotent("mac-flag.csv --column UniqueID=mac")?;
    fixture.write("a.csv", "Wo,Was\n10.74.0.5,a\n10.74.0.6,b\n")?;
    fixture.run_ok("import a.csv --column Wo=cidr")?;
    fixture.write("b.csv", "Name,IP,Tag\nx,10.74.0.7,c\n")?;
    fixture.run_ok("import b.csv --column Tag=name --write-mapping m.toml")?;
    fixture.run_ok("import b.csv --mapping m.toml")?;
    assert_eq!(
        fixture.fields("claims", "/name /labels/mac")?,
        "a, b, c, kiosk.example.org 02:00:5e:74:00:3a"
    );
    fixture.write(
        "c.csv",
        &format!("Name,IP\n{},10.74.0.8\n", "n".repeat(201)),
    )?;
    fixture
        .run_ok("import c.csv")?
        .expect_stderr("line 2: its name is shortened");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pools_from_the_mask_of_hosts_keep_their_ends() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    let written = fixture.write_mapping_with("advised-pool.csv", "mask = 24")?;
    written.expect_stderr("mask = LENGTH (below m.toml");
    written.expect_stderr("--cidr 10.65.0.0/24 --usable-only");
    fixture.import_and_check_idempotent("advised-pool.csv --mapping m.toml")?;
    assert_eq!(fixture.taken_last_octets([10, 65, 0])?, "0 20 255");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dhcp_range_goes_to_its_pool_around_other_reservations() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    fixture
        .import_and_check_idempotent("dhcp-range.csv")?
        .expect_stderr("1 pool, 1 gateway, 1 DHCP range");
    assert_eq!(
        fixture.export("pools")?[0]["dhcpRanges"],
        json!(["10.71.0.100-10.71.0.199"])
    );
    assert!(fixture.export("claims")?.is_empty());

    let fixture = node.fixture_with_lan_pool("10.71.0.0/24")?;
    fixture.write(
        "rows.csv",
        "IP,Name\n10.71.0.100-199,DHCP pool\n10.71.0.110,till\n10.71.0.120-123,phones\n",
    )?;
    fixture.run_ok("import rows.csv --dry-run")?;
    fixture.import_and_check_idempotent("rows.csv")?;
    assert_eq!(
        fixture.export("pools")?[0]["status"]["leasableRanges"],
        json!([
            "10.71.0.100-10.71.0.109",
            "10.71.0.111-10.71.0.119",
            "10.71.0.124-10.71.0.199"
        ])
    );
    assert_eq!(fixture.fields("claims", "/name")?, "phones, till");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_printed_commands_convert_the_reservations_of_an_earlier_release() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    // These flags give the reservations that 0.5.0 made.
    fixture.run_ok("import dhcp-range.csv --column DHCPStart=first --column DHCPEnd=last")?;
    assert_eq!(fixture.export("claims")?.len(), 5);
    for verb in ["pool edit", "claim release"] {
        let said = fixture.run_ok("import dhcp-range.csv")?.stderr;
        let command = said.split('\'').find_map(|it| it.strip_prefix("ipamctl "));
        assert!(command.is_some_and(|it| it.starts_with(verb)), "{said}");
        fixture.run_ok(command.unwrap_or_default())?;
    }
    assert!(
        !fixture
            .run_ok("import dhcp-range.csv")?
            .stderr
            .contains("convert")
    );
    assert_eq!(
        fixture.export("pools")?[0]["status"]["leasableRanges"],
        json!(["10.71.0.100-10.71.0.199"])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn converting_one_range_of_a_pool_keeps_the_other() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    fixture.write(
        "two.csv",
        "Subnet,DHCP\n10.5.0.0/24,10.5.0.16-31; 10.5.0.64-79\n",
    )?;
    fixture.run_ok("import two.csv --column DHCP=reserved")?;
    for command in fixture
        .run_ok("import two.csv")?
        .stderr
        .split('\'')
        .filter_map(|it| it.strip_prefix("ipamctl "))
    {
        fixture.run_ok(command)?;
    }
    assert_eq!(
        fixture.export("pools")?[0]["status"]["leasableRanges"],
        json!(["10.5.0.16/28", "10.5.0.64/28"])
    );
    Ok(())
}
