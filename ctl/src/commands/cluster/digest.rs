//! `ipamctl cluster digest`: compares the state hashes of all nodes at one revision.

use api::scalar::Hex128;
use api::views::{Cluster, Digest};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, Column, Row, columns};
use serde::Serialize;

/// One node's digest, or why it has none.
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

    /// An endpoint without a digest still gets a line, so that lines and endpoints correspond.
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

/// Asks each node separately for the same revision. A node that does not answer does not affect the others' results.
pub(super) async fn compare_node_digests(
    context: &Context,
    revision: Option<u64>,
) -> Result<(), CliError> {
    // The node's error is reported when it is asked for its digest.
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

/// The given endpoints. If only one was given, the endpoints that all members advertise.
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

/// A node's digest at a revision, by default its latest. The latest is also requested by number: the digest changes with the clock
/// while the revision stays the same, so only the digest at the revision's first entry is comparable.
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
