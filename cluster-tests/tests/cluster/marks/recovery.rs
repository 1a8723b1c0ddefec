//! `ipamctl cluster recover`.

use anyhow::{Context, Result};
use cluster_tests::terminal::check_same_contents;

use super::stamps::without_stamps;
use super::{LAN, MARKS, NEW_FIELDS, check_transcript, shown, start};

const BACKUP: &str = "cluster backup backup";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn complete_export_restores_everything_exactly() -> Result<()> {
    let kid = "pool create kid --parent lan --cidr 10.3.0.160/28; claim create k --pool kid";
    let cases: [&[&str]; 5] = [
        &[LAN, BACKUP, NEW_FIELDS, MARKS],
        &[
            LAN,
            NEW_FIELDS,
            BACKUP,
            "pool edit lan --no-dhcp-ranges --dhcp-grace 0 --manager none --return-by-name false; claim release gw --yes; claim edit fixed --manager none",
            kid,
        ],
        &[
            LAN,
            kid,
            BACKUP,
            "pool delete kid --cascade --yes",
            NEW_FIELDS,
        ],
        &[
            LAN,
            kid,
            "pool edit lan --route 10.50.0.0/16,gw=10.3.0.3",
            BACKUP,
            "pool edit lan --no-routes; pool edit lan --exclude-nothing; pool edit kid --exclude-nothing",
        ],
        &[
            LAN,
            BACKUP,
            "claim create h --pool lan --label ipamd/other-tenant=x; claim create other-tenant-1 --pool lan --reservation --label ipamd/other-tenant=x",
        ],
    ];
    for (commands, format) in cases.into_iter().zip(["csv", "json"].into_iter().cycle()) {
        let (_lost, mut terminal) = start(commands).await?;
        let (files, original) = (
            terminal.export("t", format)?,
            terminal.tenant_contents("t").await?,
        );
        let restored = terminal.start_restored_cluster("backup").await?;
        terminal.switch_to(&restored);
        let recover = format!("cluster recover --release-unlisted --keep-closed {files}");
        terminal.run_ok("t", &recover)?;
        check_same_contents(&original, &terminal.tenant_contents("t").await?)
            .context(commands.join(";"))?;
        check_transcript(&terminal, &format!("{recover} | 0 | 0 replaced"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_of_another_tenant_changes_nothing() -> Result<()> {
    let pool = "pool create p --cidr 10.1.0.0/16 --default-length 24";
    let (_lost, mut terminal) =
        start(&["tenant create t", pool, "claim create a --pool p", BACKUP]).await?;
    // Its claim is newer than the backup, and overlaps nothing in it.
    terminal.run_ok(
        "u",
        &format!("tenant create u; {pool}; claim create x --pool p --cidr 10.1.9.0/24"),
    )?;
    terminal.run_ok("t", "export claims > own.csv")?;
    let mut files = Vec::new();
    for what in ["pools", "claims", "allocations"] {
        for format in ["csv", "json"] {
            let file = format!("{what}.{format}");
            terminal.run_ok("u", &format!("export {what} --format {format} > {file}"))?;
            files.push(file);
        }
    }
    // A table with a further column takes another way through the import.
    for what in ["pools", "claims"] {
        let table = terminal.run_ok("u", &format!("export {what}"))?;
        let file = format!("{what}-with-notes.csv");
        terminal.write(&file, &table.replace('\n', ",notes\n"))?;
        files.push(file);
    }
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    let before = terminal.tenant_contents("t").await?;
    for file in files {
        check_transcript(
            &terminal,
            &format!(
                "
                cluster recover {file} --release-unlisted | 1 | export of tenant u, not of t
                cluster recover own.csv {file} | 1 | export of tenant u, not of t"
            ),
        )?;
    }
    check_same_contents(&before, &terminal.tenant_contents("t").await?)?;
    check_transcript(&terminal, "cluster recover own.csv | 0 | pool p opened")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_from_before_the_backup_replaces_nothing() -> Result<()> {
    let histories = [
        "export allocations > old; claim release a --yes; claim create b --pool p --length 25",
        "export claims > old; claim release a --yes; claim create a --pool p --cidr 10.1.9.0/24",
        "export claims --format json > old; claim grow a --length 24",
        "export claims > old; claim handover a --to y",
        "claim create g --pool p --grace 3600; claim release g --yes; export claims > old; claim create g --pool p --grace 3600",
    ];
    for history in histories {
        let (_lost, mut terminal) = start(&[
            "tenant create t; pool create p --cidr 10.1.0.0/16 --default-length 24 --max-grace 3600",
            "claim create kept --pool p; claim create a --pool p --length 25 --owner x",
            // A current export also has a released block that is older than the claim of its name.
            "claim create r --pool p --cidr 10.1.20.0/24 --grace 3600; claim release r --yes; claim create r --pool p --cidr 10.1.21.0/24",
            history,
            BACKUP,
            "claim rename kept renamed; export claims > current", ]) .await?;
        terminal.write("unstamped", &without_stamps(&terminal.read("old")?))?;
        let restored = terminal.start_restored_cluster("backup").await?;
        terminal.switch_to(&restored);
        check_transcript(
            &terminal,
            "
            cluster recover old | 1 | the export is older than the backup
            cluster recover unstamped | 1 | has a higher generation
            cluster recover current old | 0 | pool p opened",
        )
        .context(history)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_frees_no_former_range_without_release_unlisted() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        NEW_FIELDS,
        "pool edit lan --dhcp-range 10.3.0.100-10.3.0.179",
        BACKUP,
        "pool edit lan --dhcp-range 10.3.0.100-10.3.0.149 --dhcp-grace 1d --reclaim 10.3.0.180-10.3.0.199",
    ])
    .await?;
    let files = terminal.export("t", "csv")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        &format!(
            "
        cluster recover --keep-closed {files} | 0 | differs in dhcpRanges and formerAddresses
        cluster recover {files} | 0 | 0 replaced
        pool show lan | 0 | 10.3.0.150-10.3.0.179 stays reserved as a former DHCP range until
        pool show lan | 0 | 10.3.0.180-10.3.0.199 stays reserved"
        ),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_edits_a_pool_and_the_parent_whose_routes_it_inherits() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        "pool create kid --parent lan --cidr 10.3.0.160/28; claim create k --pool kid",
        "pool edit lan --route 10.50.0.0/16,gw=10.3.0.3",
        BACKUP,
        "pool edit lan --no-routes; pool edit kid --exclude-nothing",
        "pool edit kid --dhcp-range 10.3.0.168-10.3.0.171",
    ])
    .await?;
    let files = terminal.export("t", "csv")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        &format!(
            "
        cluster recover --dry-run {files} | 0 | 2 replaced
        cluster recover {files} | 0 | 2 replaced
        pool show kid | 0 | 10.3.0.168-10.3.0.171
        pool show kid | 0 | 10.3.0.3 stays reserved as a former gateway"
        ),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sheet_keeps_routers_fixed_hosts_and_managers() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        NEW_FIELDS,
        "claim create tf --pool lan --manager Terraform; claim create cni.example.org --cidr 10.3.0.9 --label node=n",
        BACKUP,
    ])
    .await?;
    terminal.write(
        "hosts.csv",
        "IP,Hostname\n10.3.0.1,gw\n10.3.0.3,hop\n10.3.0.101,laptop\n10.3.0.120,printer\n10.3.0.20,tf\n10.3.0.9,cni.example.org\n",
    )?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        "
        cluster recover --release-unlisted hosts.csv | 0 | pool lan opened
        claim show gw | 0 | Router
        claim show printer | 0 | InDhcpRange
        claim show tf | 0 | Terraform",
    )?;
    assert_eq!(
        shown(&terminal, "t", "pool show lan")?["status"]["outOfPolicy"],
        0
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listed_hosts_in_a_range_become_fixed_and_mere_leases_do_not() -> Result<()> {
    for files in ["hosts.csv dnsmasq.leases", "dnsmasq.leases hosts.csv"] {
        let shrink = "pool edit lan --dhcp-range 10.3.0.100-10.3.0.149 --dhcp-grace 1h";
        let (_lost, mut terminal) = start(&[LAN, NEW_FIELDS, shrink, BACKUP]).await?;
        terminal.write(
            "hosts.csv",
            "IP,Hostname\n10.3.0.3,hop\n10.3.0.100,quiet\n10.3.0.101,late\n",
        )?;
        let leases = [(101, "late"), (110, "laptop"), (160, "outside")].map(|(host, name)| {
            format!("4102444800 02:00:00:00:00:{host:02x} 10.3.0.{host} {name} *\n")
        });
        terminal.write("dnsmasq.leases", &leases.concat())?;
        let restored = terminal.start_restored_cluster("backup").await?;
        terminal.switch_to(&restored);
        check_transcript(
            &terminal,
            &format!(
                "
        cluster recover --dry-run {files} | 0 | 1 unchanged, 4 added
        cluster recover {files} | 0 | 1 unchanged, 4 added
        claim show hop | 0 | Router
        claim show outside | 0 | InDhcpRange"
            ),
        )?;
        assert_eq!(
            shown(&terminal, "t", "pool show lan")?["status"]["leasableRanges"],
            serde_json::json!(["10.3.0.102-10.3.0.119", "10.3.0.121-10.3.0.149"])
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_and_end_of_one_group_enclose_its_hosts() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, NEW_FIELDS, BACKUP]).await?;
    let rows = "IP,Comment\n10.3.0.101,cams start\n10.3.0.104";
    terminal.write("group.csv", &format!("{rows},cams end\n"))?;
    terminal.write("hosts.csv", &format!("{rows},front end\n"))?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        "
        cluster recover group.csv | 1 | 10.3.0.101-10.3.0.104 overlaps a current or former DHCP range
        cluster recover hosts.csv | 0 | 2 added",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn complete_export_releases_the_reservation_that_a_range_has_replaced() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        "claim create h --pool lan; claim create spare --cidr 10.3.0.9 --reservation",
        "claim create dyn --cidr 10.3.0.64/26 --reservation --label dhcp-range=true",
        BACKUP,
        "pool edit lan --dhcp-range 10.3.0.64/26; claim release dyn --yes; claim release spare --yes",
        "pool edit lan --dhcp-range 10.3.0.64/27",
    ])
    .await?;
    let files = terminal.export("t", "csv")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        &format!("
        cluster recover --release-unlisted {files} | 0 | the reservation spare at 10.3.0.9/32 is in the backup
        lookup 10.3.0.100 | 0 | former DHCP range"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_name_of_a_lease_ends_no_claim_of_another_address() -> Result<()> {
    let shrink = "pool edit lan --dhcp-range 10.3.0.100-10.3.0.149";
    let (_lost, mut terminal) = start(&[LAN, NEW_FIELDS, shrink, BACKUP]).await?;
    terminal.write(
        "dnsmasq.leases",
        "4102444800 02:00:00:00:00:01 10.3.0.160 fixed *\n",
    )?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        "
        cluster recover --keep-closed dnsmasq.leases | 0 | 1 added, 0 replaced
        cluster recover dnsmasq.leases | 0 | 1 unchanged, 0 added
        claim show fixed | 0 | 10.3.0.120
        claim show fixed-10.3.0.160 | 0 | InDhcpRange",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claims_in_a_range_of_hosts_or_in_another_cell_are_not_unlisted() -> Result<()> {
    let hosts = [20, 21, 30, 40].map(|host| format!("claim create h{host} --cidr 10.3.0.{host}"));
    let (_lost, mut terminal) = start(&[LAN, NEW_FIELDS, &hosts.join(";"), BACKUP]).await?;
    let rows = [
        "IP,Hostname,Comment,Firewall",
        "10.3.0.20-10.3.0.22,cams,,",
        "10.3.0.5,fixed,also uses 10.3.0.120,10.3.0.30",
        "10.3.0.6,db,was 10.3.0.40,",
    ];
    terminal.write("hosts.csv", &rows.join("\n"))?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        "
        cluster recover --release-unlisted hosts.csv | 0 | 0 replaced, 1 released, 0 unlisted
        claim list --phase Released | 0 | h40",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dynamic_range_in_a_former_range_makes_no_fixed_host() -> Result<()> {
    let shrink = "pool edit lan --dhcp-range 10.3.0.101-10.3.0.199";
    let (_lost, mut terminal) = start(&[LAN, NEW_FIELDS, shrink, BACKUP]).await?;
    let kea = r#"[{"subnet":"10.3.0.0/24","pools":[{"pool":"10.3.0.100 - 10.3.0.199"}]}]"#;
    terminal.write("old.json", kea)?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(&terminal, "cluster recover old.json | 5 | 0 added")
}
