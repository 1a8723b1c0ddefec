//! Implements Terraform's calls to the provider, on the JSON values that [`plugin`](crate::plugin) has decoded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::tenant_qualified_name;
use crate::destroyed_pools::DestroyedPools;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::existing::{self, refuse_ambiguous_deletion};
use crate::in_place::OtherResourceChanges;
use crate::notes::PlanToApplyNote;
use crate::plan::{self, ResourcePlan};
use crate::pool_destroy::{self, DestroyCause};
use crate::private::ResourcePrivateState;
use crate::remote::RemoteObject;
use crate::requested_blocks::RequestedBlocks;
use crate::session::ProviderSession;
use crate::value::{is_fully_known, unknown_value};
use crate::{apply, host, limited_role, marker, occupied, refresh, replacement, tenant_destroy};

/// One instance of the provider. Terraform starts a new one for each plan and each apply.
#[derive(Default)]
pub(crate) struct Provider {
    session: Mutex<Option<Arc<ProviderSession>>>,
    run: Mutex<TerraformRunState>,
}

/// What the calls of one plan or apply have shown so far.
#[derive(Default)]
struct TerraformRunState {
    /// The identity attributes (marker, generation, creation time and owner) of the objects in the Terraform state, by
    /// kind and ID.
    identities: BTreeMap<(ResourceKind, String), Vec<Value>>,
    /// The resource that manages or deletes each ID.
    planned: BTreeMap<(ResourceKind, String), ResourceIdReservation>,
    /// The kind of each resource whose ID is not known yet, with the resource's name if only the tenant is unknown.
    without_id: BTreeSet<(ResourceKind, Option<String>)>,
    /// The IDs of the objects that the plan deletes, except for claims with a generated name.
    deleted: BTreeSet<(ResourceKind, String)>,
    /// Maps each claim ID that a new resource has as its `previous_name` to that resource's ticket (its random ID in
    /// this plan).
    previous_ids: BTreeMap<String, String>,
    /// Maps the current and former IDs of each claim that the plan deletes to the ticket (random ID in this plan) of
    /// the deleting resource.
    deleted_claims: BTreeMap<String, String>,
    /// The prior state of each pool, by ID. It is stored here because Terraform plans a tainted pool as a create,
    /// without its state.
    pool_states: BTreeMap<String, Value>,
    destroyed_pools: DestroyedPools,
    requested_blocks: RequestedBlocks,
    other_changes: OtherResourceChanges,
}

#[derive(Clone)]
struct ResourceIdReservation {
    ticket: String,
    usage: IdUsage,
}

/// What a resource does with the object that has an ID.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IdUsage {
    Manages,
    Renames,
    Deletes,
    Applied,
}

/// What a call returns, whether or not it fails.
#[derive(Debug, Default)]
pub(crate) struct ProviderCallOutcome {
    pub(crate) state: Value,
    pub(crate) private: ResourcePrivateState,
    pub(crate) replace: Vec<&'static str>,
    pub(crate) warnings: Vec<Diagnostic>,
}

impl Provider {
    pub(crate) fn configure(&self, config: &Value) -> Result<(), ProviderError> {
        *lock_mutex(&self.session) = Some(Arc::new(ProviderSession::new(config)?));
        *lock_mutex(&self.run) = TerraformRunState::default();
        Ok(())
    }

    pub(crate) fn session(&self) -> Result<Arc<ProviderSession>, Diagnostic> {
        let session = lock_mutex(&self.session).clone();
        session.ok_or_else(|| {
            Diagnostic::new(
                "The provider is not configured",
                "Its configuration has failed.",
            )
        })
    }

    /// Records the identity of a resource in the prior state. Terraform shows each resource to the provider before
    /// planning it, even a tainted one.
    pub(crate) fn record_prior_state_identity(&self, kind: ResourceKind, state: &Value) {
        if let Some(id) = state["id"].as_str() {
            let mut run = lock_mutex(&self.run);
            run.identities
                .entry((kind, id.to_owned()))
                .or_default()
                .push(marker::identity_attributes(state));
            if kind == ResourceKind::Pool {
                run.pool_states.insert(id.to_owned(), state.clone());
            }
        }
    }

