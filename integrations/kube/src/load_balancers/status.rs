//! Shows the result of each round in the log, in events and in metrics.

use std::collections::BTreeMap;

use super::comparison::{IRREGULARITIES, Settings};
use super::metallb::MetalLb;
use super::metrics::{self, Totals};
use super::other_allocators::OtherAllocators;
use super::reconciler::Findings;
use super::refusal::Reason;
use super::restrictions::Differences;
use super::service::{Service, ServiceId};
use crate::kubernetes::{KubernetesClient, Objects, Warning, Warnings};
use crate::log::{LoggedProblems, log_to_stderr};

pub(super) struct Status<'a> {
    kubernetes: &'a KubernetesClient,
    settings: &'a Settings,
    problems: LoggedProblems,
    warnings: Warnings<ServiceId>,
    metallb: MetalLb,
    other_allocators: OtherAllocators,
    /// The totals that were logged last. `None` before the first complete round.
    totals: Option<Totals>,
}

impl<'a> Status<'a> {
    pub(super) fn new(kubernetes: &'a KubernetesClient, settings: &'a Settings) -> Self {
        Self {
            kubernetes,
            settings,
            problems: LoggedProblems::default(),
            warnings: Warnings::default(),
            metallb: MetalLb::default(),
            other_allocators: OtherAllocators::default(),
            totals: None,
        }
    }

    pub(super) async fn show_findings(&mut self, findings: Findings) {
        let served: Vec<&Service> = findings
            .services
            .values()
            .filter(|it| self.settings.serves(it))
            .collect();
        let refused = |reason| {
            findings
                .refusals
                .iter()
                .filter(move |(_, it)| it.reason == reason)
        };
        self.metallb.update(self.kubernetes, &served).await;
        let differences = Differences::new(
            &findings.pools,
            self.metallb.pools.as_deref().unwrap_or_default(),
        );
        let totals = Totals {
            recorded: findings.recorded_count,
            conflicts: findings.conflicts.len() + findings.cluster_conflicts.len(),
            waiting: self.waiting(&findings.services).count(),
            pending_changes: findings.pending_changes.len(),
            missing_restrictions: differences.missing_restrictions.len(),
            refused: Reason::ALL.map(|reason| refused(reason).count()),
        };
        totals.publish();
        metrics::set_up(findings.problems.is_empty());
        let problems = findings
            .problems
            .into_iter()
            .chain(findings.warnings)
            .chain(findings.cluster_conflicts)
            .chain(differences.missing_restrictions)
            .chain(differences.others);
        self.problems
            .replace_and_return_new(problems.chain(self.metallb.problem.clone()));

        let conflicts = findings
            .conflicts
            .iter()
            .map(|(id, it)| warning(id, &it.message));
        let changes = findings
            .pending_changes
            .iter()
            .map(|(id, it)| warning(id, it));
        let mut events = BTreeMap::from([
            ("AddressConflict", conflicts.collect()),
            ("NotAnnounced", self.metallb.unannounced.clone()),
            ("PendingChange", changes.collect()),
            (
                "AssignedElsewhere",
                self.other_allocators.warnings(self.settings, &served),
            ),
        ]);
        events.extend(IRREGULARITIES.map(|reason| {
            let own = findings
                .irregularities
                .iter()
                .filter(|((_, it), _)| *it == reason);
            (
                reason,
                own.map(|((id, _), message)| warning(id, message)).collect(),
            )
        }));
        events.extend(Reason::ALL.map(|reason| {
            let own = refused(reason).filter(|(id, it)| findings.conflicts.get(id) != Some(it));
            (
                reason.as_str(),
                own.map(|(id, it)| warning(id, &it.message)).collect(),
            )
        }));
        for (reason, warnings) in events {
            self.warnings
                .replace(self.kubernetes, reason, warnings)
                .await;
        }
        // Log the totals only when they are final. While there is more work, a conflict may be missing from them,
        // because a refusal counts only once it has repeated.
        let is_final = !findings.is_outdated && !findings.has_more_work;
        if is_final && self.totals.replace(totals) != Some(totals) {
            log_to_stderr(&totals.to_string());
        }
    }

    pub(super) async fn show_failure(
        &mut self,
        error: &anyhow::Error,
        services: &Objects<Service>,
    ) {
        let waiting = self.waiting(services).count();
        Totals {
            waiting,
            ..self.totals.unwrap_or_default()
        }
        .publish();
        metrics::set_up(false);
        self.problems.replace_and_return_new([format!("{error:#}")]);
        // Leave the error's cause out of the event. The cause names another endpoint each time, so every round would
        // create a new event.
        let message = format!("{error}. The log of ipamd-load-balancers has more");
        let waiting = self
            .waiting(services)
            .filter(|_| !self.settings.is_record_only);
        let warnings = waiting
            .map(|service| warning(&service.id, &message))
            .collect();
        self.warnings
            .replace(self.kubernetes, Reason::AssignmentFailed.as_str(), warnings)
            .await;
    }

    fn waiting<'s>(&self, services: &'s Objects<Service>) -> impl Iterator<Item = &'s Service> {
        services
            .values()
            .filter(|it| self.settings.serves(it) && it.addresses.is_empty())
    }
}

fn warning(service: &ServiceId, message: &str) -> Warning<ServiceId> {
    Warning {
        object: service.clone(),
        message: message.to_owned(),
    }
}
