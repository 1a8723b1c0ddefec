//! Gives Nodes without CIDRs one block of each pool.
//!
//! 1. A Node's blocks are claimed atomically and set in one patch, because Kubernetes lets no family be added later.
//! 2. The claims stay if the patch fails. The next attempt finds them.

use std::slice::Chunks;

use anyhow::{Result, bail};
use api::problem::Code;
use api::requests::ClaimCreate;
use api::views::{Claim, Pool};
use futures::{StreamExt, TryStreamExt, stream};
use ipam_types::command::{RANGES_PER_CLAIM_MAX, Range};
use ipam_types::prefix::Prefix;

use super::comparison::{Comparison, assignable_ranges};
use super::names::claim_request;
use super::records::Records;
use crate::kubernetes::{KubernetesClient, Node, Objects};
use crate::log::log_to_stderr;
use crate::reconcile::requests::{BatchRefusal, ClusterClient, REQUESTS_IN_FLIGHT_MAX};

/// The result of an attempt to give a Node its CIDRs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Attempt {
    Assigned,
    /// The Node has changed or is gone, as its watch will show.
    Outdated,
    /// A pool has no free block.
    Exhausted(String),
    Failed(String),
}

pub(super) struct Assignment<'a> {
    pub(super) ipamd: ClusterClient<'a>,
    pub(super) kubernetes: &'a KubernetesClient,
    pub(super) nodes: &'a Objects<Node>,
    pub(super) service_cidrs: &'a [Prefix],
}

/// A pool, and the ranges to which its claims are limited, if any.
type Source<'a> = (&'a Pool, Option<Vec<Range>>);

impl<'a> Assignment<'a> {
    /// Adds the new claims to the records.
    pub(super) async fn run(
        &self,
        records: &mut Records,
        waiting: Vec<&'a Node>,
    ) -> Result<Vec<(&'a Node, Attempt)>> {
        let (mut attempts, mut claimed) = (Vec::new(), Vec::new());
        for (node, result) in self.claim_for_all(records, waiting).await? {
            let accept = |claims: Vec<Claim>| {
                self.accept_claims(records, node, &claims)
                    .map_err(|error| Attempt::Failed(error.to_string()))
            };
            match result.and_then(accept) {
                Ok(cidrs) => claimed.push((node, cidrs)),
                Err(attempt) => attempts.push((node, attempt)),
            }
        }
        let patches = stream::iter(claimed)
            .map(async |(node, cidrs)| anyhow::Ok((node, self.patch(node, &cidrs).await?)));
        let results: Vec<_> = patches
            .buffered(REQUESTS_IN_FLIGHT_MAX)
            .try_collect()
            .await?;
        attempts.extend(results);
        Ok(attempts)
    }

    fn comparison<'c>(&'c self, records: &'c Records) -> Comparison<'c> {
        Comparison {
            nodes: self.nodes,
            claims: &records.claims,
        }
    }

