//! Routes a new claim by its source: an export, a class, or pools that the request names or selects.

mod import;

use crate::types::{ClaimSpec, Outcome, Rejection};

use super::store::txn::Txn;

impl Txn<'_> {
    pub(crate) fn claim_create(&mut self, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
        if let Some(status) = spec.exported.as_deref() {
            return self.with_rollback_on_rejection(|txn| txn.claim_import(spec, *status));
        }
        match spec.class() {
            Some(choice) => self.claim_create_from_class(spec, choice),
            None => self.claim_create_or_recover(spec),
        }
    }
}
