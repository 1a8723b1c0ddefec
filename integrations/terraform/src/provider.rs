//! The provider's calls, in terms of values: what [`plugin`](crate::plugin) has decoded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::in_place::OtherResourceChanges;
use crate::notes::PlanToApplyNote;
use crate::plan::{self, ResourcePlan};
use crate::private::ResourcePrivateState;
use crate::remote::RemoteObject;
use crate::session::ProviderSession;
use crate::value::{is_fully_known, unknown_value};
use crate::{apply, existing, host, marker, refresh, replacement};

/// One instance of the provider. Terraform starts a new one for each plan and each apply.
#[derive(Default)]
pub(crate) struct Provider {
    session: Mutex<Option<Arc<ProviderSession>>>,
    run: Mutex<TerraformRunState>,
}

/// What the calls of one plan or apply have shown so far.
#[derive(Default)]
struct TerraformRunState {
    /// The identities of the objects in the state, by ID.
    identities: BTreeMap<(ResourceKind, String), Vec<Value>>,
    /// The resource that manages or deletes each ID.
    planned: BTreeMap<(ResourceKind, String), ResourceIdReservation>,
    /// The resources whose ID is not known yet, with their names if only the tenant is missing.
    without_id: BTreeSet<(ResourceKind, Option<String>)>,
    /// The IDs of the deleted objects that have a configured name.
    deleted: BTreeSet<(ResourceKind, String)>,
    other_changes: OtherResourceChanges,
}

#[derive(Clone)]
struct ResourceIdReservation {
    ticket: String,
    deletes: bool,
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

    /// Records a resource of the state. Terraform shows each to the provider before it plans it, even a tainted one.
    pub(crate) fn record_prior_state_identity(&self, kind: ResourceKind, state: &Value) {
        if let Some(id) = state["id"].as_str() {
            let mut run = lock_mutex(&self.run);
            run.identities
                .entry((kind, id.to_owned()))
                .or_default()
                .push(marker::identity_attributes(state));
        }
    }

    /// Refreshes a resource. After an error its state is unchanged.
    pub(crate) async fn refresh_resource(
        &self,
        kind: ResourceKind,
        state: &Value,
        outcome: &mut ProviderCallOutcome,
    ) -> Result<(), ProviderError> {
        outcome.state = state.clone();
        let session = self.session()?;
        (outcome.state, outcome.private) =
            refresh::refresh_state(&session, kind, state, &mut outcome.warnings).await?;
        // Only a plan refreshes, so such a note is from an earlier one.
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
        if config.is_null() {
            self.record_planned_deletion(kind, prior, held_id)?;
            return Ok(held_id.map_or(Ok(()), |id| {
                self.reserve_resource_id(kind, id, &ticket, true)
            })?);
        }
        if let Some(lost) = &private.lost
            && !prior.is_null()
            && (kind == ResourceKind::Pool
                || !config["name"].is_string()
                || config["name"] == prior["name"]
                || config["previous_name"] == prior["name"])
        {
            return Err(lost.clone().into());
        }
        let session = self.session()?;
        let has_id = [&config["name"], &config["tenant"], &session.tenant]
            .into_iter()
            .all(is_fully_known);
        if prior.is_null() && !(has_id && session.has_client()) {
            PlanToApplyNote::Replacing.remove_notes_of_other_processes();
        }
        if !has_id && !config["name"].is_null() {
            self.record_planned_unknown_id(kind, config["name"].as_str())?;
        }
        let others = lock_mutex(&self.run).other_changes.clone();
        let ResourcePlan { mut state, replace } = plan::plan_resource(
            &session,
            kind,
            prior,
            config,
            private,
            &others,
            &mut outcome.warnings,
        )
        .await?;
        let id = RemoteObject::from_attributes(&session, kind, &state)
            .map(|remote| remote.id())
            .ok();
        if let Some(old) = held_id.filter(|_| !replace.is_empty()) {
            outcome
                .warnings
                .extend(replacement::replacement_warning(kind, prior, &replace));
            if state["name"] != prior["name"] {
                self.record_planned_deletion(kind, prior, held_id)?;
            }
            self.reserve_resource_id(kind, old, &ticket, id.as_deref() != Some(old))?;
            if kind == ResourceKind::Pool {
                lock_mutex(&self.run)
                    .other_changes
                    .replaced
                    .insert(old.to_owned(), ticket.clone());
            }
        }
        if let Some(id) = &id {
            self.reserve_resource_id(kind, id, &ticket, false)?;
            let others = &mut lock_mutex(&self.run).other_changes;
            if kind != ResourceKind::Claim && state != *prior {
                others.changing.insert(id.clone());
            }
            if let Some(old) =
                held_id.filter(|old| kind == ResourceKind::Pool && old != id && replace.is_empty())
            {
                others.renames.insert(old.to_owned(), id.clone());
            }
        }
        if !replace.is_empty() {
            outcome.warnings.extend(
                replacement::dry_run_replacement(&session, kind, prior, config, &others.changing)
                    .await?,
            );
        }
        if let Some(id) = id.filter(|_| prior.is_null()) {
            let held = lock_mutex(&self.run)
                .identities
                .get(&(kind, id.clone()))
                .cloned()
                .unwrap_or_default();
            outcome.private.replaces = existing::check_create_against_existing(
                &session,
                kind,
                &state,
                &held,
                &mut outcome.warnings,
            )
            .await?;
            // An unknown ID makes Terraform plan the claims of a replaced pool as changed.
            let is_replaced = others.replaced.values().any(|other| *other == ticket);
            state["id"] = if is_replaced {
                unknown_value()
            } else {
                id.into()
            };
        }
        outcome.private.ticket = Some(ticket);
        (outcome.state, outcome.replace) = (state, replace);
        Ok(())
    }