    async fn claim_for_all(
        &self,
        records: &Records,
        waiting: Vec<&'a Node>,
    ) -> Result<Vec<(&'a Node, Result<Vec<Claim>, Attempt>)>> {
        let comparison = self.comparison(records);
        let avoided = [&comparison.unheld(), self.service_cidrs].concat();
        let sources = records.pools.found.iter().map(|pool| {
            let cidrs: Vec<_> = pool.allocated_cidrs().collect();
            (pool, assignable_ranges(&cidrs, &avoided))
        });
        let sources: Vec<Source<'_>> = sources.collect();
        let requests = stream::iter(waiting).map(async |node| {
            let is_needed = |(pool, _): &&Source<'_>| {
                comparison.claim(&node.name, pool.status.family).is_none()
            };
            let needed: Vec<&Source<'_>> = sources.iter().filter(is_needed).collect();
            Ok((node, self.claim_blocks(&node.name, &needed).await?))
        });
        requests
            .buffered(REQUESTS_IN_FLIGHT_MAX)
            .try_collect()
            .await
    }

    /// One claim takes only so many ranges, so the next ones are tried when those are full.
    async fn claim_blocks(
        &self,
        node: &str,
        sources: &[&Source<'_>],
    ) -> Result<Result<Vec<Claim>, Attempt>> {
        let (mut requests, mut untried) = (Vec::new(), Vec::new());
        for (pool, ranges) in sources {
            let mut chunks = ranges
                .as_deref()
                .unwrap_or_default()
                .chunks(RANGES_PER_CLAIM_MAX);
            let mut request = claim_request(self.ipamd.cluster, node, pool);
            if ranges.is_some() && !limit_to_next_ranges(&mut request, &mut chunks) {
                return Ok(Err(exhausted(pool)));
            }
            requests.push(request);
            untried.push(chunks);
        }
        while !requests.is_empty() {
            let BatchRefusal { index, problem } =
                match self.ipamd.claim_atomically(None, &requests).await? {
                    Ok(claims) => return Ok(Ok(claims)),
                    Err(refusal) => refusal,
                };
            let is_full = problem.known_code() == Some(Code::PoolExhausted);
            let Some(index) = index.filter(|index| is_full && *index < sources.len()) else {
                return Ok(Err(Attempt::Failed(format!(
                    "ipamd refuses the claim: {problem}"
                ))));
            };
            if !limit_to_next_ranges(&mut requests[index], &mut untried[index]) {
                return Ok(Err(exhausted(sources[index].0)));
            }
        }
        Ok(Ok(Vec::new()))
    }

    /// Returns the Node's CIDRs, in the order of the pools.
    fn accept_claims(
        &self,
        records: &mut Records,
        node: &Node,
        claims: &[Claim],
    ) -> Result<Vec<Prefix>> {
        for claim in claims {
            let block = claim.status.allocated_cidr.0;
            // ipamd was restored and opened since the records were read.
            if let Some(other) = self.comparison(records).other_user(&node.name, block) {
                bail!("ipamd has allocated {block}, which belongs to Node {other}");
            }
            records.add_claim(&node.name, claim);
        }
        let block = |pool: &Pool| match self
            .comparison(records)
            .claim(&node.name, pool.status.family)
        {
            Some(claim) => Ok(claim.block),
            None => bail!("ipamd has returned no claim of pool {}", pool.name),
        };
        records.pools.found.iter().map(block).collect()
    }

    async fn patch(&self, node: &Node, cidrs: &[Prefix]) -> Result<Attempt> {
        Ok(match self.kubernetes.set_pod_cidrs(node, cidrs).await? {
            Ok(Some(patched)) if patched.pod_cidrs == cidrs => {
                let texts: Vec<String> = cidrs.iter().map(Prefix::to_string).collect();
                log_to_stderr(&format!(
                    "Node {}: assigned {}",
                    node.name,
                    texts.join(", ")
                ));
                Attempt::Assigned
            }
            Ok(Some(patched)) => Attempt::Failed(format!(
                "the API server has stored {:?} instead of {cidrs:?}",
                patched.pod_cidrs
            )),
            Ok(None) => Attempt::Outdated,
            Err(refusal) => Attempt::Failed(format!("{refusal:#}")),
        })
    }
}

/// Returns false if there are no more.
fn limit_to_next_ranges(request: &mut ClaimCreate, chunks: &mut Chunks<'_, Range>) -> bool {
    request.within = chunks
        .next()
        .into_iter()
        .flatten()
        .map(Range::to_string)
        .collect();
    !request.within.is_empty()
}

/// The message has no figures or times, so that it makes one event.
fn exhausted(pool: &Pool) -> Attempt {
    let (name, length) = (
        &pool.name,
        pool.status.default_prefix_length.unwrap_or_default(),
    );
    Attempt::Exhausted(format!(
        "pool {name} has no free /{length}. See `ipamctl runbook IPAMNodeCIDRsExhausted`"
    ))
}
