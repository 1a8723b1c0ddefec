//! Routes a new claim to the code that creates it.

mod import;

use crate::types::{ClaimSpec, ClassChoice, Outcome, Rejection};

use super::claims::create::claim_decide_and_execute;
use super::claims::expiry::claim_with_expiry_sweep;
use super::claims::node_block::claim_from_node_blocks;
use super::claims::recover::claim_recover;
use super::classes::claim::claim_create_from_class;
use super::store::txn::Txn;
use import::claim_import;

pub(super) fn claim_create(txn: &mut Txn<'_>, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
    route(txn, spec, spec.class())
}

/// `class` is the class whose pools have yet to be carved for the claim.
fn route(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    class: Option<&ClassChoice>,
) -> Result<Outcome, Rejection> {
    match (spec.exported.as_deref(), class, &spec.node_block) {
        (Some(status), ..) => {
            txn.with_rollback_on_rejection(|txn| claim_import(txn, spec, *status, route_carved))
        }
        (None, Some(choice), _) => claim_create_from_class(txn, spec, choice, route_carved),
        (None, None, _) if spec.recovery => claim_recover(txn, spec),
        (None, None, Some(node)) => claim_from_node_blocks(txn, spec, node),
        (None, None, None) => {
            claim_with_expiry_sweep(txn, spec, |txn| claim_decide_and_execute(txn, spec))
        }
    }
}

fn route_carved(txn: &mut Txn<'_>, spec: &ClaimSpec) -> Result<Outcome, Rejection> {
    route(txn, spec, None)
}
