//! One round of the controller: releases unused claims, records the CIDRs of Nodes, assigns new ones, and reports to ipamd.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use tokio::time::Instant;

use super::assignment::{Assignment, Attempt};
use super::comparison::{Comparison, NodeClaim};
use super::metrics;
use super::pool_choice::PoolChoice;
use super::recording::{Unrecorded, UnrecordedCidrs, record_cidrs};
use super::records::Records;
use super::review::Review;
use crate::differences::DifferenceTracker;
use crate::kubernetes::{KubernetesClient, Node, Objects, Warning, Watched};
use crate::log::log_to_stderr;
use crate::reconcile::RETRY_INTERVAL;
use crate::reconcile::cluster::name_other_cluster;
use crate::reconcile::pools::Change;
use crate::reconcile::requests::{ClusterClient, REQUESTS_IN_FLIGHT_MAX};

/// The node CIDR controller's settings, from its command-line flags.
#[derive(Debug)]
pub(super) struct Settings<'a> {
    pub(super) pools: &'a [Name],
    /// The labels whose values a Node and its pools must share.
    pub(super) label_keys: &'a [String],
    pub(super) is_record_only: bool,
    /// How long a Node must stay deleted before its CIDRs are released.
    pub(super) grace: Duration,
}

/// Runs the controller's rounds, and keeps state between them. That state only saves requests and measures waiting
/// times, so a new `Reconciler` is always correct.
pub(super) struct Reconciler<'a> {
    settings: &'a Settings<'a>,
    kubernetes: &'a KubernetesClient,
    records: Option<Records>,
    review: Review,
    deleted: DifferenceTracker<NodeClaim>,
    unrecorded: UnrecordedCidrs,
    /// The last attempt for each Node without CIDRs, and the version of the Node that it was made for.
    attempts: BTreeMap<String, (Option<String>, Attempt)>,
    retry_at: Instant,
}

/// What a round has found.
#[derive(Debug)]
pub(super) struct Findings {
    pub(super) nodes: Objects<Node>,
    pub(super) recorded_count: usize,
    /// The number of pod CIDRs that cannot be claimed yet, because ipamd keeps them for a former Node until their grace
    /// period ends.
    pub(super) deferred_count: usize,
    pub(super) conflicts: BTreeSet<Warning>,
    /// Conflicts that concern no single Node.
    pub(super) cluster_conflicts: Vec<String>,
    /// A warning for each pod CIDR whose pool is labeled for other Nodes. These are not conflicts, because ipamd has
    /// claims for them.
    pub(super) label_mismatches: BTreeSet<Warning>,
    /// Problems with the pools or the token. Any of them stops all assignments.
    pub(super) problems: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The result of the last attempt to assign CIDRs, by Node name, for each Node that had no CIDRs.
    pub(super) attempts: BTreeMap<String, Attempt>,
    /// The Nodes that got their CIDRs from another allocator while this controller was trying to assign them.
    pub(super) assigned_elsewhere: Vec<String>,
}

impl<'a> Reconciler<'a> {
    pub(super) fn new(settings: &'a Settings<'a>, kubernetes: &'a KubernetesClient) -> Self {
        Self {
            settings,
            kubernetes,
            records: None,
            review: Review::default(),
            deleted: DifferenceTracker::new(settings.grace),
            unrecorded: UnrecordedCidrs::new(),
            attempts: BTreeMap::new(),
            retry_at: Instant::now(),
        }
    }