    fn record_planned_deletion(
        &self,
        kind: ResourceKind,
        prior: &Value,
        id: Option<&str>,
    ) -> Result<(), Diagnostic> {
        let Some(id) = id.filter(|_| prior["name_prefix"].is_null()) else {
            return Ok(());
        };
        let mut run = lock_mutex(&self.run);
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
        deletes: bool,
    ) -> Result<(), Diagnostic> {
        let own = ResourceIdReservation {
            ticket: ticket.to_owned(),
            deletes,
        };
        let other = lock_mutex(&self.run)
            .planned
            .entry((kind, id.to_owned()))
            .or_insert(own)
            .clone();
        if other.ticket == ticket || (deletes && other.deletes) {
            return Ok(());
        }
        let noun = kind.noun();
        Err(if deletes || other.deletes {
            let detail = format!(
                "One resource would delete the {noun} {id}, and another one needs it, so its addresses could change. Use for_each \
                 rather than count, and use a moved block to rename a resource."
            );
            Diagnostic::new(format!("The {noun} moves to another resource"), detail)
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
        let session = self.session()?;
        if planned.is_null() {
            apply::destroy_resource(&session, kind, prior).await?;
            PlanToApplyNote::Replacing.take(kind, prior);
            outcome.state = Value::Null;
        } else if prior.is_null() {
            let named = apply::with_generated_identity(&session, planned)?;
            match apply::create_resource(
                &session,
                kind,
                &named,
                &private.replaces,
                &mut outcome.warnings,
            )
            .await
            {
                Ok(state) => outcome.state = state,
                Err(failure) => {
                    // No later apply would repeat a generated name. Terraform keeps this state as tainted, and cleans it up.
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
            let warning = host::same_mac_warning(&client, prior, &outcome.state).await;
            outcome.warnings.extend(warning);
        }
        if let Some(id) = outcome.state["id"].as_str() {
            let mut run = lock_mutex(&self.run);
            // The old object of a `create_before_destroy` is planned next.
            run.planned.remove(&(kind, id.to_owned()));
            if kind != ResourceKind::Claim {
                run.other_changes.changing.remove(id);
            }
        }
        Ok(())
    }
}

/// Refuses a deletion if a resource whose name or tenant is unknown may turn out to need that object.
fn refuse_ambiguous_deletion(
    kind: ResourceKind,
    deleted: &str,
    name: Option<&str>,
) -> Result<(), Diagnostic> {
    if name.is_some_and(|name| deleted.rsplit('/').next() != Some(name)) {
        return Ok(());
    }
    let noun = kind.noun();
    let detail = format!(
        "This plan deletes the {noun} {deleted}, and the name or tenant of another {noun} is known only after apply. If they are \
         the same, the addresses would change. First apply the resource that provides the value, with -target."
    );
    Err(Diagnostic::new("A name is not known yet", detail))
}

fn lock_mutex<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of the lock panics")
}
