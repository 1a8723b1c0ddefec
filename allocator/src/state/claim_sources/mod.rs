//! Routes a new claim by its source: an export, a class, or pools that the request names or selects.

mod import;

use crate::types::{ClaimSpec, Outcome, Rejection};

use super::State;
use super::store::RequestActor;

impl State {
    pub(crate) fn claim_create(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        if let Some(status) = spec.exported.as_deref() {
            return self
                .with_rollback_on_rejection(|state| state.claim_import(actor, spec, *status));
        }
        match spec.class() {
            Some(choice) => self.claim_create_from_class(actor, spec, choice),
            None => self.claim_create_or_recover(actor, spec),
        }
    }
}
