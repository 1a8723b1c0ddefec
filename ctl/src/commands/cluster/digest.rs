//! `ipamctl cluster digest`: compares the state hashes of all nodes at one revision.

use api::scalar::Hex128;
use api::views::{Cluster, Digest};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, Column, Row, columns};
use serde::Serialize;

/// A row of `cluster digest`: a node's digest, or the error that the node returned instead.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NodeDigest {
    endpoint: String,
    #[serde(flatten)]
    digest: Option<Digest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Row for NodeDigest {
    const COLUMNS: &'static [Column] = columns!("ENDPOINT" "REVISION" "INDEX" "DIGEST" "ERROR");

    /// Returns the digest for `-o name`, or `-` if the node gave none, so that the output has one line for each
    /// endpoint.
    fn name(&self) -> String {
        let digest = self.digest.map(|shown| shown.digest.to_string());
        digest.unwrap_or_else(|| "-".to_owned())
    }

    fn cells(&self, _now_ms: u64) -> Vec<String> {
        let of = |part: fn(&Digest) -> String| self.digest.as_ref().map_or_default(part);
        vec![
            self.endpoint.clone(),
            of(|shown| shown.revision.to_string()),
            of(|shown| shown.index.to_string()),
            of(|shown| shown.digest.to_string()),
            self.error.clone().unwrap_or_default(),
        ]
    }
}

/// Asks each node separately for its digest at the same revision, and compares the digests. A node that does not answer
/// does not affect the other nodes' results.
pub(super) async fn compare_node_digests(
    context: &Context,
    revision: Option<u64>,
) -> Result<(), CliError> {
    // Ignore a failure here: the node's error is reported below, when the node is asked for its digest.
    let cluster = context.client.cluster_show().await.ok();
    let endpoints = node_endpoints(context, cluster.map(|answer| answer.body).as_ref());
    let mut revision = revision;
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for endpoint in endpoints {
        let (digest, error) = match fetch_node_digest(context, &endpoint, revision).await {
            Ok(digest) => (Some(digest), None),
            Err(failure) => {
                let error = failure.to_string();
                failures.push(failure);
                (None, Some(error))
            }
        };
        revision = revision.or(digest.map(|shown| shown.revision));
        rows.push(NodeDigest {
            endpoint,
            digest,
            error,
        });
    }
    context.output.list(&rows, None)?;
    let digests: Vec<Hex128> = rows
        .iter()
        .filter_map(|row| Some(row.digest?.digest))
        .collect();
    if digests.len() == 1 {
        output::note("only one node answered: nothing was compared");
    }
    if digests.windows(2).any(|pair| pair[0] != pair[1]) {
        return Err(CliError::DigestsDiffer);
    }
    match failures.first() {
        None => Ok(()),
        Some(first) => Err(CliError::Several {
            failed: failures.len(),
            total: rows.len(),
            code: first.exit_code(),
        }),
    }
}

/// Returns the endpoints of the nodes to ask: those that the user configured. If there is only one, adds the URLs that
/// the other members advertise.
pub(super) fn node_endpoints(context: &Context, cluster: Option<&Cluster>) -> Vec<String> {
    let given = &context.settings.endpoints;
    let ([one], Some(cluster)) = (given.as_slice(), cluster) else {
        return given.clone();
    };
    let others = cluster.members.iter();
    let others = others.filter(|member| member.id != cluster.node);
    let others = others.filter_map(|member| member.http_url.clone());
    std::iter::once(one.clone()).chain(others).collect()
}

/// Fetches a node's digest at `revision`, or at the node's latest revision. Even the latest revision is requested by
/// number: the current digest changes with the log clock while the revision stays the same, so only the digest at the
/// revision's first entry is comparable.
async fn fetch_node_digest(
    context: &Context,
    endpoint: &str,
    revision: Option<u64>,
) -> Result<Digest, CliError> {
    let client = context.settings.client_of(&[endpoint.to_owned()])?;
    let revision = match revision {
        Some(revision) => revision,
        None => client.digest_show(None).await?.body.revision,
    };
    Ok(client.digest_show(Some(revision)).await?.body)
}
