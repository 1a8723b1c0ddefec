//! Fills a node with objects whose responses are large.

use std::net::SocketAddr;

use anyhow::Result;
use cluster_tests::http::Connection;
use hyper::Method;
use serde_json::{Value, json};

use crate::memory::{WAIT_TIMEOUT, post_with_retry};

/// The number of objects of each kind, besides those that the routes name.
#[derive(Debug, Clone, Copy)]
pub(super) struct SeedCounts {
    /// Claims with the largest labels and annotations.
    pub(super) large_claims: usize,
    /// Claims in the pool `p`, which is a /16 if they fit.
    pub(super) plain_claims: usize,
    /// Edits of a pool of half a megabyte.
    pub(super) pool_edits: usize,
}

/// The properties of the filled node that requests depend on.
pub(super) struct SeededNodeState {
    /// The pool with the largest view.
    pub(super) pool: &'static str,
    /// The prefix length of the pool `p`.
    pub(super) prefix_length: u8,
    /// The status of the claim `large-0`.
    pub(super) status: Value,
    /// How many claims `large-N` there are.
    pub(super) large_claims: usize,
}

impl SeedCounts {
    pub(super) const MINIMAL: Self = Self {
        large_claims: 1,
        plain_claims: 0,
        pool_edits: 0,
    };

    pub(super) async fn seed_node(self, address: SocketAddr) -> Result<SeededNodeState> {
        let connection = &mut Connection::new(address).with_deadline(WAIT_TIMEOUT);
        let prefix_length = if self.plain_claims <= 65_000 { 16 } else { 14 };
        let pool =
            |name, cidr: &str| json!({"name": name, "cidrs": [cidr], "defaultPrefixLength": 32});
        let mut p = pool("p", &format!("10.0.0.0/{prefix_length}"));
        p["gateway"] = json!("first");
        let slice = json!({"name": "slice", "cidrs": ["10.64.0.0/16"], "minPrefixLength": 28, "maxPrefixLength": 28, "defaultPrefixLength": 28});
        for (path, object) in [
            ("/v1/tenants", json!({"name": "t"})),
            ("/v1/tenants", json!({"name": "other"})),
            ("/v1/tenants/t/pools", p),
            ("/v1/tenants/t/pools", slice),
            (
                "/v1/tenants/t/claims",
                json!({"name": "slice.worker", "pool": "slice", "owner": "worker"}),
            ),
            ("/v1/tenants/t/pools", pool("busy", "10.65.0.0/24")),
            ("/v1/tenants/other/pools", pool("busy", "10.65.0.0/24")),
            (
                "/v1/tenants/t/classes",
                json!({"name": "c", "family": "IPv4", "labels": largest_labels()}),
            ),
        ] {
            post_with_retry(connection, path, &object)
                .await?
                .expect(201)?;
        }
        let plain = |number| json!({"name": format!("plain-{number:06}"), "pool": "p"});
        create_claims_in_batches(
            connection,
            (0..self.large_claims).map(large_claim).collect(),
            20,
        )
        .await?;
        create_claims_in_batches(
            connection,
            (0..self.plain_claims).map(plain).collect(),
            1_000,
        )
        .await?;
        if self.pool_edits > 0 {
            self.create_and_edit_large_pool(connection).await?;
        }
        Ok(SeededNodeState {
            pool: if self.pool_edits > 0 { "large" } else { "p" },
            prefix_length,
            status: connection
                .get("/v1/tenants/t/claims/large-0")
                .await?
                .expect(200)?["status"]
                .take(),
            large_claims: self.large_claims,
        })
    }

    async fn create_and_edit_large_pool(self, connection: &mut Connection) -> Result<()> {
        let exclusion = |n| json!({"addresses": format!("10.66.{}.{}", n / 100, n % 100 * 2), "reason": "r".repeat(200)});
        let pool = json!({
            "name": "large",
            "cidrs": ["10.66.0.0/16"],
            "exclude": (0..1_000).map(exclusion).collect::<Value>(),
            "sharedWith": (0..1_000).map(|n| format!("{n:t<253}")).collect::<Value>(),
        });
        post_with_retry(connection, "/v1/tenants/t/pools", &pool)
            .await?
            .expect(201)?;
        for edit in 0..self.pool_edits {
            let patch = json!({"description": edit.to_string()}).to_string();
            let edited = connection
                .send(
                    Method::PATCH,
                    "/v1/tenants/t/pools/large",
                    Some(patch.into()),
                )
                .await?;
            anyhow::ensure!(edited.status == 200, "an edit got {}", edited.status);
        }
        Ok(())
    }
}

pub(super) fn large_claim(number: usize) -> Value {
    let labels = largest_labels();
    json!({"name": format!("large-{number}"), "pool": "p", "owner": "host/pod", "ttlSeconds": 86_400, "labels": labels, "annotations": labels})
}

/// One fewer than the maximum, so that an edit can add one.
fn largest_labels() -> Value {
    let label = |number| (format!("{number:k<63}"), json!("v".repeat(255)));
    (0..63).map(label).collect()
}

async fn create_claims_in_batches(
    connection: &mut Connection,
    claims: Vec<Value>,
    per_batch: usize,
) -> Result<()> {
    for claims in claims.chunks(per_batch) {
        let operations: Value = claims
            .iter()
            .map(|claim| json!({"createClaim": claim}))
            .collect();
        let batch = json!({"atomic": true, "operations": operations});
        let reply = post_with_retry(connection, "/v1/tenants/t/batch", &batch).await?;
        anyhow::ensure!(reply.status == 200, "a batch got {}", reply.json());
    }
    Ok(())
}
