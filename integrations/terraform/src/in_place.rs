//! Plans a change to the placement of a pool or claim. The change is made in place, unless the block no longer
//! satisfies the configuration.
//!
//! 1. An unknown value is no reason to replace. The change is planned as an update, and checked when the apply plans it
//!    again.
//! 2. A change in place that ipamd would refuse fails the plan. Such a change never becomes a replacement.
//! 3. A plan does not undo a change that an operator has made to a pool.

use std::collections::{BTreeMap, BTreeSet};

use api::problem::Code;
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::{self, differing_attributes, tenant_qualified_name};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::private::ResourcePrivateState;
use crate::remote::RemoteObject;
use crate::reshape::{self, POOL_PLACEMENT_ATTRIBUTES, ReshapeStep};
use crate::schema::AttributeRole;
use crate::value::{is_fully_known, map_entries, unknown_value};

const SIZE_ATTRIBUTES: [&str; 2] = ["cidr", "prefix_length"];
const CLAIM_RENUMBER_HINT: &str =
    "To give up its addresses and get others, run `tofu taint` for this resource first.";
const POOL_RENUMBER_HINT: &str = "To give up its addresses and get others, run `tofu taint` for the pool and everything in it. If \
                                  it has a grace period, retained blocks or a DHCP range, first apply skip_grace_on_destroy = true.";

/// What the plan does to other tenants and pools. Terraform plans them before the resources that refer to them.
#[derive(Debug, Clone, Default)]
pub(crate) struct OtherResourceChanges {
    /// The new ID of each pool that is renamed, by its old ID.
    pub(crate) renames: BTreeMap<String, String>,
    /// The IDs of the tenants and pools that are yet to be created or changed. A dry run cannot take those changes into
    /// account.
    pub(crate) changing: BTreeSet<String>,
    /// Maps the ID of each pool that is replaced, and so gives up its addresses, to the ticket (a random ID for this
    /// plan) of its resource.
    pub(crate) replaced: BTreeMap<String, String>,
    /// Maps the ID of each replaced pool to the blocks within which its replacement will lie, if those are known.
    pub(crate) successor_bounds: BTreeMap<String, Vec<Prefix>>,
}

/// A change to an existing resource, while it is planned.
pub(crate) struct InPlaceChange<'a> {
    pub(crate) remote: RemoteObject<'a>,
    pub(crate) prior: &'a Value,
    pub(crate) config: &'a Value,
    pub(crate) refreshed: &'a ResourcePrivateState,
    pub(crate) other_changes: &'a OtherResourceChanges,
    pub(crate) warnings: &'a mut Vec<Diagnostic>,
    pub(crate) state: Value,
    /// The attributes that force a replacement. The list starts with all changed attributes that an edit cannot change,
    /// and loses those that can change in place.
    pub(crate) replace: Vec<&'static str>,
    /// Whether the apply may find that an update is not enough.
    pub(crate) is_undecided: bool,
}

