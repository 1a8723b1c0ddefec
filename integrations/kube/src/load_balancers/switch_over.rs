//! Predicts, in record-only mode, what the controller will do once it assigns addresses itself (the switch-over). It
//! does no I/O.
//!
//! It runs the same [`Decider`] as the assignment, so a Service that is not reported here keeps its addresses at the
//! switch-over.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::decision::{Decider, Source};
use super::refusal::Refusal;
use super::service::{Service, ServiceId, format_addresses};

/// What a switch-over would do to the Services now.
#[derive(Debug, Default)]
pub(super) struct Forecast {
    pub(super) refusals: BTreeMap<ServiceId, Refusal>,
    /// The Services whose addresses would change, each with the message of its event.
    pub(super) changes: BTreeMap<ServiceId, String>,
}

impl Forecast {
    pub(super) fn new(decider: &Decider<'_>) -> Self {
        let (view, mut forecast) = (decider.view, Self::default());
        for service in view.services.values().filter(|it| view.settings.serves(it)) {
            let (refusal, change) = match decider.decide(service) {
                Ok(sources) if is_unchanged(service, &sources) => (
                    decider.granted(service, service.addresses.clone()).refusal,
                    describe_regrouping(decider, service),
                ),
                Ok(sources) => (None, Some(describe_change(service, &sources))),
                Err(refusal) => (Some(refusal), None),
            };
            let id = || service.id.clone();
            forecast.refusals.extend(refusal.map(|it| (id(), it)));
            forecast.changes.extend(change.map(|it| (id(), it)));
        }
        forecast
    }
}

fn is_unchanged(service: &Service, sources: &[Source]) -> bool {
    let kept: Option<Vec<IpAddr>> = sources.iter().map(Source::kept).collect();
    kept.is_some_and(|it| it == service.addresses)
}

fn describe_change(service: &Service, sources: &[Source]) -> String {
    let planned = sources.iter().map(|source| match source {
        Source::New { pool, .. } => format!("an address from pool {pool}"),
        Source::Kept(address)
        | Source::Held(address)
        | Source::Returned(address)
        | Source::Exact { address, .. } => address.to_string(),
    });
    let planned = planned.collect::<Vec<_>>().join(" and ");
    if service.addresses.is_empty() {
        format!(
            "the Service has no address. After the switch-over, the controller will try to give it {planned}"
        )
    } else {
        let current = format_addresses(&service.addresses);
        format!(
            "the Service has {current}, which does not match its families or its request. After the switch-over, the controller will try to give it {planned}"
        )
    }
}

/// Returns a warning if the Service is joining or leaving a sharing group. The members of a group change one after
/// another, so the first decision does not show whether this Service will have to move with the others.
fn describe_regrouping(decider: &Decider<'_>, service: &Service) -> Option<String> {
    let holders = [&service.holder, &service.requested_holder];
    let mut members = holders.iter().flat_map(|it| decider.view.members(it));
    let other = members.find(|it| it.id != service.id)?;
    (holders[0] != holders[1] || service.former_holder().is_some()).then(|| {
        format!(
            "the sharing key has changed since ipamd assigned {}. After the switch-over, the Service may move to another address, depending on Service {}",
            format_addresses(&service.addresses),
            other.id
        )
    })
}
