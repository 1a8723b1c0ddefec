//! Files that cannot know what a backup lacks open no pool, and release nothing.

use anyhow::Result;

use super::evidence::{BACKUP, kea_leases, restore};
use super::{LAN, check_transcript, start};

const A: &str = "claim create a --pool lan";
const B: &str = "claim create b --pool lan";

/// An export as 0.5.0 wrote it.
pub(super) fn without_stamps(export: &str) -> String {
    if export.starts_with('{') {
        return export.replace("exportStamp", "unknown");
    }
    let rows = export.lines().filter_map(|it| Some(it.rsplit_once(',')?.0));
    rows.collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_of_the_restored_cluster_is_refused() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, A, BACKUP, B]).await?;
    let _restored = restore(&mut terminal).await?;
    for format in ["csv", "json"] {
        let files = terminal.export("t", format)?;
        terminal.write(
            "blocks",
            &terminal.run_ok("t", &format!("export allocations --format {format}"))?,
        )?;
        check_transcript(
            &terminal,
            &format!(
                "
            cluster recover {files} | 1 | is from an export of the restored cluster
            cluster recover blocks | 1 | is from an export of the restored cluster
            cluster recover --status | 0 | pool lan: closed"
            ),
        )?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_export_from_after_the_backup_opens_a_pool() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, A]).await?;
    let older = terminal.export("t", "json")?;
    terminal.run_ok("t", B)?;
    terminal.write("same", &terminal.run_ok("t", "export claims")?)?;
    let newer = terminal.run_ok(
        "t",
        &format!("{BACKUP}; claim create c --pool lan; export claims"),
    )?;
    terminal.write("unstamped", &without_stamps(&newer))?;
    terminal.write("damaged", &newer.replace("revision=", "revision=x"))?;
    terminal.write("newer", &newer)?;
    terminal.write("leases", &kea_leases(&[(50, 5, "laptop")]))?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(&terminal, &format!("
        cluster recover --release-unlisted {older} | 1 | older than the backup
        cluster recover --release-unlisted {older} leases | 0 | 1 added, 0 replaced, 0 released
        cluster recover --release-unlisted same | 0 | pool lan stays closed
        cluster recover damaged | 5 | exportStamp is
        cluster recover --status | 0 | pool lan: closed
        claim show b | 0 | Allocated
        cluster recover --dry-run unstamped | 0 | warning: unstamped counts as an export of unknown age
        cluster recover --dry-run unstamped | 0 | pool lan would be opened
        cluster recover --dry-run newer | 0 | until the restore uncovered
        cluster recover --release-unlisted {older} newer | 0 | pool lan opened
        claim show c | 0 | Allocated"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leases_alone_open_no_pool_with_other_claims() -> Result<()> {
    let range = "pool edit lan --dhcp-range 10.3.0.100-10.3.0.199";
    let (_lost, mut terminal) = start(&[LAN, A, range, BACKUP, B]).await?;
    terminal.write(
        "leases",
        &kea_leases(&[(100, 1, "phone"), (50, 5, "laptop")]),
    )?;
    terminal.write(
        "neigh",
        "10.3.0.50 dev eth0 lladdr 02:00:00:00:00:05 STALE\n",
    )?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover leases | 0 | leases counts as 2 sightings
        cluster recover --release-unlisted --from text neigh | 0 | 0 released, 1 unlisted and kept
        lookup 10.3.0.50 | 0 | laptop
        cluster recover --status | 0 | pool lan: closed",
    )
}
