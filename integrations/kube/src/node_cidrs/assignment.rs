//! Gives Nodes without CIDRs one block of each address family, from the pools that fit them.
//!
//! 1. A Node's blocks are claimed atomically and set in one patch, because Kubernetes lets no family be added later.
//! 2. The claims stay if the patch fails. The next attempt finds them.

use std::collections::VecDeque;

use anyhow::{Result, bail};
use api::problem::Code;
use api::requests::ClaimCreate;
use api::views::{Claim, Pool};
use futures::{StreamExt, TryStreamExt, stream};
use ipam_types::command::{RANGES_PER_CLAIM_MAX, Range};
use ipam_types::prefix::Prefix;

use super::comparison::{Comparison, assignable_ranges};
use super::names::claim_request;
use super::pool_choice::PoolChoice;
use super::records::Records;
use crate::kubernetes::{KubernetesClient, Node, Objects};
use crate::log::log_to_stderr;
use crate::reconcile::requests::{BatchRefusal, ClusterClient, REQUESTS_IN_FLIGHT_MAX};

/// The result of an attempt to give a Node its CIDRs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Attempt {
    Assigned,
    /// The patch was not applied, because the Node has changed or is gone. The watch of the Nodes will show the change.
    Outdated,
    /// The Node's pools of one family have no free block.
    Exhausted(String),
    /// The Node lacks a label of `--node-labels`, or no pool of a family has the Node's values.
    NoPoolFits(String),
    Failed(String),
}

pub(super) struct Assignment<'a> {
    pub(super) ipamd: ClusterClient<'a>,
    pub(super) kubernetes: &'a KubernetesClient,
    pub(super) nodes: &'a Objects<Node>,
    pub(super) choice: &'a PoolChoice<'a>,
    pub(super) service_cidrs: &'a [Prefix],
}

/// A pool, or a part of a pool, from which a claim may be served.
struct Source<'a> {
    pool: &'a Pool,
    /// The ranges to which the claim is limited. Empty for the whole pool.
    within: Vec<String>,
}

/// The search for a Node's block of one address family.
struct Search<'a> {
    /// The pools that fit the Node.
    pools: Vec<&'a Pool>,
    /// The sources in these pools that ipamd has not refused yet, in the order of `--pools`.
    untried: VecDeque<&'a Source<'a>>,
}

impl<'a> Assignment<'a> {
    /// Claims blocks for the `waiting` Nodes, and sets them as the Nodes' pod CIDRs. Adds the new claims to `records`,
    /// and returns the result for each Node.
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
        let pools = records.pools.found.iter();
        let sources: Vec<_> = pools.map(|pool| sources_in(pool, &avoided)).collect();
        let requests = stream::iter(waiting).map(async |node| {
            let mut fitting = match self.choice.fitting_pools(node) {
                Ok(fitting) => fitting,
                Err(reason) => return Ok((node, Err(Attempt::NoPoolFits(reason)))),
            };
            fitting.retain(|(family, _)| comparison.claim(&node.name, *family).is_none());
            let searches = fitting.iter().map(|(_, positions)| Search {
                pools: positions
                    .iter()
                    .map(|it| &records.pools.found[*it])
                    .collect(),
                untried: positions.iter().flat_map(|it| &sources[*it]).collect(),
            });
            Ok((
                node,
                self.claim_blocks(&node.name, searches.collect()).await?,
            ))
        });
        requests
            .buffered(REQUESTS_IN_FLIGHT_MAX)
            .try_collect()
            .await
    }

    /// Claims one block for each address family in `searches`, from the first pool or part of a pool that has a free
    /// block.
    async fn claim_blocks(
        &self,
        node: &str,
        mut searches: Vec<Search<'_>>,
    ) -> Result<Result<Vec<Claim>, Attempt>> {
        while !searches.is_empty() {
            let mut requests = Vec::new();
            for search in &searches {
                let Some(source) = search.untried.front() else {
                    return Ok(Err(exhausted(&search.pools)));
                };
                requests.push(ClaimCreate {
                    within: source.within.clone(),
                    ..claim_request(self.ipamd.cluster, node, source.pool)
                });
            }
            let BatchRefusal { index, problem } =
                match self.ipamd.claim_atomically(None, &requests).await? {
                    Ok(claims) => return Ok(Ok(claims)),
                    Err(refusal) => refusal,
                };
            let refused = index.and_then(|index| searches.get_mut(index));
            if !refused.is_some_and(|search| search.skip_source(problem.known_code())) {
                return Ok(Err(Attempt::Failed(format!(
                    "ipamd refuses the claim: {problem}"
                ))));
            }
        }
        Ok(Ok(Vec::new()))
    }

    /// Checks a Node's new claims, and adds them to `records`. Returns the Node's CIDRs, in the order of the address
    /// families in `--pools`.
    fn accept_claims(
        &self,
        records: &mut Records,
        node: &Node,
        claims: &[Claim],
    ) -> Result<Vec<Prefix>> {
        for claim in claims {
            let block = claim.status.allocated_cidr.0;
            // Reject a block that another Node uses. ipamd can return such a block if it was restored, and its pools
            // opened, since the records were read.
            if let Some(other) = self.comparison(records).other_user(&node.name, block) {
                bail!("ipamd has allocated {block}, which belongs to Node {other}");
            }
            records.add_claim(&node.name, claim);
        }
        let block = |family| match self.comparison(records).claim(&node.name, family) {
            Some(claim) if self.choice.may_keep(node, claim.block) => Ok(claim.block),
            // Reject a block outside the Node's pools. That happens if the pools were changed since they were read.
            Some(claim) => bail!(
                "ipamd has allocated {}, which is outside the Node's pools",
                claim.block
            ),
            None => bail!("ipamd has returned no {family} claim"),
        };
        self.choice.families().into_iter().map(block).collect()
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

impl Search<'_> {
    /// Drops the source that ipamd has refused with this code. Returns false if the search must end with that refusal.
    fn skip_source(&mut self, code: Option<Code>) -> bool {
        self.untried.pop_front();
        match code {
            Some(Code::PoolExhausted) => true,
            // Try the next source, if there is one. `ClaimMismatch` means that the claim already exists, and another
            // replica may have just created it in a later pool.
            Some(Code::PoolDraining | Code::ClaimMismatch) => !self.untried.is_empty(),
            _ => false,
        }
    }
}

/// Returns the parts of a pool that lie outside the `avoided` blocks, as sources for a claim. There are several sources
/// if the ranges are too many for one claim.
fn sources_in<'a>(pool: &'a Pool, avoided: &[Prefix]) -> Vec<Source<'a>> {
    let source = |ranges: &[Range]| Source {
        pool,
        within: ranges.iter().map(Range::to_string).collect(),
    };
    let cidrs: Vec<_> = pool.allocated_cidrs().collect();
    match assignable_ranges(&cidrs, avoided) {
        Some(ranges) => ranges.chunks(RANGES_PER_CLAIM_MAX).map(source).collect(),
        None => vec![source(&[])],
    }
}

/// Builds the result for a Node whose pools are all full. The message has no figures or times, so that it stays the
/// same between rounds and causes only one event.
fn exhausted(pools: &[&Pool]) -> Attempt {
    let full = pools.iter().map(|pool| {
        let length = pool.status.default_prefix_length.unwrap_or_default();
        format!("pool {} has no free /{length}", pool.name)
    });
    Attempt::Exhausted(format!(
        "{}. See `ipamctl runbook IPAMNodeCIDRsExhausted`",
        full.collect::<Vec<_>>().join(", and ")
    ))
}
