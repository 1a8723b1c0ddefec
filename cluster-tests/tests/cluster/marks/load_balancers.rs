//! `ipamctl` with the pools and claims of `ipam-kube load-balancers`.

use anyhow::Result;
use serde_json::json;

use super::{check_transcript, shown, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_that_is_created_closed_waits_for_a_new_report_of_each_controller() -> Result<()> {
    let (cluster, terminal) = start(&["tenant create t"]).await?;
    let report = async |recovered: u64| {
        let report =
            json!({"node": "east", "restoreRevision": 0, "recovered": recovered, "conflicts": []});
        let answer = cluster
            .connection(1)
            .post("/v1/tenants/t/recovery/reports", &report)
            .await?;
        answer.expect(200).map(drop)
    };
    report(1).await?;
    check_transcript(
        &terminal,
        "
        pool create lb --cidr 10.1.0.0/24 --controller east,gone --closed | 0 | pool lb is closed
        cluster recover --status | 0 | cluster east: has not reported
        pool drain lb --end | 5 | conflicts: east, gone.
        pool edit lb --remove-controller typo | 4 | does not list the controller typo
        pool edit lb --remove-controller gone | 0 | lb",
    )?;
    report(0).await?;
    let pool = shown(
        &terminal,
        "t",
        "pool drain lb --end; pool edit lb --add-controller west,east",
    )?;
    assert_eq!(pool["controllers"], json!(["east", "west"]));
    assert_eq!(pool["status"]["phase"], "Ready");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_waits_for_the_controllers_of_the_backup_and_of_an_export() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        "tenant create t; pool create lb --cidr 10.1.0.0/24 --controller east; cluster backup backup",
        "pool edit lb --controller west; claim create host --pool lb",
    ])
    .await?;
    let files = terminal.export("t", "csv")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        &format!(
            "cluster recover {files} | 0 | pool lb stays closed: its controllers have yet to report
            cluster recover {files} | 0 | pool lb stays closed: the controllers of east, west
            cluster recover --end --yes | 5 | conflicts: east, west."
        ),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handover_moves_only_the_claims_of_one_cluster_id() -> Result<()> {
    let (_cluster, terminal) = start(&[
        "tenant create t; pool create lb --cidr 10.1.0.0/24 --usable-only --controller east,west",
        "claim create a --pool lb --owner east/shop/a/old --manager LoadBalancers",
        "claim create b --pool lb --owner east/shop/b/other --manager LoadBalancers",
        "claim create c --pool lb --owner west/shop/a/old --manager LoadBalancers",
    ])
    .await?;
    check_transcript(
        &terminal,
        "
        owner handover east --from-id old --to-id new | 2 | must be shut down
        owner handover east --from-id old --to-id new --dry-run | 0 | 1 claim would be handed over
        owner handover east --from-id old --to-id new --yes | 0 | 1 claim handed over
        owner handover east --from-id old --to-id new --yes | 4 | no claim with the ID old
        lookup 10.1.0.1 | 0 | east/shop/a/new",
    )
}
