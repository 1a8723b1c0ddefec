//! The exports and saved lists of every release, in a new cluster.

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::released::ReleasedData;
use cluster_tests::terminal::IpamctlTerminal;
use serde_json::json;
use tempfile::TempDir;

use super::{check_transcript, shown};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_of_every_release_keep_their_marks() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let terminal = IpamctlTerminal::new(&cluster)?;
    for data @ ReleasedData(version) in ReleasedData::ALL {
        let home = TempDir::with_prefix("ipam-released-")?;
        data.unpack_clients(home.path())?;
        let exports = home.path().join("exports");
        let exports = exports.display();
        for (format, command) in [("csv", "import"), ("json", "import"), ("yaml", "apply -f")] {
            let copy = format!("{format}-{version}");
            let files = format!("{exports}/pools.{format} {exports}/claims.{format}");
            let commands = format!("tenant create {copy}; {command} {files}");
            terminal.run_ok(&copy, &commands).context(copy.clone())?;
            let status =
                |command| shown(&terminal, &copy, command).map(|mut it| it["status"].take());
            let claim = status("claim show tf")?;
            assert_eq!(claim["manager"], "Terraform", "{copy}");
            if version < "0.2.0" {
                assert_eq!(claim["allocatedCIDR"], "10.3.0.0/32", "{copy}");
                continue;
            }
            assert_eq!(claim["allocatedCIDR"], "10.3.0.2/32", "{copy}");
            assert_eq!(
                status("pool show lan")?["formerAddresses"],
                json!([{ "addresses": "10.3.0.1", "was": "Gateway" }]),
                "{copy}"
            );
            if version < "0.4.0" {
                continue;
            }
            let former = status("pool show far")?["formerAddresses"].take();
            assert_eq!(former[0]["addresses"], "10.4.0.1", "{copy}");
            assert_eq!(status("claim create h --pool lan")?["pool"], "rack");
            if format != "yaml" {
                let released = shown(&terminal, &copy, "claim list --phase Released")?;
                assert_eq!(released["items"][0]["status"]["moved"], true, "{copy}");
            }
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn placeholders_of_0_4_0_are_skipped_in_a_recovery() -> Result<()> {
    let (home, lost) = ReleasedData("0.4.0").start_with_clients().await?;
    let newer = home.path().join("newer");
    let (newer, mut terminal) = (newer.display(), IpamctlTerminal::new(&lost)?);
    let restored = terminal
        .start_restored_cluster(&format!("{newer}/backup"))
        .await?;
    terminal.switch_to(&restored);
    for format in ["csv", "json"] {
        let files = format!("{newer}/pools.{format} {newer}/claims.{format}");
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
