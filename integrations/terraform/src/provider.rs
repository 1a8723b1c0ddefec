//! The provider's calls, in terms of values: what [`plugin`](crate::plugin) has decoded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::Value;

use crate::apply;
use crate::attributes::Kind;
use crate::diagnostic::{Diagnostic, Failure};
use crate::marker;
use crate::plan::{self, Plan};
use crate::refresh::{self, Refreshed};
use crate::remote::Remote;
use crate::session::Session;

/// The private data with which a refresh tells the plan that the object was taken over. The refresh itself cannot fail, because
/// it also runs for the old object of an unfinished `create_before_destroy`.
const TAKEN_OVER: &[u8] = b"taken over";
/// The start of the private data that a plan returns.
const TICKET: &str = "planned ";

/// One instance of the provider. Terraform starts a new one for each plan and each apply.
#[derive(Default)]
pub(crate) struct Provider {
    session: Mutex<Option<Arc<Session>>>,
    /// The IDs planned so far, each with the ticket of its resource.
    planned: Mutex<BTreeMap<(Kind, String), Vec<u8>>>,
    /// The new ID of each pool that is renamed, by its old ID. Terraform plans a pool before the resources that refer to it.
    renames: Mutex<BTreeMap<String, String>>,
    /// The IDs of the tenants and pools that are created or changed.
    changing: Mutex<BTreeSet<String>>,
}

/// What a call returns, whether or not it fails.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) state: Value,
    /// Terraform stores it and passes it to the next call for the resource.
    pub(crate) private: Vec<u8>,
    pub(crate) replace: Vec<&'static str>,
    pub(crate) warnings: Vec<Diagnostic>,
}

impl Provider {
    pub(crate) fn configure(&self, config: &Value) -> Result<(), Failure> {
        *lock(&self.session) = Some(Arc::new(Session::new(config)?));
        lock(&self.planned).clear();
        lock(&self.renames).clear();
        lock(&self.changing).clear();
        Ok(())
    }

    pub(crate) fn session(&self) -> Result<Arc<Session>, Diagnostic> {
        let session = lock(&self.session).clone();
        session.ok_or_else(|| {
            Diagnostic::new(
                "The provider is not configured",
                "Its configuration has failed.",
            )
        })
    }

    /// Refreshes a resource. After an error its state is unchanged.
    pub(crate) async fn read(
        &self,
        kind: Kind,
        state: &Value,
        outcome: &mut Outcome,
    ) -> Result<(), Failure> {
        outcome.state = state.clone();
        let session = self.session()?;
        match refresh::refresh(&session, kind, state, &mut outcome.warnings).await? {
            Refreshed::Found(current) => outcome.state = current,
            Refreshed::Gone => outcome.state = Value::Null,
            Refreshed::TakenOver => outcome.private = TAKEN_OVER.to_vec(),
        }
        Ok(())
    }

    pub(crate) async fn plan(
        &self,
        kind: Kind,
        prior: &Value,
        config: &Value,
        private: &[u8],
        outcome: &mut Outcome,
    ) -> Result<(), Failure> {
        if config.is_null() {
            return Ok(());
        }
        if private == TAKEN_OVER && !prior.is_null() {
            return Err(taken_over(kind, prior).into());
        }
        let session = self.session()?;
        let renames = lock(&self.renames).clone();
        let Plan { state, replace } = plan::plan(&session, kind, prior, config, &renames).await?;
        if let (Some(old), Some(new)) = (prior["id"].as_str(), state["id"].as_str())
            && old != new
            && replace.is_empty()
        {
            lock(&self.renames).insert(old.to_owned(), new.to_owned());
        }
        // Terraform plans a replacement twice, and passes the first plan's private data to the second.
        let is_replacement = prior.is_null() && private.starts_with(TICKET.as_bytes());
        outcome.private = if is_replacement {
            private.to_vec()
        } else {
            format!("{TICKET}{}", marker::random_suffix()).into_bytes()
        };
        if let Ok(remote) = Remote::of(&session, kind, &state) {
            self.reserve(kind, &remote.id(), &outcome.private)?;
            if kind != Kind::Claim && state != *prior {
                lock(&self.changing).insert(remote.id());
            }
        }
        if !replace.is_empty() {
            let changing = lock(&self.changing).clone();
            outcome
                .warnings
                .extend(plan::replacement_check(&session, kind, config, &changing).await?);
        }
        if prior.is_null() && !is_replacement {
            outcome
                .warnings
                .extend(plan::takeover_warning(&session, kind, &state).await?);
        }
        (outcome.state, outcome.replace) = (state, replace);
        Ok(())
    }

    /// Refuses an ID that another resource of this plan has.
    fn reserve(&self, kind: Kind, id: &str, ticket: &[u8]) -> Result<(), Diagnostic> {
        let mut planned = lock(&self.planned);
        if planned
            .entry((kind, id.to_owned()))
            .or_insert_with(|| ticket.to_vec())
            == ticket
        {
            return Ok(());
        }
        let noun = kind.noun();
        let detail = format!(
            "Another resource also manages the {noun} {id}, so both would get the same {noun}. Rename one of them."
        );
        Err(Diagnostic::new("Duplicate name", detail).at("name"))
    }

    /// Applies a planned change. After an error the state is the prior one.
    pub(crate) async fn apply(
        &self,
        kind: Kind,
        prior: &Value,
        planned: &Value,
        outcome: &mut Outcome,
    ) -> Result<(), Failure> {
        outcome.state = prior.clone();
        let session = self.session()?;
        if planned.is_null() {
            apply::destroy(&session, kind, prior).await?;
            outcome.state = Value::Null;
        } else if prior.is_null() {
            let named = apply::named(&session, planned)?;
            match apply::create(&session, kind, &named, &mut outcome.warnings).await {
                Ok(state) => outcome.state = state,
                Err(failure) => {
                    // No later apply would repeat a generated name. Terraform keeps this state as tainted, and cleans it up.
                    if failure.is_outcome_unknown() && named["name_prefix"].is_string() {
                        outcome.state = apply::completed(&named, &Value::Null);
                    }
                    return Err(failure);
                }
            }
        } else {
            outcome.state =
                apply::update(&session, kind, prior, planned, &mut outcome.state).await?;
        }
        Ok(())
    }
}

fn taken_over(kind: Kind, prior: &Value) -> Diagnostic {
    let detail = format!(
        "Another resource with the workspace {:?} has taken over the {} {}, so two resources may be using the same addresses. Find \
         the other resource, which may be in another state, and remove one of the two with `state rm`. If an interrupted replacement \
         of this resource is the cause, remove it with `state rm` and apply again: it keeps its addresses.",
        marker::workspace_of(prior).unwrap_or_default(),
        kind.noun(),
        prior["id"].as_str().unwrap_or_default(),
    );
    Diagnostic::new("The object belongs to another resource", detail).at("name")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of the lock panics")
}
