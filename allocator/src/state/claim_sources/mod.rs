//! Routes a new claim by its source: an export, a class, or pools that the request names or selects.

mod import;

use crate::types::{ClaimSpec, Outcome, Rejection};

use super::claims::recover::claim_create_or_recover;
use super::classes::claim::claim_create_from_class;
use super::store::txn::Txn;
use import::claim_import;

pub(super) fn claim_create(txn: &mut Txn<'_>, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
    if let Some(status) = spec.exported.as_deref() {
        return txn.with_rollback_on_rejection(|txn| claim_import(txn, spec, *status));
    }
    match spec.class() {
        Some(choice) => claim_create_from_class(txn, spec, choice),
        None => claim_create_or_recover(txn, spec),
    }
}
