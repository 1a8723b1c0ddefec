//! The tenant `demo`: a few pools and claims, which the examples of roles use.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::client::{DemoError, DevClient, post_json};

/// The name of the tenant that the examples of access roles use.
const DEMO_TENANT: &str = "demo";

/// Creates the tenant, its pools and a few claims, unless they exist.
pub(super) async fn seed_demo_tenant(
    client: &DevClient,
    address: SocketAddr,
) -> Result<(), DemoError> {
    let tenant = json!({"name": DEMO_TENANT, "description": "made by ipamd dev"});
    post_json(client, address, "/v1/tenants".to_owned(), tenant).await?;
    for (kind, objects) in [("pools", demo_pools()), ("claims", demo_claims())] {
        for object in objects {
            let path = format!("/v1/tenants/{DEMO_TENANT}/{kind}");
            post_json(client, address, path, object).await?;
        }
    }
    Ok(())
}

fn demo_pools() -> Vec<Value> {
    vec![
        json!({"name": "site", "cidrs": ["10.20.0.0/16"], "minPrefixLength": 18, "maxPrefixLength": 28,
               "labels": {"site": "demo"}}),
        json!({"name": "servers", "parent": "site", "prefixLength": 20,
               "minPrefixLength": 24, "maxPrefixLength": 32, "defaultPrefixLength": 28}),
        json!({"name": "pods", "parent": "site", "prefixLength": 18, "minPrefixLength": 32,
               "maxPrefixLength": 32, "defaultPrefixLength": 32, "gateway": "first"}),
        json!({"name": "site6", "cidrs": ["2001:db8::/40"], "minPrefixLength": 48, "maxPrefixLength": 64}),
        json!({"name": "lab6", "parent": "site6", "prefixLength": 48,
               "minPrefixLength": 56, "maxPrefixLength": 64, "defaultPrefixLength": 64}),
    ]
}

fn demo_claims() -> Vec<Value> {
    vec![
        json!({"name": "web", "pool": "servers"}),
        json!({"name": "database", "pool": "servers", "prefixLength": 26, "labels": {"team": "storage"}}),
        json!({"name": "pod-1", "pool": "pods", "owner": "node-1/pod-1"}),
        json!({"name": "bench", "pool": "lab6"}),
    ]
}
