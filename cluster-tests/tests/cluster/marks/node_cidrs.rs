//! `ipamctl cluster recover` with the pools and claims of `ipam-kube node-cidrs`.

use anyhow::Result;
use serde_json::json;

use super::{check_transcript, shown, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_waits_for_clusters_that_a_claim_or_a_pool_names() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        "tenant create t; pool create pods --cidr 10.0.0.0/8",
        "pool create one --parent pods --cidr 10.1.0.0/16 --default-length 24",
        "claim create east.n.ipv4 --pool one --owner east/n/1 --manager NodeCIDRs",
        "pool create empty --parent pods --cidr 10.2.0.0/16 --owner west --manager NodeCIDRs",
        "pool create other --parent pods --cidr 10.3.0.0/16 --owner team; claim create c --pool other --owner team/n/1",
        "cluster backup backup",
    ])
    .await?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    terminal.write("used.csv", "name,cidr\nhost,10.1.9.0/24\n")?;
    let status = shown(&terminal, "t", "cluster recover --status")?;
    assert_eq!(status["tenants"][0]["waitingFor"], json!(["east", "west"]));
    check_transcript(
        &terminal,
        "
        cluster recover --status | 0 | cluster east: has not reported
        cluster recover used.csv | 0 | pool one stays closed: the controllers of east, west have not reported
        cluster recover --end | 2 | clusters that have not reported: east, west",
    )?;

    let revision = &status["restores"][0]["revision"];
    let report = json!({"node": "east", "restoreRevision": revision, "recovered": 1, "conflicts": ["Node m: taken"]});
    let mut connection = restored.connection(1);
    connection
        .post("/v1/tenants/t/recovery/reports", &report)
        .await?
        .expect(200)?;
    let claim = json!({"name": "east.n.ipv4", "pool": "one", "cidr": "10.1.0.0/24", "owner": "east/n/1", "recovery": true});
    connection
        .post("/v1/tenants/t/claims", &claim)
        .await?
        .expect(200)?;
    terminal.write("wrong.csv", "name,cidr\nintruder,10.1.0.0/24\n")?;
    check_transcript(
        &terminal,
        "
        cluster recover --status | 0 | cluster east: reported at
        cluster recover --end | 2 | clusters with conflicts: east
        cluster recover wrong.csv | 5 | the Kubernetes cluster east is using 10.1.0.0/24
        cluster recover --end --yes | 0 | the recovery has ended
        claim rename east.n.ipv4 mine | 5 | is managed by Kubernetes",
    )
}
