//! Tests the recovery of addresses in a pool that several tenants share.

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::tenant::Tenant;
use serde_json::json;

use super::{download_backup, ipamd_ok, path_as_str};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_cannot_recover_the_address_of_another_guest() -> Result<()> {
    let (cluster, folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "sharedWith": ["*"] });
    Tenant::with_pool(&mut admin, "provider", &pool).await?;
    let victim = Tenant::create(&mut admin, "victim").await?;
    let guest = Tenant::create(&mut admin, "guest").await?;
    let mut body = json!({
        "name": "a", "pool": { "tenant": "provider", "name": "p" }, "cidr": "10.0.0.5/32",
    });
    victim.claim(&mut admin, &body).await?.expect(201)?;
    let user = json!({ "role": "user", "tenant": "guest" });
    let operator = json!({ "role": "operator", "tenant": "provider" });
    let user_token = create_token(&mut admin, "user", json!([user])).await?;
    let operator_token = create_token(&mut admin, "operator", json!([user, operator])).await?;
    let file = folder.path().join("backup");
    download_backup(&mut admin, &file).await?;

    let restored = TestCluster::unstarted(1, &[], None)?;
    let (from, target) = (path_as_str(&file)?, path_as_str(restored.data_dir(1))?);
    ipamd_ok(&[
        "restore",
        "--keep-tokens",
        "--from",
        from,
        "--data-dir",
        target,
    ])?;
    let restored = restored.start_and_wait().await?;
    let with_token = |token| restored.connection(1).with_token(token);
    body["recovery"] = json!(true);
    let refused = guest.claim(&mut with_token(&user_token), &body).await?;
    ensure!(refused.status == 409 && refused.code() == "address_taken");
    ensure!(
        !refused.json().to_string().contains("victim"),
        "{refused:?}"
    );
    ensure!(victim.claims(&mut with_token(ADMIN_TOKEN)).await?.len() == 1);
    let replaced = guest.claim(&mut with_token(&operator_token), &body).await?;
    replaced.expect(201)?;
    ensure!(
        victim
            .claims(&mut with_token(ADMIN_TOKEN))
            .await?
            .is_empty()
    );
    Ok(())
}