    /// Refreshes a resource. After an error its state is unchanged.
    pub(crate) async fn refresh_resource(
        &self,
        kind: ResourceKind,
        state: &Value,
        private: ResourcePrivateState,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        outcome.state = state.clone();
        let session = self.session()?;
        (outcome.state, outcome.private) =
            refresh::refresh_state(&session, kind, state, &mut outcome.warnings).await?;
        let names = &mut outcome.private.former_names;
        if kind == ResourceKind::Claim {
            names.extend(
                private
                    .former_names
                    .into_iter()
                    .chain([state["name"].clone()]),
            );
            names.retain(|name| *name != outcome.state["name"]);
        }
        self.record_prior_state_identity(kind, &outcome.state);
        // Remove any `Undecided` note. Only a plan refreshes, so the note must be left over from an earlier plan.
        PlanToApplyNote::Undecided.take(kind, &outcome.state);
        Ok(())
    }

    pub(crate) async fn plan(
        &self,
        kind: ResourceKind,
        prior: &Value,
        config: &Value,
        private: &ResourcePrivateState,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        let replacement = private.ticket.clone().filter(|_| prior.is_null());
        let ticket = replacement.unwrap_or_else(marker::random_suffix);
        let held_id = prior["id"].as_str().filter(|_| private.lost.is_none());
        if !prior.is_null() {
            outcome
                .private
                .former_names
                .clone_from(&private.former_names);
        } else if let Some(id) = &private.kept_id {
            PlanToApplyNote::Kept.take(kind, &json!({ "id": id }));
        }
        if config.is_null() {
            self.record_planned_deletion(kind, prior, private, &ticket)?;
            if let Some(id) = held_id {
                self.reserve_resource_id(kind, id, &ticket, IdUsage::Deletes)?;
                let checked =
                    self.check_destroy(kind, prior, &Value::Null, DestroyCause::Configuration);
                outcome.warnings.extend(checked.await?);
            }
            return Ok(());
        }
        if let Some(lost) = &private.lost
            && !prior.is_null()
            && (kind == ResourceKind::Pool
                || !config["name"].is_string()
                || [&config["name"], &config["previous_name"]]
                    .into_iter()
                    .any(|name| *name == prior["name"] || private.former_names.contains(name)))
        {
            return Err(lost.clone().into());
        }
        let session = self.session()?;
        let has_id = [&config["name"], &config["tenant"], &session.tenant]
            .into_iter()
            .all(is_fully_known);
        if prior.is_null() && !(has_id && session.has_client()) {
            PlanToApplyNote::Replacing.remove_notes_of_other_processes();
            PlanToApplyNote::Kept.remove_notes_of_other_processes();
        }
        if !has_id && !config["name"].is_null() {
            self.record_planned_unknown_id(kind, config["name"].as_str())?;
        }
        let others = lock_mutex(&self.run).other_changes.clone();
        let planned = plan::plan_resource(
            &session,
            kind,
            prior,
            config,
            private,
            &others,
            &mut outcome.warnings,
        )
        .await?;
        let id = self.record_plan(kind, prior, &planned, private, &ticket, outcome)?;
        let ResourcePlan { mut state, replace } = planned;
        let unchecked = limited_role::check_destination(&session, kind, prior, config).await?;
        outcome.warnings.extend(unchecked);
        if !replace.is_empty() {
            self.check_replacement(kind, prior, config, &state, &others, outcome)
                .await?;
        } else if let Some(id) = held_id {
            let pools = &mut lock_mutex(&self.run).destroyed_pools;
            outcome
                .warnings
                .extend(pools.record_staying_holder(kind, id, &state));
        }
        if let Some(id) = id.filter(|_| prior.is_null()) {
            self.check_create(&session, kind, &id, &state, outcome)
                .await?;
            let is_replaced = others.replaced.values().any(|other| *other == ticket);
            if kind == ResourceKind::Pool && !is_replaced {
                self.check_requested_replacement(&id, &state, private, outcome)
                    .await?;
            }
            // An unknown ID makes Terraform plan the claims of a replaced pool as changed. After `-replace` or a taint the ID
            // stays known, because `create_before_destroy` may keep the pool, and its claims must then keep their blocks.
            state["id"] = if is_replaced {
                unknown_value()
            } else {
                id.into()
            };
        }
        if prior.is_null() {
            lock_mutex(&self.run)
                .requested_blocks
                .record_create(kind, config, &state, &ticket)?;
            let checked =
                occupied::check_create(&session, kind, config, &state, private, &others.changing);
            outcome.warnings.extend(checked.await?);
        }
        outcome.private.ticket = Some(ticket);
        (outcome.state, outcome.replace) = (state, replace);
        Ok(())
    }

