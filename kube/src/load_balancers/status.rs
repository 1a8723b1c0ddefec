//! Shows the result of each round in the log, in events and in metrics.

use std::collections::{BTreeMap, BTreeSet};

use super::comparison::{IRREGULAR_SHARING, OUTSIDE_POOLS, Settings};
use super::metallb::AnnouncementCheck;
use super::metrics::{self, Totals};
use super::reconciler::Findings;
use super::refusal::Reason;
use super::service::{Service, ServiceId, format_addresses};
use crate::kubernetes::{KubernetesClient, Objects, Warning, Warnings};
use crate::log::{LoggedProblems, log_to_stderr};

type ServiceWarnings = BTreeSet<Warning<ServiceId>>;

pub(super) struct Status<'a> {
    kubernetes: &'a KubernetesClient,
    settings: &'a Settings,
    problems: LoggedProblems,
    warnings: Warnings<ServiceId>,
    announcements: AnnouncementCheck,
    /// The Services that had addresses in the first round, such as those from before the switch-over.
    inherited: Option<BTreeSet<ServiceId>>,
    /// `None` before the first complete round.
    totals: Option<Totals>,
}

impl<'a> Status<'a> {
    pub(super) fn new(kubernetes: &'a KubernetesClient, settings: &'a Settings) -> Self {
        Self {
            kubernetes,
            settings,
            problems: LoggedProblems::default(),
            warnings: Warnings::default(),
            announcements: AnnouncementCheck::default(),
            inherited: None,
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
        let totals = Totals {
            recorded: findings.recorded_count,
            conflicts: findings.conflicts.len() + findings.cluster_conflicts.len(),
            waiting: self.waiting(&findings.services).count(),
            refused: Reason::ALL.map(|reason| refused(reason).count()),
        };
        totals.publish();
        metrics::set_up(findings.problems.is_empty());
        self.announcements.update(self.kubernetes, &served).await;
        let problems = findings
            .problems
            .into_iter()
            .chain(findings.warnings)
            .chain(findings.cluster_conflicts);
        self.problems
            .replace_and_return_new(problems.chain(self.announcements.problem.clone()));

        let conflicts = findings
            .conflicts
            .iter()
            .map(|(id, it)| warning(id, &it.message));
        let mut events = BTreeMap::from([
            ("AddressConflict", conflicts.collect()),
            ("NotAnnounced", self.announcements.warnings.clone()),
            ("AssignedElsewhere", self.other_allocators(&served)),
        ]);
        events.extend([OUTSIDE_POOLS, IRREGULAR_SHARING].map(|reason| {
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
        if !findings.is_outdated && self.totals.replace(totals) != Some(totals) {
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
        // Without the cause, which names another endpoint each time.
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

    fn other_allocators(&mut self, served: &[&Service]) -> ServiceWarnings {
        let is_foreign =
            |service: &Service| !service.addresses.is_empty() && service.written.is_none();
        let inherited = self.inherited.get_or_insert_with(|| {
            served
                .iter()
                .filter(|it| is_foreign(it))
                .map(|it| it.id.clone())
                .collect()
        });
        let warnings = served.iter().filter_map(|service| {
            let has_changed = service.was_overwritten() || (is_foreign(service) && !inherited.contains(&service.id));
            let message = if !has_changed || self.settings.is_record_only {
                let key = service.spec.request.calico_key?;
                format!("the annotation {key} turns on Calico's allocator for this Service. Replace it with ipamd's")
            } else if service.addresses.is_empty() {
                "the addresses were removed from the status. Unless the type was changed, another allocator is on: turn it off".to_owned()
            } else {
                format!("another allocator has assigned {}: turn it off", format_addresses(&service.addresses))
            };
            Some(warning(&service.id, &message))
        });
        warnings.collect()
    }
}

fn warning(service: &ServiceId, message: &str) -> Warning<ServiceId> {
    Warning {
        object: service.clone(),
        message: message.to_owned(),
    }
}
