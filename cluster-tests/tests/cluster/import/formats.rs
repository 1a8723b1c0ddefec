//! Files that are not CSV tables.

use anyhow::Result;

use super::ImportTestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kea_lease_files_are_merged_and_latest_lease_wins() -> Result<()> {
    let node = ImportTestNode::start().await?;
    for files in [
        "kea-leases4.csv.2 kea-leases4.csv",
        "kea-leases4.csv kea-leases4.csv.2",
        "kea-leases4.csv",
    ] {
        let fixture = node.fixture_with_lan_pool("10.79.0.0/24")?;
        fixture
            .import_and_check_idempotent(files)?
            .expect_stderr("2 rows skipped: a later line has the same lease");
        assert_eq!(
            fixture.single_address_claims()?,
            ["laptop-c 10.79.0.11/24", "phone 10.79.0.12/24"],
            "{files}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_files_and_the_leases_of_dhcpd_and_dnsmasq_are_read() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.fixture_with_lan_pool("10.79.0.0/24")?;
    fixture.write(
        "etc-hosts",
        "127.0.0.1\tlocalhost\n::1 localhost\nff02::1 ip6-allnodes\n",
    )?;
    fixture
        .import_and_check_idempotent("dhcpd.leases dnsmasq.leases hosts etc-hosts")?
        .expect_stderr("3 rows skipped: it is a loopback");
    assert_eq!(
        fixture.single_address_claims()?,
        [
            "nas 10.79.0.61/24",
            "scanner 10.79.0.62/24",
            "tablet 10.79.0.60/24"
        ]
    );

    let fixture = node.fixture_with_lan_pool("10.79.0.0/24")?;
    fixture.run_ok("pool create six --cidr fd00::/48")?;
    fixture.import_and_check_idempotent("dhcpd-log.leases")?;
    assert_eq!(fixture.taken_last_octets([10, 79, 0])?, "2 5 7");
    let claims = fixture.export("claims")?;
    let blocks: Vec<_> = claims.iter().map(|claim| &claim["cidr"]).collect();
    assert!(
        blocks.contains(&&"fd00::9/128".into()) && blocks.contains(&&"fd00:0:0:100::/56".into())
    );

    fixture.write("cut.leases", "lease 10.79.0.9 {\n  binding state active;\n")?;
    fixture
        .run("import cut.leases")?
        .expect_stderr("line 1 opens a block that is never closed");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn json_output_of_aws_azure_and_gcloud_is_imported() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let fixture = node.new_fixture()?;
    fixture.import_and_check_idempotent("describe-subnets.json describe-instances.json")?;
    assert_eq!(fixture.pool_cidrs_with_gateways()?, ["10.72.0.0/24"]);
    assert_eq!(fixture.taken_last_octets([10, 72, 0])?, "0-3 10-11 255");
    assert!(
        fixture
            .single_address_claims()?
            .contains(&"web 10.72.0.10/24".to_owned())
    );

    let fixture = node.new_fixture()?;
    fixture.import_and_check_idempotent("az-vnet-list.json gcloud-subnets-list.json")?;
    let expected = [
        "10.73.0.0/16",
        "10.73.1.0/24",
        "10.73.2.0/24",
        "10.74.0.0/20 via 10.74.0.1",
        "10.75.0.0/16",
    ];
    assert_eq!(fixture.pool_cidrs_with_gateways()?, expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workbook_import_reads_all_sheets_or_the_named_one() -> Result<()> {
    let node = ImportTestNode::start().await?;
    for file in ["plan.xlsx", "plan.ods", "plan.xls"] {
        let fixture = node.new_fixture()?;
        fixture
            .run(&format!("import {file} --sheet Nope"))?
            .expect_stderr("Its sheets are About, Networks, Hosts");
        fixture.import_and_check_idempotent(&format!("{file} --sheet networks"))?;
        assert_eq!(
            fixture.taken_last_octets([10, 30, 0])?,
            "0-1 100-199 255",
            "{file}"
        );

        let fixture = node.new_fixture()?;
        fixture
            .import_and_check_idempotent(file)?
            .expect_stderr("sheet About has no column of addresses");
        assert_eq!(
            fixture.pool_cidrs_with_gateways()?,
            ["10.30.0.0/24 via 10.30.0.1"]
        );
        assert_eq!(
            fixture.taken_last_octets([10, 30, 0])?,
            "0-1 10-11 100-199 255"
        );
        assert_eq!(fixture.export("pools")?[0]["labels"]["vlan"], "30");
    }
    for file in ["merged.xlsx", "merged.xls", "merged.xlsb", "merged.ods"] {
        let fixture = node.fixture_with_lan_pool("10.30.0.0/24")?;
        fixture.import_and_check_idempotent(file)?;
        assert_eq!(fixture.taken_last_octets([10, 30, 0])?, "10-12", "{file}");
    }
    // Its sheets are called `10.30.1.0_24` and `Lab 10.30.2.x`, and have a column `Host #`.
    let fixture = node.fixture_with_lan_pool("10.30.0.0/16")?;
    fixture.import_and_check_idempotent("last-octets.ods")?;
    assert_eq!(
        fixture.single_address_claims()?,
        ["scope 10.30.2.7/16", "web 10.30.1.5/24"]
    );
    Ok(())
}
