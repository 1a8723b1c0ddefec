//! Released binaries: their files in a new cluster, their `ipamctl` with new fields, and their `ipamd` with new files.

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::released::ReleasedBinaries;
use cluster_tests::terminal::{IpamctlTerminal, check_same_contents};
use serde_json::json;

use super::{LAN, MARKS, NEW_FIELDS, check_transcript, shown, start};

/// A former gateway and a manager, in the syntax of 0.2.0.
const OLD_MARKS: &str = "tenant create t; pool create lan --cidr 10.3.0.0/24 --gateway first --grace 3600 --label site=a;
    claim create tf --pool-selector site=a --annotation terraform.ipamd/marker=w/1; pool edit lan --gateway last";
/// A moved block, a taken-in host, and a former gateway outside its pool.
const MARKS_OF_0_4: &str = "claim create m --pool lan; claim move m --cidr 10.3.0.11; claim create h --cidr 10.3.0.33; pool insert rack --parent lan --cidr 10.3.0.32/28;
    pool create far --cidr 10.4.1.0/24 --subnet 10.4.0.0/16 --gateway 10.4.0.1; claim create f --pool far; pool edit far --gateway 10.4.0.2";

async fn start_released(version: &str) -> Result<TestCluster> {
    let mut cluster = TestCluster::unstarted(1, &[], None)?;
    cluster.set_binary(1, Some(ReleasedBinaries::find(version)?.ipamd()));
    cluster.start_and_wait().await
}

