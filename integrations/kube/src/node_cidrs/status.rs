//! Shows the result of each round in the log, in events and in metrics.

use std::collections::BTreeSet;

use super::assignment::Attempt;
use super::metrics::{self, Totals};
use super::reconciler::Findings;
use crate::kubernetes::{KubernetesClient, Node, Objects, Warning, Warnings};
use crate::log::{LoggedProblems, log_to_stderr};

/// The reasons of the warning events on Nodes. The first two are the same as in kube-controller-manager's allocator.
const NOT_AVAILABLE: &str = "CIDRNotAvailable";
const ASSIGNMENT_FAILED: &str = "CIDRAssignmentFailed";
const CONFLICT: &str = "CIDRConflict";
const ASSIGNED_ELSEWHERE: &str = "CIDRAssignedElsewhere";
const LABEL_MISMATCH: &str = "CIDRLabelMismatch";

pub(super) struct Status<'a> {
    kubernetes: &'a KubernetesClient,
    is_record_only: bool,
    problems: LoggedProblems,
    warnings: Warnings,
    /// The totals that were logged last. `None` before the first complete round.
    totals: Option<Totals>,
}

impl<'a> Status<'a> {
    pub(super) fn new(kubernetes: &'a KubernetesClient, is_record_only: bool) -> Self {
        Self {
            kubernetes,
            is_record_only,
            problems: LoggedProblems::default(),
            warnings: Warnings::default(),
            totals: None,
        }
    }

    pub(super) async fn show_findings(&mut self, findings: Findings) {
        let (mut starved, mut failed, mut assigned) = (BTreeSet::new(), BTreeSet::new(), 0);
        let mut without_pool = BTreeSet::new();
        for (node, attempt) in findings.attempts {
            match attempt {
                Attempt::NoPoolFits(message) => {
                    _ = without_pool.insert(Warning {
                        object: node,
                        message,
                    });
                }
                Attempt::Exhausted(message) => {
                    _ = starved.insert(Warning {
                        object: node,
                        message,
                    });
                }
                Attempt::Failed(message) => {
                    _ = failed.insert(Warning {
                        object: node,
                        message,
                    });
                }
                Attempt::Assigned => assigned += 1,
                Attempt::Outdated => {}
            }
        }
        let totals = Totals {
            recorded: findings.recorded_count,
            deferred: findings.deferred_count,
            conflicts: findings.conflicts.len() + findings.cluster_conflicts.len(),
            waiting: waiting_nodes(&findings.nodes).count() - assigned,
            starved: starved.len(),
        };
        totals.publish();
        metrics::set_up(findings.problems.is_empty());
        let problems = findings
            .problems
            .into_iter()
            .chain(findings.warnings)
            .chain(findings.cluster_conflicts);
        self.problems.replace_and_return_new(problems);
        let message = "another allocator has set the Node's pod CIDRs. Run kube-controller-manager with --allocate-node-cidrs=false";
        let elsewhere = findings.assigned_elsewhere.into_iter().map(|node| Warning {
            object: node,
            message: message.to_owned(),
        });
        for (reason, warnings) in [
            (NOT_AVAILABLE, &starved | &without_pool),
            (ASSIGNMENT_FAILED, failed),
            (CONFLICT, findings.conflicts),
            (ASSIGNED_ELSEWHERE, elsewhere.collect()),
            (LABEL_MISMATCH, findings.label_mismatches),
        ] {
            self.warnings
                .replace(self.kubernetes, reason, warnings)
                .await;
        }
        // Do not log the totals after an assignment, because only the next round counts the CIDRs that were just
        // assigned.
        if assigned == 0 && self.totals.replace(totals) != Some(totals) {
            log_to_stderr(&totals.to_string());
        }
    }

    pub(super) async fn show_failure(&mut self, error: &anyhow::Error, nodes: &Objects<Node>) {
        let waiting = waiting_nodes(nodes).count();
        Totals {
            waiting,
            ..self.totals.unwrap_or_default()
        }
        .publish();
        metrics::set_up(false);
        self.problems.replace_and_return_new([format!("{error:#}")]);
        // Leave the error's cause out of the event. The cause names another endpoint each time, so every round would
        // create a new event.
        let message = format!("{error}. The log of ipamd-node-cidrs has more");
        let waiting = waiting_nodes(nodes).filter(|_| !self.is_record_only);
        let warnings = waiting.map(|node| Warning {
            object: node.name.clone(),
            message: message.clone(),
        });
        self.warnings
            .replace(self.kubernetes, ASSIGNMENT_FAILED, warnings.collect())
            .await;
    }
}

fn waiting_nodes(nodes: &Objects<Node>) -> impl Iterator<Item = &Node> {
    nodes.values().filter(|node| node.is_waiting_for_cidrs())
}