    /// Records a resource's plan, and checks it against the plans of the other resources, in whichever order they come.
    /// Returns the resource's ID, if that is known.
    fn record_plan(
        &self,
        kind: ResourceKind,
        prior: &Value,
        ResourcePlan { state, replace }: &ResourcePlan,
        private: &ResourcePrivateState,
        ticket: &str,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<Option<String>, Diagnostic> {
        let session = self.session()?;
        let held_id = prior["id"].as_str().filter(|_| private.lost.is_none());
        let id = RemoteObject::from_attributes(&session, kind, state)
            .map(|remote| remote.id())
            .ok();
        if let Some(old) = held_id.filter(|_| !replace.is_empty()) {
            outcome
                .warnings
                .extend(replacement::replacement_warning(kind, prior, replace));
            if state["name"] != prior["name"] {
                self.record_planned_deletion(kind, prior, private, ticket)?;
            }
            let usage = if id.as_deref() == Some(old) {
                IdUsage::Manages
            } else {
                IdUsage::Deletes
            };
            self.reserve_resource_id(kind, old, ticket, usage)?;
            if kind == ResourceKind::Pool {
                lock_mutex(&self.run)
                    .other_changes
                    .replaced
                    .insert(old.to_owned(), ticket.to_owned());
            }
        }
        if let Some(id) = &id {
            self.reserve_resource_id(kind, id, ticket, IdUsage::Manages)?;
            let others = &mut lock_mutex(&self.run).other_changes;
            if kind != ResourceKind::Claim && state != prior {
                others.changing.insert(id.clone());
            }
            if let Some(old) =
                held_id.filter(|old| kind == ResourceKind::Pool && old != id && replace.is_empty())
            {
                others.renames.insert(old.to_owned(), id.clone());
            }
        }
        if let Some(old) = held_id.filter(|_| replace.is_empty()) {
            let may_rename = id.as_deref() != Some(old);
            // Keep other resources of this plan from using the old ID. A renamed pool keeps its old name as an alias.
            // For a claim with `adopt_existing`, the `Kept` note is not enough, because a saved plan can be applied
            // without the note files.
            if may_rename && (kind != ResourceKind::Claim || session.adopt_existing) {
                self.reserve_resource_id(kind, old, ticket, IdUsage::Renames)?;
            }
            if may_rename || session.adopt_existing {
                PlanToApplyNote::Kept.write(kind, &json!({ "id": old }));
                outcome.private.kept_id = Some(old.to_owned());
            }
        }
        let previous = &state["previous_name"];
        if prior.is_null() && !previous.is_null() {
            if let Some(id) = state["tenant"]
                .as_str()
                .and_then(|tenant| tenant_qualified_name(tenant, previous))
            {
                let mut run = lock_mutex(&self.run);
                run.previous_ids.insert(id.clone(), ticket.to_owned());
                run.refuse_rename_between_resources(&id)?;
            } else {
                self.record_planned_unknown_id(kind, previous.as_str())?;
            }
        }
        Ok(id)
    }

    /// Checks the destroy and the create of a replacement that a change of the configuration causes.
    async fn check_replacement(
        &self,
        kind: ResourceKind,
        prior: &Value,
        config: &Value,
        planned: &Value,
        others: &OtherResourceChanges,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        let session = self.session()?;
        let unchecked =
            replacement::dry_run_replacement(&session, kind, prior, config, others).await?;
        outcome.warnings.extend(unchecked);
        replacement::require_block_in_successor(&session, kind, prior, config, others).await?;
        if let (ResourceKind::Pool, Some(id)) = (kind, prior["id"].as_str())
            && let Some(bounds) = replacement::successor_bounds(prior, config, others)
        {
            lock_mutex(&self.run)
                .other_changes
                .successor_bounds
                .insert(id.to_owned(), bounds);
        }
        let checked = self.check_destroy(kind, prior, planned, DestroyCause::Configuration);
        outcome.warnings.extend(checked.await?);
        Ok(())
    }

    /// Checks the create of a pool that the state has already, which is how `-replace` and a taint appear to a provider.
    async fn check_requested_replacement(
        &self,
        id: &str,
        planned: &Value,
        private: &ResourcePrivateState,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        let old_id = private.kept_id.as_deref().unwrap_or(id);
        let Some(prior) = lock_mutex(&self.run).pool_states.get(old_id).cloned() else {
            return Ok(());
        };
        let checked =
            self.check_destroy(ResourceKind::Pool, &prior, planned, DestroyCause::Request);
        let warnings = checked.await?;
        if private.ticket.is_some() {
            let pools = &mut lock_mutex(&self.run).destroyed_pools;
            pools.defer_warnings(id, warnings);
        } else {
            outcome.warnings.extend(warnings);
        }
        Ok(())
    }

    /// Checks the destroy of a pool or tenant, and returns warnings. `successor` is the planned state of its replacement, or null.
    async fn check_destroy(
        &self,
        kind: ResourceKind,
        prior: &Value,
        successor: &Value,
        cause: DestroyCause,
    ) -> Result<Vec<Diagnostic>, ProviderError> {
        let session = self.session()?;
        let is_in_state = |kind, id| lock_mutex(&self.run).identities.contains_key(&(kind, id));
        if kind == ResourceKind::Tenant {
            return tenant_destroy::check_tenant_destroy(&session, prior, is_in_state).await;
        }
        let (ResourceKind::Pool, Some(id)) = (kind, prior["id"].as_str()) else {
            return Ok(Vec::new());
        };
        let mut warnings =
            pool_destroy::check_pool_destroy(&session, prior, successor, cause, is_in_state)
                .await?;
        if cause == DestroyCause::Configuration {
            warnings.extend(lock_mutex(&self.run).destroyed_pools.record_destroy(id));
        }
        Ok(warnings)
    }

    /// Decides what a create may do with an existing object of its name.
    async fn check_create(
        &self,
        session: &ProviderSession,
        kind: ResourceKind,
        id: &str,
        state: &Value,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        let (kept, key) = (PlanToApplyNote::Kept, json!({ "id": id }));
        outcome.private.is_name_kept =
            kept.is_from_this_process(kind, &key) || kept.take(kind, &key);
        let held = lock_mutex(&self.run)
            .identities
            .get(&(kind, id.to_owned()))
            .cloned()
            .unwrap_or_default();
        if kind == ResourceKind::Pool {
            outcome.private.successor = pool_destroy::destroy_settings(state);
        }
        outcome.private.replaces = existing::check_create_against_existing(
            session,
            kind,
            state,
            &held,
            &mut outcome.warnings,
        )
        .await?;
        Ok(())
    }

    fn record_planned_deletion(
        &self,
        kind: ResourceKind,
        prior: &Value,
        private: &ResourcePrivateState,
        ticket: &str,
    ) -> Result<(), Diagnostic> {
        let Some(id) = prior["id"].as_str().filter(|_| private.lost.is_none()) else {
            return Ok(());
        };
        let mut run = lock_mutex(&self.run);
        if let (ResourceKind::Claim, Some(tenant)) = (kind, prior["tenant"].as_str()) {
            let names = private.former_names.iter().chain([&prior["name"]]);
            for id in names.filter_map(|name| tenant_qualified_name(tenant, name)) {
                run.deleted_claims.insert(id.clone(), ticket.to_owned());
                run.refuse_rename_between_resources(&id)?;
            }
        }
        if !prior["name_prefix"].is_null() {
            return Ok(());
        }
        run.deleted.insert((kind, id.to_owned()));
        let mut names = run.without_id.iter().filter(|(other, _)| *other == kind);
        names.try_for_each(|(_, name)| refuse_ambiguous_deletion(kind, id, name.as_deref()))
    }

    fn record_planned_unknown_id(
        &self,
        kind: ResourceKind,
        name: Option<&str>,
    ) -> Result<(), Diagnostic> {
        let mut run = lock_mutex(&self.run);
        run.without_id.insert((kind, name.map(str::to_owned)));
        let mut ids = run.deleted.iter().filter(|(other, _)| *other == kind);
        ids.try_for_each(|(_, id)| refuse_ambiguous_deletion(kind, id, name))
    }

    /// Refuses an ID that another resource of this plan manages or deletes.
    fn reserve_resource_id(
        &self,
        kind: ResourceKind,
        id: &str,
        ticket: &str,
        usage: IdUsage,
    ) -> Result<(), Diagnostic> {
        let own = ResourceIdReservation {
            ticket: ticket.to_owned(),
            usage,
        };
        let other = lock_mutex(&self.run)
            .planned
            .entry((kind, id.to_owned()))
            .or_insert(own)
            .clone();
        let usages = [usage, other.usage];
        // Allow the same resource, two deletions, and a deletion after an applied create. With `create_before_destroy`,
        // Terraform plans the old object's destroy after it has applied the new object.
        if other.ticket == ticket
            || matches!(
                usages,
                [IdUsage::Deletes, IdUsage::Deletes | IdUsage::Applied]
            )
        {
            return Ok(());
        }
        let noun = kind.noun();
        Err(if usages.contains(&IdUsage::Deletes) {
            let detail = format!(
                "One resource would delete the {noun} {id}, and another one needs it, so its addresses could change. Use for_each \
                 rather than count, and use a moved block to rename a resource."
            );
            Diagnostic::new(format!("The {noun} moves to another resource"), detail)
        } else if usages.contains(&IdUsage::Renames) {
            existing::kept_name_error(kind, id)
        } else {
            let detail = format!(
                "Another resource also manages the {noun} {id}, so both would get the same {noun}. Rename one of them."
            );
            Diagnostic::new("Duplicate name", detail).at_attribute("name")
        })
    }

    /// Applies a planned change. After an error the state is the prior one.
    pub(crate) async fn apply(
        &self,
        kind: ResourceKind,
        prior: &Value,
        planned: &Value,
        private: &ResourcePrivateState,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        outcome.state = prior.clone();
        outcome
            .private
            .former_names
            .clone_from(&private.former_names);
        let session = self.session()?;
        if planned.is_null() {
            let state = pool_destroy::with_successor_settings(prior, &private.successor);
            apply::destroy_resource(&session, kind, &state).await?;
            PlanToApplyNote::Replacing.take(kind, prior);
            outcome.state = Value::Null;
        } else if prior.is_null() {
            let named = apply::with_generated_identity(&session, planned)?;
            match apply::create_resource(&session, kind, &named, private, &mut outcome.warnings)
                .await
            {
                Ok(state) => outcome.state = state,
                Err(failure) => {
                    // If a claim with a generated name may have been created, return a state with that name, which no
                    // later apply would generate again. Terraform keeps the state as tainted, and cleans the claim up.
                    if failure.is_outcome_unknown() && named["name_prefix"].is_string() {
                        outcome.state = apply::fill_unknown_values(&named, &Value::Null);
                    }
                    return Err(failure);
                }
            }
        } else {
            outcome.state =
                apply::update_resource(&session, kind, prior, planned, &mut outcome.state).await?;
        }
        if let Ok(client) = session.client() {
            let warnings = host::repeated_label_warnings(&client, prior, &outcome.state).await;
            outcome.warnings.extend(warnings);
        }
        if let Some(id) = outcome.state["id"].as_str() {
            let mut run = lock_mutex(&self.run);
            if let Some(own) = run.planned.get_mut(&(kind, id.to_owned())) {
                own.usage = IdUsage::Applied;
            }
            run.previous_ids
                .retain(|_, ticket| private.ticket.as_ref() != Some(ticket));
            if kind != ResourceKind::Claim {
                run.other_changes.changing.remove(id);
            }
        }
        Ok(())
    }
}

impl TerraformRunState {
    /// Refuses to delete a claim that another resource expects to rename.
    fn refuse_rename_between_resources(&self, id: &str) -> Result<(), Diagnostic> {
        let tickets = self.previous_ids.get(id).zip(self.deleted_claims.get(id));
        if tickets.is_none_or(|(creating, deleting)| creating == deleting) {
            return Ok(());
        }
        let detail = format!(
            "One resource would delete the claim {id}, and a new one has it as its previous_name, so its addresses could change. \
             Add a moved block from the old resource or key to the new one. To give up the addresses, remove previous_name."
        );
        Err(Diagnostic::new(
            "The claim moves to another resource",
            detail,
        ))
    }
}

fn lock_mutex<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of the lock panics")
}