    /// Runs one round: releases unused claims, records the Nodes' CIDRs, assigns new ones, and reports to ipamd. After
    /// an error, continue with a new `Reconciler`.
    pub(super) async fn run_round(
        &mut self,
        ipamd: ClusterClient<'_>,
        watched: &Watched<Node>,
    ) -> Result<Findings> {
        let started = Instant::now();
        // Read the Nodes before the claims, so that the claims include whatever another replica has assigned to these
        // Nodes.
        let seen = watched.current().await?;
        let (mut records, change) =
            Records::read(ipamd, self.settings.pools, self.records.take()).await?;
        // If the pools have changed, list the Nodes with a consistent read. The change may be a restore, and the report
        // to ipamd must then not depend on a watch that lags.
        let nodes = if change == Change::Pools {
            self.attempts.clear();
            watched.listed().await?
        } else {
            seen
        };
        let assigned_elsewhere = self.assigned_elsewhere(&records, &nodes);
        let is_retry = change == Change::Pools || started >= self.retry_at;
        self.forget_outdated_results(&nodes, change, is_retry);

        if change == Change::Pools || (is_retry && self.review.forbidden.is_some()) {
            let service_cidrs = self.kubernetes.service_cidrs().await?;
            self.review = Review::new(ipamd, &records, &service_cidrs).await?;
        }
        let choice = &PoolChoice::new(self.settings.label_keys, &records.pools.found);
        let mut problems = records.pool_problems(&ipamd.cluster.name, choice.label_keys);
        problems.extend(self.review.forbidden.clone());
        let closed = records.pools.found.iter().find(|pool| pool.is_closed());
        let closed = closed.map(|pool| format!("pool {} is closed after a restore", pool.name));
        let obstacle = problems.first().cloned().or(closed);
        let untried = nodes.values().filter(|node| {
            !self.settings.is_record_only
                && node.is_waiting_for_cidrs()
                && !self.attempts.contains_key(&node.name)
        });
        let untried: Vec<&Node> = untried.collect();
        let service_cidrs = if untried.is_empty() || obstacle.is_some() {
            None
        } else {
            Some(self.kubernetes.service_cidrs().await?)
        };

        let refusals = self
            .release_unused(
                ipamd,
                &mut records,
                &nodes,
                choice,
                service_cidrs.as_deref(),
            )
            .await?;
        self.record(ipamd, &mut records, &nodes).await?;
        if let Some(service_cidrs) = &service_cidrs {
            let (kubernetes, nodes) = (self.kubernetes, &nodes);
            let assignment = Assignment {
                ipamd,
                kubernetes,
                nodes,
                choice,
                service_cidrs,
            };
            for (node, attempt) in assignment.run(&mut records, untried).await? {
                self.remember(node, attempt);
            }
        } else if let Some(obstacle) = obstacle {
            for node in untried {
                self.remember(node, Attempt::Failed(obstacle.clone()));
            }
        }
        if is_retry {
            // Schedule the next retry of refused requests at least five times as far ahead as this round took, so that
            // even a thousand conflicts leave time for new Nodes.
            self.retry_at = started + RETRY_INTERVAL.max(started.elapsed() * 5);
        }

        let conflicts = self.conflicts();
        let mut findings = Findings {
            recorded_count: nodes.values().map(|it| it.pod_cidrs.len()).sum::<usize>()
                - self.unrecorded.len(),
            deferred_count: self.unrecorded.len() - conflicts.len(),
            conflicts,
            cluster_conflicts: cluster_conflicts(ipamd, &records),
            label_mismatches: label_mismatches(choice, &nodes),
            attempts: self
                .attempts
                .iter()
                .map(|(node, (_, it))| (node.clone(), it.clone()))
                .collect(),
            nodes,
            problems,
            warnings: [self.review.warnings.clone(), refusals].concat(),
            assigned_elsewhere,
        };
        let refusal = report(ipamd, &records, &findings).await?;
        findings
            .warnings
            .extend(choice.unlabeled_pool_warnings().chain(refusal));
        self.records = Some(records);
        Ok(findings)
    }

    fn assigned_elsewhere(&self, records: &Records, nodes: &Objects<Node>) -> Vec<String> {
        let unrecorded = Comparison {
            nodes,
            claims: &records.claims,
        }
        .unrecorded();
        let mut names: Vec<&str> = unrecorded.map(|(node, _)| node).collect();
        names.dedup();
        let attempted = names
            .into_iter()
            .filter(|node| self.attempts.contains_key(*node));
        attempted.map(str::to_owned).collect()
    }

    fn forget_outdated_results(&mut self, nodes: &Objects<Node>, change: Change, is_retry: bool) {
        self.unrecorded.retain(|_, _| !is_retry);
        self.attempts.retain(|name, (version, attempt)| {
            let may_succeed = change != Change::Nothing && matches!(attempt, Attempt::Exhausted(_));
            let is_unchanged = nodes
                .get(name)
                .is_some_and(|it| it.version_without_cidrs == *version);
            is_unchanged && !is_retry && !may_succeed
        });
    }

    fn remember(&mut self, node: &Node, attempt: Attempt) {
        if attempt == Attempt::Assigned {
            metrics::count_assignment();
        }
        let version = node.version_without_cidrs.clone();
        self.attempts.insert(node.name.clone(), (version, attempt));
    }

