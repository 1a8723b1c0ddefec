//! Notices that another allocator writes or erases the addresses of Services while this controller assigns them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::comparison::Settings;
use super::metrics;
use super::service::{Service, ServiceId, format_addresses};
use crate::kubernetes::Warning;

/// The addresses that another allocator has written to each Service's status. An empty list means that it has erased
/// them.
type ForeignAddresses = BTreeMap<ServiceId, Vec<IpAddr>>;

#[derive(Debug, Default)]
pub(super) struct OtherAllocators {
    /// The addresses from another allocator that Services already had in the controller's first round, such as those
    /// from before a switch-over. They need no warning. `None` before that round.
    inherited: Option<ForeignAddresses>,
    /// The addresses from another allocator that Services had in the previous round. The metric has already counted
    /// these changes.
    counted: ForeignAddresses,
}

impl OtherAllocators {
    /// Returns the warnings for the event `AssignedElsewhere`, and counts each new change in a metric.
    pub(super) fn warnings(
        &mut self,
        settings: &Settings,
        served: &[&Service],
    ) -> BTreeSet<Warning<ServiceId>> {
        let is_foreign = |it: &&&Service| {
            it.was_overwritten() || (it.written.is_none() && !it.addresses.is_empty())
        };
        let foreign = served
            .iter()
            .filter(|_| !settings.is_record_only)
            .filter(is_foreign);
        let mut foreign: ForeignAddresses = foreign
            .map(|it| (it.id.clone(), it.addresses.clone()))
            .collect();
        let inherited = self.inherited.get_or_insert_with(|| foreign.clone());
        inherited.retain(|id, addresses| foreign.get(id) == Some(addresses));
        foreign.retain(|id, _| !inherited.contains_key(id));
        for (id, addresses) in &foreign {
            if self.counted.get(id) != Some(addresses) {
                metrics::count_foreign_change();
            }
        }
        let warnings = served.iter().filter_map(|service| {
            let message = match foreign.get(&service.id).map(Vec::as_slice) {
                None => {
                    let key = service.spec.request.calico_key?;
                    format!("the annotation {key} turns on Calico's allocator for this Service. Replace it with ipamd's")
                }
                Some([]) => "the addresses were removed from the status. Unless the type was changed, another allocator is on: turn it off".to_owned(),
                Some(addresses) => {
                    let former = service.written.as_ref().map(|it| format!(" in place of {}", format_addresses(&it.addresses)));
                    format!("another allocator has assigned {}{}: turn it off", format_addresses(addresses), former.unwrap_or_default())
                }
            };
            let object = service.id.clone();
            Some(Warning { object, message })
        });
        let warnings = warnings.collect();
        self.counted = foreign;
        warnings
    }
}