/// Saves the tenant `t` in every format. Returns the names of copies, with the commands that create them.
fn save(terminal: &IpamctlTerminal) -> Result<[(&'static str, String); 3]> {
    terminal.run_ok(
        "t",
        "pool list -o yaml > pools.yaml; claim list -o yaml > claims.yaml",
    )?;
    Ok([
        (
            "csv",
            format!("tenant create csv; import {}", terminal.export("t", "csv")?),
        ),
        (
            "json",
            format!(
                "tenant create json; import {}",
                terminal.export("t", "json")?
            ),
        ),
        (
            "yaml",
            "tenant create yaml; apply -f pools.yaml claims.yaml".to_owned(),
        ),
    ])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.2.0 (.ci/released 0.2.0)"]
async fn with_0_2_0_files_keep_their_marks() -> Result<()> {
    check_files_keep_their_marks("0.2.0").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.3.0 (.ci/released 0.3.0)"]
async fn with_0_3_0_files_keep_their_marks() -> Result<()> {
    check_files_keep_their_marks("0.3.0").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.4.0 (.ci/released 0.4.0)"]
async fn files_of_0_4_0_keep_their_marks() -> Result<()> {
    check_files_keep_their_marks("0.4.0").await
}

async fn check_files_keep_their_marks(version: &'static str) -> Result<()> {
    let (old, new) = (
        start_released(version).await?,
        TestCluster::single_node().await?,
    );
    let mut terminal = IpamctlTerminal::new(&old)?;
    terminal.set_binary(Some(ReleasedBinaries::find(version)?.ipamctl()));
    terminal.run_ok("t", OLD_MARKS)?;
    if version == "0.4.0" {
        terminal.run_ok("t", MARKS_OF_0_4)?;
    }
    let copies = save(&terminal)?;
    terminal.set_binary(None);
    terminal.switch_to(&new);
    for (copy, commands) in copies {
        terminal.run_ok(copy, &commands).context(version)?;
        let status = |command| shown(&terminal, copy, command).map(|mut it| it["status"].take());
        assert_eq!(
            status("pool show lan")?["formerAddresses"],
            json!([{ "addresses": "10.3.0.1", "was": "Gateway" }]),
            "{version} {copy}"
        );
        assert_eq!(status("claim show tf")?["manager"], "Terraform");
        if version != "0.4.0" {
            continue;
        }
        assert_eq!(
            status("pool show far")?["formerAddresses"][0]["addresses"],
            "10.4.0.1"
        );
        assert_eq!(status("claim create h --pool lan")?["pool"], "rack");
        if copy != "yaml" {
            let released = shown(&terminal, copy, "claim list --phase Released")?;
            assert_eq!(released["items"][0]["status"]["moved"], true);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.4.0 (.ci/released 0.4.0)"]
async fn placeholders_of_0_4_0_are_skipped_in_a_recovery() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        NEW_FIELDS,
        "tenant create guest; pool edit lan --share-with guest; cluster backup backup",
    ])
    .await?;
    terminal.run_ok("guest", "claim create g --pool t/lan")?;
    terminal.set_binary(Some(ReleasedBinaries::find("0.4.0")?.ipamctl()));
    let exports = [terminal.export("t", "csv")?, terminal.export("t", "json")?];
    terminal.set_binary(None);
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    for files in exports {
        check_transcript(
            &terminal,
            &format!(
                "
            cluster recover --release-unlisted {files} | 0 | skipped: another tenant has the block
            pool show lan | 0 | 10.3.0.100-10.3.0.199"
            ),
        )?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.4.0 (.ci/released 0.4.0)"]
async fn state_version_5_takes_new_files_unless_they_use_new_features() -> Result<()> {
    let (new, mut terminal) = start(&[
        OLD_MARKS,
        MARKS_OF_0_4,
        "claim create chosen --pool-selector site=a",
    ])
    .await?;
    let (old, copies) = (start_released("0.4.0").await?, save(&terminal)?);
    let mut mixed = TestCluster::unstarted(3, &[], None)?;
    for id in [2, 3] {
        mixed.set_binary(id, Some(ReleasedBinaries::find("0.4.0")?.ipamd()));
    }
    for cluster in [&old, &mixed.start_and_wait().await?] {
        terminal.switch_to(cluster);
        for (copy, commands) in &copies {
            terminal.run_ok(copy, &format!("{commands}; claim create h --pool lan"))?;
        }
    }
    terminal.switch_to(&new);
    terminal.run_ok(
        "t",
        "pool edit far --dhcp-range 10.4.1.64/26; pool edit far --no-dhcp-ranges; export pools > pools.csv",
    )?;
    terminal.switch_to(&old);
    check_transcript(
        &terminal,
        "tenant create t | 0 |\nimport pools.csv | 6 | formerAddresses",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.4.0 (.ci/released 0.4.0)"]
async fn ipamctl_0_4_0_leaves_the_new_fields_alone() -> Result<()> {
    let (_cluster, mut terminal) = start(&[LAN, NEW_FIELDS, MARKS]).await?;
    let before = terminal.tenant_contents("t").await?;
    terminal.set_binary(Some(ReleasedBinaries::find("0.4.0")?.ipamctl()));
    for (copy, commands) in save(&terminal)?.iter().take(2) {
        terminal.run_ok(copy, commands)?;
    }
    terminal.write(
        "edit.yaml",
        "---\n{name: lan, cidrs: [10.3.0.0/24], description: applied, exclude: []}\n---\n{name: gw, pool: lan, description: applied}",
    )?;
    terminal.write(
        "rows.csv",
        "name,cidr,pool,description\ngw,10.3.0.1,lan,imported\n",
    )?;
    terminal.write("editor", "sed -i '/^description:/d' \"$1\"")?;
    check_transcript(
        &terminal,
        "
        allocation list | 0 | 10.3.0.100/30
        apply -f pools.yaml claims.yaml | 0 | 0 changed
        import --update t-claims.csv | 0 |
        pool edit lan --description edited | 0 | edited
        claim edit gw --description edited | 0 | edited
        apply -f edit.yaml | 0 | 2 changed
        import --update rows.csv -o yaml | 0 | changed: 1
        pool edit lan --editor | 0 | updated
        claim edit gw --editor | 0 | updated",
    )?;
    check_same_contents(&before, &terminal.tenant_contents("t").await?)
}