    /// Releases the unused claims that are due, and returns a message for each release that ipamd refuses.
    /// `service_cidrs` is `None` unless this round assigns CIDRs.
    async fn release_unused(
        &mut self,
        ipamd: ClusterClient<'_>,
        records: &mut Records,
        nodes: &Objects<Node>,
        choice: &PoolChoice<'_>,
        service_cidrs: Option<&[Prefix]>,
    ) -> Result<Vec<String>> {
        let unused = Comparison {
            nodes,
            claims: &records.claims,
        }
        .unused(|node, block| {
            service_cidrs.is_none_or(|services| {
                choice.may_keep(node, block) && !services.iter().any(|it| it.overlaps(block))
            })
        });
        let mut due = self
            .deleted
            .persistent_differences(unused.of_deleted_nodes, Instant::now());
        due.extend(unused.superseded);
        let releases =
            stream::iter(&due).map(|claim| self.release(ipamd, claim, nodes.get(&claim.node)));
        let refusals: Vec<_> = releases
            .buffer_unordered(REQUESTS_IN_FLIGHT_MAX)
            .try_collect()
            .await?;
        // Remove all due claims from the records, even those that were not released after all, so that no Node gets
        // their blocks in this round.
        for claim in due {
            records.set_aside(claim);
        }
        Ok(refusals.into_iter().flatten().collect())
    }

    /// Releases a claim, unless a consistent read shows that its Node differs from `seen`, the watch's copy. Returns a
    /// message if ipamd refuses the release.
    async fn release(
        &self,
        ipamd: ClusterClient<'_>,
        claim: &NodeClaim,
        seen: Option<&Node>,
    ) -> Result<Option<String>> {
        let NodeClaim {
            node, name, block, ..
        } = claim;
        if self.kubernetes.node(node).await?.as_ref() != seen {
            return Ok(None);
        }
        let released = ipamd.release(name, claim.generation).await?;
        if let Ok(true) = released {
            log_to_stderr(&format!("Node {node}: released {block}"));
            metrics::count_release();
        }
        Ok(released
            .err()
            .map(|problem| format!("cannot release {block} of Node {node}: {problem}")))
    }

    async fn record(
        &mut self,
        ipamd: ClusterClient<'_>,
        records: &mut Records,
        nodes: &Objects<Node>,
    ) -> Result<()> {
        let unrecorded = Comparison {
            nodes,
            claims: &records.claims,
        }
        .unrecorded();
        let mut unrecorded: BTreeSet<_> = unrecorded
            .map(|(node, cidr)| (node.to_owned(), cidr))
            .collect();
        self.unrecorded.retain(|key, _| unrecorded.remove(key));
        let untried = unrecorded.into_iter().collect();
        self.unrecorded
            .extend(record_cidrs(ipamd, records, untried).await?);
        Ok(())
    }

    fn conflicts(&self) -> BTreeSet<Warning> {
        let conflicts = self
            .unrecorded
            .iter()
            .filter_map(|((node, _), reason)| match reason {
                Unrecorded::Conflict(message) => Some(Warning {
                    object: node.clone(),
                    message: message.clone(),
                }),
                Unrecorded::InGracePeriod => None,
            });
        conflicts.collect()
    }
}

fn label_mismatches(choice: &PoolChoice<'_>, nodes: &Objects<Node>) -> BTreeSet<Warning> {
    let warnings = nodes.values().flat_map(|node| {
        choice.mismatches(node).into_iter().map(|message| Warning {
            object: node.name.clone(),
            message,
        })
    });
    warnings.collect()
}

fn cluster_conflicts(ipamd: ClusterClient<'_>, records: &Records) -> Vec<String> {
    let name = &ipamd.cluster.name;
    let conflict = |id: &String| {
        format!(
            "{} has claims under the name {name}. If both are running, rename one. If it is gone, run \
             `ipamctl owner release {name} --prefix`",
            name_other_cluster(id)
        )
    };
    records.other_cluster_ids.iter().map(conflict).collect()
}

/// Tells ipamd that the cluster has recovered its CIDRs after a restore, and at any time what its conflicts are.
async fn report(
    ipamd: ClusterClient<'_>,
    records: &Records,
    findings: &Findings,
) -> Result<Option<String>> {
    let pools = &records.pools;
    let of_nodes = findings
        .conflicts
        .iter()
        .map(|it| format!("Node {}: {}", it.object, it.message));
    let conflicts = pools
        .describe_missing()
        .chain(findings.cluster_conflicts.iter().cloned())
        .chain(of_nodes);
    let recovered_count = pools.recovery.active.then_some(findings.recorded_count);
    ipamd
        .report(&pools.recovery, recovered_count, conflicts)
        .await
}
