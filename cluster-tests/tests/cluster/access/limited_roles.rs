//! Tests of roles that are limited to pools, through HTTP, the Kubernetes API and `ipamctl`.

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::fail_closed::run_ipamctl;

const CLAIMS: &str = "/v1/tenants/acme/claims";
const KUBE_CLAIMS: &str = "/kube/acme/apis/ipam.miloapis.com/v1alpha1/namespaces/acme/ipclaims";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_for_one_pool_reads_the_tenant_and_writes_only_there() -> Result<()> {
    let (cluster, first) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let tenant = json!({ "name": "acme" });
    admin.post("/v1/tenants", &tenant).await?.expect(201)?;
    for (name, cidr) in [("lab", "10.0.1.0/24"), ("web", "10.0.2.0/24")] {
        let pool = json!({ "name": name, "cidrs": [cidr], "defaultPrefixLength": 32 });
        let made = admin.post("/v1/tenants/acme/pools", &pool).await?;
        made.expect(201)?;
    }
    let claim = |name: &str, pool: &str| json!({ "name": name, "pool": pool });
    let theirs = claim("theirs", "web");
    admin.post(CLAIMS, &theirs).await?.expect(201)?;

    let create = [
        "token",
        "create",
        "dana",
        "--role",
        "user@acme",
        "--pool",
        "lab",
    ];
    let secret = String::from_utf8(run_ipamctl(&cluster, &first, &create)?.stdout)?;
    let home = TempDir::with_prefix("ipam-limited-")?;
    fs::write(home.path().join("token"), &secret)?;
    let whoami = String::from_utf8(run_ipamctl(&cluster, &home, &["whoami"])?.stdout)?;
    ensure!(whoami.contains("user@acme (pool lab)"), "{whoami}");

    let mut dana = cluster.connection(1).with_token(secret.trim());
    dana.get(&format!("{CLAIMS}/theirs")).await?.expect(200)?;
    dana.post(CLAIMS, &claim("ours", "lab"))
        .await?
        .expect(201)?;
    let refused = dana
        .delete(&format!("{CLAIMS}/theirs"))
        .await?
        .expect(403)?;
    ensure!(
        refused["detail"]
            == "In tenant acme you may change claims only within the pool lab. This request would use or change the pool web.",
        "{refused}"
    );
    let release = json!({ "owner": "anyone", "asOfRevision": 1 });
    let refused = dana
        .post("/v1/tenants/acme/owners/release", &release)
        .await?;
    refused.expect(403)?;
    dana.delete(&format!("{CLAIMS}/ours")).await?.expect(200)?;
    let restored = dana
        .post(&format!("{CLAIMS}/ours/restore"), &json!({}))
        .await?;
    restored.expect(201)?;

    let object = |name: &str, pool: &str| -> Value {
        json!({
            "apiVersion": "ipam.miloapis.com/v1alpha1",
            "kind": "IPClaim",
            "metadata": { "name": name },
            "spec": { "poolRef": { "name": pool } },
        })
    };
    dana.post(KUBE_CLAIMS, &object("a", "lab"))
        .await?
        .expect(201)?;
    dana.post(KUBE_CLAIMS, &object("b", "web"))
        .await?
        .expect(403)?;
    admin
        .post(KUBE_CLAIMS, &object("b", "web"))
        .await?
        .expect(201)?;
    dana.delete(&format!("{KUBE_CLAIMS}/b"))
        .await?
        .expect(403)?;
    admin.get(&format!("{CLAIMS}/theirs")).await?.expect(200)?;

    let missing =
        json!({ "name": "t", "roles": [{ "role": "user", "tenant": "acme", "pools": ["typo"] }] });
    admin.post("/v1/tokens", &missing).await?.expect(404)?;
    Ok(())
}