impl InPlaceChange<'_> {
    pub(crate) async fn plan(&mut self) -> Result<(), ProviderError> {
        let mut placement = self.replace.iter().chain(&["cidrs"]);
        self.is_undecided = placement.any(|name| !is_fully_known(&self.state[*name]));
        let is_another_object = self.replace.iter().any(|name| match *name {
            "pool" | "parent" => {
                !is_fully_known(&self.state[*name])
                    && self
                        .source_pool_ids(name)
                        .any(|id| self.other_changes.replaced.contains_key(&id))
            }
            "name" if self.remote.kind == ResourceKind::Pool || self.may_rename_claim() => false,
            "name" | "name_prefix" | "tenant" | "family" | "purpose" => {
                is_fully_known(&self.state[*name])
            }
            _ => false,
        });
        match self.remote.kind {
            _ if is_another_object => Ok(()),
            ResourceKind::Pool => self.plan_pool().await,
            ResourceKind::Claim => self.plan_claim().await,
            ResourceKind::Tenant => {
                self.replace.clear();
                Ok(())
            }
        }
    }

    async fn plan_pool(&mut self) -> Result<(), ProviderError> {
        let (prior, config) = (self.prior, self.config);
        if self.follows_planned_pool_rename("parent") {
            self.allow_in_place(&["parent"]);
        } else if self.replace.contains(&"parent") && self.is_former_name_of_parent().await? {
            self.warn_of_former_pool_name("parent", &prior["parent"]);
            self.state["parent"] = prior["parent"].clone();
            self.allow_in_place(&["parent"]);
        }
        self.refuse_undoing_drift()?;
        let held = reshape::parse_sorted_blocks(&prior["allocated_cidrs"]);
        let wanted = reshape::planned_pool_cidrs(prior, &self.state);
        if wanted.is_some_and(|wanted| {
            !wanted
                .iter()
                .any(|new| held.iter().any(|old| old.overlaps(*new)))
        }) {
            self.replace.push(if config["cidrs"].is_null() {
                "cidr"
            } else {
                "cidrs"
            });
            return Ok(());
        }
        if self.allow_in_place(&["owner"]) && is_fully_known(&self.state["owner"]) {
            return Err(
                Diagnostic::new("The owner of a pool cannot change", POOL_RENUMBER_HINT)
                    .at_attribute("owner")
                    .into(),
            );
        }
        if self.allow_in_place(&["name"]) {
            let id = tenant_qualified_name(self.remote.tenant.as_str(), &self.state["name"]);
            self.state["id"] = id.map_or_else(unknown_value, Value::from);
        }
        let differs = |name: &str| self.state[name] != prior[name];
        let is_resized = ["cidrs", "cidr", "prefix_length"].into_iter().any(differs);
        let has_other_networks = ["cidr_settings", "subnet", "gateway"]
            .into_iter()
            .any(differs);
        let is_moved = self.allow_in_place(&["parent", "space"]);
        crate::vlan::plan_update(prior, config, &mut self.state);
        if is_moved {
            self.check_move().await?;
            self.mark_unknown(&["space"]);
            if !crate::vlan::has_own_id(&self.state) {
                self.mark_unknown(&["vlan_id"]);
            }
            if prior["parent"].is_null() != config["parent"].is_null() {
                self.mark_unknown(&SIZE_ATTRIBUTES);
            }
        } else if is_resized {
            self.check_resize().await?;
        }
        if is_moved || is_resized || has_other_networks {
            self.mark_unknown(&["networks"]);
        }
        if is_resized {
            self.mark_unknown(&["allocated_cidrs"]);
            if !config["parent"].is_null() {
                self.plan_cidr_and_prefix_length();
            }
        }
        self.replace.clear();
        Ok(())
    }

    async fn plan_claim(&mut self) -> Result<(), ProviderError> {
        let (prior, actual_pool) = (self.prior, &self.refreshed.pool);
        if self.allow_in_place(&["owner"]) {
            self.mark_unknown(&["generation"]);
        }
        let is_renamed = self.may_rename_claim() && self.replace.contains(&"name");
        if self.follows_planned_pool_rename("pool") {
            self.allow_in_place(&["pool"]);
        } else if !actual_pool.is_null() && self.config["pool"].is_null() {
            self.state["pool"] = actual_pool.clone();
        } else if !actual_pool.is_null() && !self.replace.contains(&"pool") {
            self.warn_of_former_pool_name("pool", actual_pool);
        }
        let is_resized = self
            .replace
            .iter()
            .any(|name| SIZE_ATTRIBUTES.contains(name));
        let grown = reshape::grown_block(prior, &self.state);
        let is_size_known = SIZE_ATTRIBUTES
            .iter()
            .all(|name| is_fully_known(&self.state[*name]));
        let is_shrunk = is_resized && is_size_known && grown.is_none();
        let has_other_choice = self
            .replace
            .iter()
            .any(|name| is_pool_selection_attribute(name) && is_fully_known(&self.state[*name]));
        // Ask ipamd whether the existing claim still matches, even while other values are unknown: the apply must plan
        // the known values in the same way.
        if has_other_choice || is_shrunk {
            if self.existing_claim_matches(is_shrunk).await? {
                self.keep_prior_pool_and_size(is_shrunk);
            } else if self.is_undecided
                || (self.replace == ["pool_selector"] && self.is_source_pool_changing("pool"))
            {
                // Leave the decision to the apply. A value is still unknown, or this plan changes the pool, which may
                // be getting the labels that the selector asks for.
                self.is_undecided = true;
            } else {
                return Ok(());
            }
        }
        if is_resized && (grown.is_some() || !is_size_known) {
            self.mark_unknown(&["ip", "address", "subnet", "gateway", "generation"]);
            self.plan_cidr_and_prefix_length();
        }
        if let Some(block) = grown.filter(|_| !self.is_undecided) {
            let attempt = self
                .remote
                .dry_run_step(&ReshapeStep::Grow(block.length()), prior)
                .await;
            let advice = format!(
                "It keeps {}. {CLAIM_RENUMBER_HINT}",
                prior["cidr"].as_str().unwrap_or_default()
            );
            self.require_dry_run_success(
                attempt,
                "pool",
                "The claim cannot grow in place",
                &advice,
            )?;
            self.state["ip"] = block.first().to_string().into();
        }
        if is_renamed {
            self.plan_claim_rename().await?;
        }
        self.replace.clear();
        Ok(())
    }

    /// Whether the configured `previous_name` is the claim's current or former name, or is still unknown.
    fn may_rename_claim(&self) -> bool {
        let previous = &self.config["previous_name"];
        *previous == self.prior["name"]
            || self.refreshed.former_names.contains(previous)
            || !is_fully_known(previous)
    }

    async fn plan_claim_rename(&mut self) -> Result<(), ProviderError> {
        let id = tenant_qualified_name(self.remote.tenant.as_str(), &self.state["name"]);
        self.state["id"] = id.map_or_else(unknown_value, Value::from);
        self.mark_unknown(&["generation"]);
        self.is_undecided |= !is_fully_known(&self.config["previous_name"]);
        let Some(name) = self.state["name"].as_str().filter(|_| !self.is_undecided) else {
            return Ok(());
        };
        let step = ReshapeStep::RenameClaim(name.to_owned());
        let attempt = self.remote.dry_run_step(&step, self.prior).await;
        let advice = "Without previous_name, the claim is replaced and gives up its block.";
        self.require_dry_run_success(attempt, "pool", "The claim cannot be renamed", advice)
    }

    /// Keeps the state's values where the configuration has a former name of the pool, or a former size of the block.
    fn keep_prior_pool_and_size(&mut self, is_shrunk: bool) {
        let prior = self.prior;
        if self.replace.contains(&"pool")
            && is_fully_known(&self.state["pool"])
            && self.refreshed.pool.is_null()
        {
            self.warn_of_former_pool_name("pool", &prior["pool"]);
            self.state["pool"] = prior["pool"].clone();
        }
        if is_shrunk {
            let detail = format!(
                "The claim {} has grown to {}, and keeps that block. Set prefix_length = {}, or use -replace to give it up.",
                self.remote.id(),
                prior["cidr"].as_str().unwrap_or_default(),
                prior["prefix_length"]
            );
            self.warnings
                .push(Diagnostic::new("The claim has grown", detail).at_attribute("prefix_length"));
            for name in SIZE_ATTRIBUTES {
                self.state[name] = prior[name].clone();
            }
        }
    }

    /// Refuses to undo a change of the address plan that the refresh has found, and lists the values that match the pool.
    fn refuse_undoing_drift(&self) -> Result<(), Diagnostic> {
        if self.refreshed.before.is_null() {
            return Ok(());
        }
        let edited = differing_attributes(ResourceKind::Pool, &self.refreshed.before, &self.state);
        let mut outdated = differing_attributes(ResourceKind::Pool, self.prior, &self.state);
        let drops = |name: &str| {
            reshape::drops_added_addresses(name, &self.refreshed.before, self.prior, &self.state)
        };
        outdated
            .retain(|one| drops(&one.name) || !edited.iter().any(|other| other.name == one.name));
        let Some(first) = outdated
            .iter()
            .copied()
            .find(|one| drops(&one.name) || POOL_PLACEMENT_ATTRIBUTES.contains(&one.name.as_str()))
        else {
            return Ok(());
        };
        // List only the attributes whose own values differ. `differing_attributes` compares `cidr_settings` and
        // `exclude_reasons` together with their lists, so it may report too many.
        outdated.retain(|one| self.prior[&one.name] != self.state[&one.name]);
        let lines: Vec<String> = outdated
            .iter()
            .map(|one| format!("  {} = {}", one.name, self.prior[&one.name]))
            .collect();
        let detail = format!(
            "The pool {} was resized, moved, merged or renamed, or has other exclusions or DHCP ranges. Its claims have kept their \
             blocks. Update this resource to match:\n{}\n\nTo undo the change instead, run \
             `tofu apply -refresh-only`, and apply again.",
            self.remote.id(),
            lines.join("\n")
        );
        Err(
            Diagnostic::new("The pool was changed outside Terraform", detail)
                .at_attribute(&first.name),
        )
    }

    async fn check_move(&self) -> Result<(), ProviderError> {
        const MOVE_ERROR_SUMMARY: &str = "The pool cannot move";
        let advice = format!(
            "`ipamctl pool move --resize-parents` may be able to move it. {POOL_RENUMBER_HINT}"
        );
        let is_same_parent =
            !self.state["parent"].is_null() && self.state["parent"] == self.prior["parent"];
        match reshape::pool_move_request(self.prior, &self.state) {
            _ if self.is_undecided => Ok(()),
            Some(request) => {
                let attempt = self
                    .remote
                    .dry_run_step(&ReshapeStep::Move(request), self.prior)
                    .await;
                self.require_dry_run_success(attempt, "parent", MOVE_ERROR_SUMMARY, &advice)
            }
            None if is_same_parent && self.is_source_pool_changing("parent") => Ok(()),
            None => {
                let detail = format!(
                    "A child pool has the space of its parent, and cannot move to another tenant's pool. {POOL_RENUMBER_HINT}"
                );
                Err(Diagnostic::new(MOVE_ERROR_SUMMARY, detail)
                    .at_attribute("parent")
                    .into())
            }
        }
    }

    async fn check_resize(&self) -> Result<(), ProviderError> {
        let attempt = match reshape::pool_resize_request(self.prior, &self.state) {
            _ if self.is_undecided => return Ok(()),
            Some(request) => {
                self.remote
                    .dry_run_step(&ReshapeStep::Resize(request), self.prior)
                    .await
            }
            None if self.prior["parent"].is_null() && is_fully_known(self.config) => {
                self.remote
                    .dry_run_pool_edit(
                        &convert::build_merge_patch(ResourceKind::Pool, self.prior, &self.state)
                            .into(),
                    )
                    .await
            }
            None => return Ok(()),
        };
        let advice = "If this plan also removes what is in the way, apply that change first.";
        self.require_dry_run_success(attempt, "parent", "The pool cannot be resized", advice)
    }

    /// Fails the plan if ipamd refused a dry run, unless another change in this plan may resolve the refusal. `source`
    /// is the attribute, `pool` or `parent`, that names the pool whose change may do so.
    fn require_dry_run_success(
        &self,
        attempt: Result<(), ProviderError>,
        source: &str,
        summary: &str,
        advice: &str,
    ) -> Result<(), ProviderError> {
        let Err(failure) = attempt else {
            return Ok(());
        };
        let Some(problem) = failure.problem().filter(|problem| problem.status < 500) else {
            return Err(failure);
        };
        let has_holder = problem
            .held()
            .is_some_and(|held| held.holder_name().is_some())
            || problem
                .facts
                .get("holders")
                .is_some_and(|holders| holders.get(0).is_some());
        let may_resolve = self.is_source_pool_changing(source)
            || self
                .other_changes
                .changing
                .contains(self.remote.tenant.as_str());
        // Let the plan pass after a 403, because the role `viewer` may run `terraform plan` but not a dry run. Also let
        // it pass if another change in this plan may resolve the refusal, unless the refusal names a holder.
        if failure.code() == Some(Code::Forbidden) || (may_resolve && !has_holder) {
            return Ok(());
        }
        let mut refusals = failure.into_diagnostics(self.config);
        for refusal in &mut refusals {
            summary.clone_into(&mut refusal.summary);
            refusal.detail = format!("{} {advice}", refusal.detail);
        }
        Err(ProviderError::Provider(refusals))
    }

    fn warn_of_former_pool_name(&mut self, name: &str, actual: &Value) {
        let detail = format!(
            "The {} {} keeps its addresses, which are now in the pool {actual}. Update this resource to match:\n  {name} = {actual}",
            self.remote.kind.noun(),
            self.remote.id()
        );
        self.warnings.push(
            Diagnostic::new("The configuration has a former name of a pool", detail)
                .at_attribute(name),
        );
    }

    /// Lets these attributes change without a replacement. Returns whether any of them was about to force a
    /// replacement.
    fn allow_in_place(&mut self, names: &[&str]) -> bool {
        let count = self.replace.len();
        self.replace.retain(|name| !names.contains(name));
        self.replace.len() < count
    }

    /// Makes these attributes unknown, unless they are configured.
    fn mark_unknown(&mut self, names: &[&str]) {
        for name in names.iter().filter(|name| self.config[**name].is_null()) {
            self.state[*name] = unknown_value();
        }
    }

    /// Plans `cidr` and `prefix_length` after a resize. If the block grows, the plan has its new value instead of an
    /// unknown one, so that dependent resources need not be replaced.
    fn plan_cidr_and_prefix_length(&mut self) {
        let grown = reshape::grown_block(self.prior, &self.state)
            .filter(|_| self.config["cidrs"].is_null());
        self.mark_unknown(&["cidr", "prefix_length"]);
        if let Some(block) = grown.filter(|_| {
            is_fully_known(&self.config["cidr"]) && is_fully_known(&self.config["prefix_length"])
        }) {
            if self.config["cidr"].is_null() {
                self.state["cidr"] = block.to_string().into();
            }
            self.state["prefix_length"] = block.length().into();
        }
    }

    /// The IDs that the pool in the attribute `name` (`pool` or `parent`) has before the change: the ID in the state,
    /// and any other ID that the refresh has found.
    fn source_pool_ids(&self, name: &str) -> impl Iterator<Item = String> {
        let names = [&self.prior[name], &self.refreshed.pool].into_iter();
        names.filter_map(|one| tenant_qualified_name(self.remote.tenant.as_str(), one))
    }

    /// Whether this plan creates or changes the pool that `pool` or `parent` names, before or after the change.
    fn is_source_pool_changing(&self, name: &str) -> bool {
        let mut ids = self.source_pool_ids(name).chain(tenant_qualified_name(
            self.remote.tenant.as_str(),
            &self.state[name],
        ));
        ids.any(|id| self.other_changes.changing.contains(&id))
    }

    /// Whether a pool reference changes only because this plan renames that pool.
    fn follows_planned_pool_rename(&self, name: &str) -> bool {
        let after = tenant_qualified_name(self.remote.tenant.as_str(), &self.state[name]);
        after.is_some()
            && self
                .source_pool_ids(name)
                .any(|before| self.other_changes.renames.get(&before) == after.as_ref())
    }

    /// Whether the configured parent is a former name of the pool's parent.
    async fn is_former_name_of_parent(&self) -> Result<bool, ProviderError> {
        if !self.state["parent"].is_string() || self.prior["parent"].is_null() {
            return Ok(false);
        }
        let patch = convert::attributes_to_request(
            ResourceKind::Pool,
            &json!({ "parent": self.state["parent"] }),
        );
        dry_run_succeeded(self.remote.dry_run_pool_edit(&patch).await)
    }

    /// Whether the existing claim still satisfies the configured choice of pools and ranges, according to a dry run. If
    /// `with_size` is true, the configured size must match too.
    async fn existing_claim_matches(&self, with_size: bool) -> Result<bool, ProviderError> {
        let stated = map_entries(self.config).filter(|(name, _)| {
            is_pool_selection_attribute(name)
                || *name == "family"
                || (with_size && SIZE_ATTRIBUTES.contains(&name.as_str()))
        });
        let mut attributes: Value = stated
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        attributes["name"] = self.prior["name"].clone();
        attributes["owner"] = self.prior["owner"].clone();
        let is_other_pool = self.replace.contains(&"pool") && is_fully_known(&self.config["pool"]);
        if !self.config["pool"].is_null() && !is_other_pool {
            attributes["pool"] = self.source_pool_ids("pool").last().into();
        }
        if !self.config["pool"].is_null() && !self.config["cidr"].is_null() {
            // Drop the selector, which is redundant with a pool and a `cidr`, as `build_create_request` does.
            attributes["pool_selector"] = Value::Null;
        }
        dry_run_succeeded(
            self.remote
                .dry_run_create(convert::build_create_request(
                    ResourceKind::Claim,
                    &attributes,
                ))
                .await,
        )
    }
}

/// Whether an attribute of a claim only says where to look for a block.
fn is_pool_selection_attribute(name: &str) -> bool {
    let mut attributes = ResourceKind::Claim.attributes().iter();
    name == "pool"
        || attributes.any(|one| one.name == name && one.role == AttributeRole::AllocationHint)
}

/// Whether ipamd accepted a dry run. An outage or a missing access role is an error instead of `false`, because it must
/// not lead to a replacement.
fn dry_run_succeeded<T>(result: Result<T, ProviderError>) -> Result<bool, ProviderError> {
    let Err(failure) = result else {
        return Ok(true);
    };
    match failure.code() {
        Some(
            Code::ClaimMismatch
            | Code::PoolNotFound
            | Code::NoPoolMatches
            | Code::ClassNotFound
            | Code::AddressTaken
            | Code::CidrOverlap
            | Code::PlanBlocked
            | Code::InvalidField
            | Code::PrefixLengthOutOfBounds
            | Code::VersionRefused,
        ) => Ok(false),
        _ => Err(failure),
    }
}
