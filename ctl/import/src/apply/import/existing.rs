//! Handles a row whose name or address already belongs to a claim: compares, updates or renames it.

use std::collections::BTreeMap;

use api::Problem;
use api::diff::keep_legacy_keys;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, macs_in_label};
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimCreate, ClaimRename};
use api::views::Claim;
use ctl_core::failure::CliError;
use ipam_types::manager_keys::CLAIM_KEYS;
use ipam_types::name::Name;
use ipam_types::view::Phase;
use serde_json::{Map, Value};

use super::report::RowOutcome;
use super::run::{ImportRun, is_row_block_already_held};
use super::split;
use crate::plan::step::{ImportStep, RowRef, is_name_of_row};
use crate::text::sanitize_names::{
    ORIGINAL_NAME_ANNOTATION, address_suffix, default_claim_name, is_same_host,
};

/// The fields that `--update` changes.
const UPDATED_FIELDS: [&str; 6] = [
    "labels",
    "annotations",
    "description",
    "router",
    "inDhcpRange",
    "manager",
];

impl ImportRun<'_> {
    /// Handles a claim that the cluster has refused.
    pub(super) async fn handle_refused_claim(
        &mut self,
        location: &RowRef,
        claim: ClaimCreate,
        problem: &Problem,
    ) -> Result<(), CliError> {
        let mut operations = self
            .releases_for_blocking_reservations(problem, &location.pool, claim.cidr.iter())
            .await?;
        if !operations.is_empty() {
            operations.push(BatchOperation::create(claim));
            let batch = Batch {
                atomic: true,
                operations,
            };
            return match self.client.batch_apply(self.tenant, &batch).await {
                Ok(_) => {
                    self.record_created_claim(location);
                    Ok(())
                }
                Err(client::Error::Refused(problem)) => self.record_refused_row(location, &problem),
                Err(error) => Err(error.into()),
            };
        }
        let is_taken = problem.known_code() == Some(Code::AddressTaken);
        if is_taken && claim.exported.is_some_and(|it| it.phase == Phase::Released) {
            return self.record_local_step(ImportStep::skipped(
                location.clone(),
                "it was released, and its block is allocated again",
            ));
        }
        if let Some(existing) = self.find_same_host(location, problem).await?
            && (claim.owner.is_none()
                || claim.owner == existing.owner.as_ref().map(ToString::to_string))
        {
            let has_note = !location.origin.has_incidental_name()
                && !claim.description.is_empty()
                && claim.description != existing.description;
            let note = has_note.then(|| ("description".to_owned(), claim.description.into()));
            let mut labels = claim.labels.0;
            // Free text may show another machine at the address, so its labels only fill gaps and never replace the
            // claim's.
            labels.retain(|key, _| {
                !location.origin.has_incidental_name() || !existing.labels.0.contains_key(key)
            });
            return self
                .add_host_facts(location, &existing, &labels, Map::from_iter(note))
                .await;
        }
        if is_already_imported(location, problem)
            || (location.origin.is_of_other_tenant && is_row_block_already_held(location, problem))
        {
            self.report.record_outcome(location, RowOutcome::Unchanged);
            return Ok(());
        }
        if let Some(existing) = self.find_updatable_claim(&claim, problem).await? {
            return self
                .compare_existing_claim(location, &claim, &existing)
                .await;
        }
        self.retry_under_pre_edit_name(location, claim, problem)
            .await
    }

    /// Finds the existing claim at the row's address if both mean the same host: one has the host's short name, and the
    /// other its full name. For a row of free text, any name matches, but only with `--update`.
    async fn find_same_host(
        &self,
        location: &RowRef,
        problem: &Problem,
    ) -> Result<Option<Claim>, CliError> {
        let is_held = problem.held().is_some_and(|it| it.phase != Phase::Released);
        let name = location.exact_holder(problem).filter(|name| {
            let name = name.as_str();
            let is_other_form =
                is_same_host(name, &location.name) != is_same_host(&location.name, name);
            if location.origin.has_incidental_name() {
                self.import.update
            } else {
                is_other_form && location.origin.names_holder()
            }
        });
        let Some(name) = name.filter(|_| is_held && location.origin.has_derived_name()) else {
            return Ok(None);
        };
        Ok(self
            .find_claim(&name)
            .await?
            .filter(|it| it.status.allocated_cidr.to_string() == location.cidr))
    }

    /// Gives an existing claim the `labels` that it lacks, and applies the `patch` of other fields. If the row
    /// contradicts a label or the description, the row may be about another host, so nothing changes without
    /// `--update`.
    pub(super) async fn add_host_facts(
        &mut self,
        location: &RowRef,
        existing: &Claim,
        labels: &BTreeMap<String, String>,
        mut patch: Map<String, Value>,
    ) -> Result<(), CliError> {
        let location = &RowRef {
            name: existing.name.to_string(),
            ..location.clone()
        };
        let (mut contradicted, mut lacking) = (Vec::new(), Vec::new());
        if patch.contains_key("description") && !existing.description.is_empty() {
            contradicted.push("description".to_owned());
        }
        for (key, value) in labels {
            match existing.labels.0.get(key).filter(|it| !it.is_empty()) {
                Some(own) if own.trim_end_matches('.').eq_ignore_ascii_case(value) => continue,
                Some(own) if key == MAC_LABEL && macs_in_label(own) == macs_in_label(value) => {
                    continue;
                }
                Some(own) => contradicted.push(format!("{key} ({own}, not {value})")),
                None => lacking.push(format!("{key} (none, not {value})")),
            }
            patch.entry("labels").or_insert(Value::Null)[key] = value.as_str().into();
        }
        if patch.is_empty() {
            self.report.record_outcome(location, RowOutcome::Unchanged);
            Ok(())
        } else if contradicted.is_empty() || self.import.update {
            self.edit_claim(location, existing, &patch).await
        } else {
            self.record_different(location, &[contradicted, lacking].concat().join(" and "))
        }
    }

    /// Returns the existing claim, if the row contradicts it only in fields that `--update` changes.
    async fn find_updatable_claim(
        &self,
        claim: &ClaimCreate,
        problem: &Problem,
    ) -> Result<Option<Claim>, CliError> {
        let plain = ClaimCreate {
            router: false,
            in_dhcp_range: false,
            manager: None,
            ..claim.clone()
        };
        if problem.known_code() != Some(Code::ClaimMismatch) || plain == *claim {
            return Ok(None);
        }
        match self
            .client
            .with_dry_run()
            .claim_create(self.tenant, &plain)
            .await
        {
            Ok(answer) if !answer.is_new() && answer.body.status.phase != Phase::Released => {
                Ok(Some(answer.body))
            }
            Ok(_) | Err(client::Error::Refused(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Retries a refused row of a sheet under another name: its claim may exist under the name from before the sheet
    /// was corrected, or its name may belong to another host. Without such a name, tries to split an imported range
    /// around the host.
    async fn retry_under_pre_edit_name(
        &mut self,
        location: &RowRef,
        mut claim: ClaimCreate,
        problem: &Problem,
    ) -> Result<(), CliError> {
        let Some(name) = pre_edit_name(location, problem) else {
            if location.origin.has_derived_name()
                && split::split_range_around_host(&self.client, self.tenant, &claim, problem)
                    .await?
            {
                self.record_created_claim(location);
                return Ok(());
            }
            return self.record_refused_row(location, problem);
        };
        let is_unnamed = name.as_str() == default_claim_name(&location.cidr);
        // Keep the row's original name in an annotation if it differs from the new name.
        if !is_unnamed {
            let annotations = &mut claim.annotations.0;
            let written = annotations.remove(ORIGINAL_NAME_ANNOTATION);
            let written = written.unwrap_or_else(|| location.name.clone());
            if written != name.as_str() {
                annotations.insert(ORIGINAL_NAME_ANNOTATION.to_owned(), written);
            }
        }
        let mut renamed = location.clone();
        renamed.name = name.to_string();
        match self.find_claim(&name).await? {
            Some(existing) if existing.status.allocated_cidr.to_string() == location.cidr => {
                return self
                    .compare_existing_claim(&renamed, &claim, &existing)
                    .await;
            }
            Some(_) => return self.record_refused_row(location, problem),
            None => {}
        }
        let called = match Name::new(&location.name) {
            Ok(called) => self.find_claim(&called).await?,
            Err(_) => None,
        };
        let is_another = called
            .is_some_and(|existing| existing.status.allocated_cidr.to_string() != location.cidr);
        if !is_another {
            return self.record_refused_row(location, problem);
        }
        claim.name = Some(name.to_string());
        match self.client.claim_create(self.tenant, &claim).await {
            Ok(_) => {
                let reason = format!("{} has another address already", location.name);
                let text = format!("{}: {reason}; this one is called {name}", location.at());
                self.progress.note(&text);
                self.record_created_claim(&renamed);
                Ok(())
            }
            Err(client::Error::Refused(problem))
                if problem.known_code() == Some(Code::AddressTaken) =>
            {
                Box::pin(self.retry_under_pre_edit_name(&renamed, claim, &problem)).await
            }
            Err(client::Error::Refused(problem)) => self.record_refused_row(&renamed, &problem),
            Err(error) => Err(error.into()),
        }
    }

    /// Fetches the claim with this name. Returns `None` if the node refuses the request, as it does for an unknown
    /// name.
    async fn find_claim(&self, name: &Name) -> Result<Option<Claim>, CliError> {
        match self.client.claim_show(self.tenant, name).await {
            Ok(answer) => Ok(Some(answer.body)),
            Err(client::Error::Refused(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Compares an existing claim with its row, and reports the differences, or applies them with `--update`. The node
    /// does not compare these fields when a claim is repeated.
    pub(super) async fn compare_existing_claim(
        &mut self,
        location: &RowRef,
        request: &ClaimCreate,
        existing: &Claim,
    ) -> Result<(), CliError> {
        let mut patch = claim_merge_patch(location, request, existing);
        // If the row's only label is a DNS name derived from its name, the row says nothing about other labels, so the
        // patch must not remove them.
        let has_only_name =
            location.origin.has_derived_name() && request.labels.0.keys().eq([DNS_NAME_LABEL]);
        if let Some(Value::Object(labels)) = patch.get_mut("labels") {
            labels.retain(|key, value| {
                !value.is_null()
                    || !(has_only_name || location.matching.unknown_labels.contains(&key.as_str()))
            });
            if labels.is_empty() {
                patch.remove("labels");
            }
        }
        let unnamed = default_claim_name(&location.cidr);
        let name = request
            .name
            .as_ref()
            .filter(|it| existing.name.as_str() == unnamed && !it.starts_with(&unnamed));
        if (patch.is_empty() && name.is_none()) || location.origin.is_implied {
            self.report.record_outcome(location, RowOutcome::Unchanged);
            return Ok(());
        }
        if !self.import.update {
            let fields = patch.keys().map(String::as_str);
            let fields: Vec<&str> = name.map(|_| "name").into_iter().chain(fields).collect();
            return self.record_different(location, &fields.join(" and "));
        }
        if !patch.is_empty() {
            self.edit_claim(location, existing, &patch).await?;
        }
        let Some(name) = name.cloned() else {
            return Ok(());
        };
        let rename = ClaimRename {
            name,
            generation: existing.status.generation,
            marker: None,
        };
        match self
            .client
            .claim_rename(self.tenant, &existing.name, &rename)
            .await
        {
            Ok(_) => self.report.record_outcome(location, RowOutcome::Changed),
            Err(client::Error::Refused(problem)) => {
                let (at, name, reason) = (location.at(), rename.name, &problem.detail);
                self.print_note(&format!(
                    "{at}: {unnamed} is not renamed to {name}: {reason}"
                ));
                self.report.record_outcome(location, RowOutcome::Different);
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    async fn edit_claim(
        &mut self,
        location: &RowRef,
        existing: &Claim,
        patch: &Map<String, Value>,
    ) -> Result<(), CliError> {
        match self
            .client
            .claim_edit(self.tenant, &existing.name, patch)
            .await
        {
            Ok(_) => self.report.record_outcome(location, RowOutcome::Changed),
            Err(client::Error::Refused(problem)) => self.record_refused_row(location, &problem)?,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// The differences between a claim and its row, as a merge patch. Fields that the row omits are unchanged.
fn claim_merge_patch(
    location: &RowRef,
    request: &ClaimCreate,
    existing: &Claim,
) -> Map<String, Value> {
    let [mut stated, mut shown] = [
        serde_json::to_value(request),
        serde_json::to_value(existing),
    ]
    .map(|document| {
        document
            .ok()
            .and_then(|it| it.as_object().cloned())
            .unwrap_or_default()
    });
    stated.extend(
        location
            .matching
            .false_fields
            .iter()
            .map(|field| (field.clone(), false.into())),
    );
    stated.retain(|field, _| UPDATED_FIELDS.contains(&field.as_str()));
    shown.insert("manager".to_owned(), existing.status.manager.clone().into());
    shown.retain(|field, _| stated.contains_key(field));
    let mut patch = ClaimCreate::FIELDS.patch(&shown, &stated);
    keep_legacy_keys(&mut patch, "labels", CLAIM_KEYS.labels);
    keep_legacy_keys(&mut patch, "annotations", CLAIM_KEYS.annotations);
    patch
}

/// Whether a refused row needs no claim: either its block is held under the name that an earlier version gave the
/// claim, or the row is implied or from free text, so that any holder of its block is enough.
fn is_already_imported(location: &RowRef, problem: &Problem) -> bool {
    let holder = location.exact_holder(problem);
    holder.is_some_and(|name| name.as_str() == location.matching.former_name)
        || location.covering_holder(problem).is_some_and(|held| {
            (location.origin.is_implied
                || (location.origin.has_incidental_name() && !held.is_dhcp_range()))
                && !held.awaits_reclaim()
        })
}

/// The name that the row's claim may have had before the sheet was corrected.
fn pre_edit_name(location: &RowRef, problem: &Problem) -> Option<Name> {
    if !location.origin.has_derived_name() {
        return None;
    }
    match problem.known_code()? {
        Code::AddressTaken => location
            .exact_holder(problem)
            .filter(|name| is_name_of_row(location, name.as_str())),
        // The name belongs, or belonged, to another host, so append the row's address to it.
        Code::ClaimMismatch => {
            Name::new(&(location.name.clone() + &address_suffix(&location.cidr))).ok()
        }
        _ => None,
    }
}
