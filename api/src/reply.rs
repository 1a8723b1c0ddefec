//! Converts the state machine's result of a write to the HTTP response: status, revision and body.

use ipam_types::access::{CredentialKind, CredentialView};
use ipam_types::answer::{Answer, Outcome, Rejection};
use serde::{Serialize, Serializer};

use crate::problem::{Problem, Viewer};
use crate::views::{
    Allocation, BatchResult, Binding, Claim, Class, ClockAdvanced, HostReport, OwnerReleased,
    PlanChange, Pool, PoolCascaded, Reconciled, Recovery, Settings, Tenant, Token,
};

/// The response to a successful write.
#[derive(Debug, Clone, PartialEq)]
pub struct Reply<'a> {
    /// 201 if an object was created, otherwise 200.
    pub status: u16,
    /// The revision after the write, for the `Ipam-Revision` header.
    pub revision: u64,
    /// The response body.
    pub body: Body<'a>,
}

/// The response body of a write.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Body<'a> {
    /// A tenant.
    Tenant(Box<Tenant>),
    /// A pool.
    Pool(Box<Pool>),
    /// The result of a cascading pool deletion.
    Cascade(PoolCascaded),
    /// A claim.
    Claim(Box<Claim>),
    /// A class.
    Class(Box<Class>),
    /// An allocation.
    Allocation(Box<Allocation>),
    /// The result of advancing the log clock in a test.
    Clock(ClockAdvanced),
    /// The result of releasing an owner's blocks.
    OwnerReleased(OwnerReleased),
    /// The result of a reconcile.
    Reconciled(Reconciled),
    /// The cluster's settings.
    Settings(Settings),
    /// The results of a batch: a [`Batch`](crate::views::Batch).
    Batch {
        /// The result of each operation of the batch, in the request's order.
        results: Vec<OperationReply<'a>>,
    },
    /// A token, without its secret.
    Token(Box<Token>),
    /// A binding.
    Binding(Box<Binding>),
    /// A host's report after a restore.
    HostReport(HostReport),
    /// The recovery state.
    Recovery(Recovery),
    /// The result of a change of the address plan.
    Plan(Box<PlanChange>),
    /// An empty object.
    Done {},
}

/// The result of one batch operation, serialized as a [`BatchResult`]. Each claim is converted to its view only while
/// it is serialized, because converting a thousand claims at once would take a megabyte.
#[derive(Debug, Clone, PartialEq)]
pub enum OperationReply<'a> {
    /// The operation succeeded with this outcome.
    Done(&'a Outcome),
    /// The operation was refused. The result holds its problem.
    Refused(BatchResult),
}

/// The path of the created object, for the `Location` header.
pub fn location(outcome: &Outcome) -> Option<String> {
    match outcome {
        Outcome::TenantCreated(view) => Some(format!("/v1/tenants/{}", view.spec.name)),
        Outcome::PoolCreated(view) => {
            let spec = &view.spec;
            Some(format!("/v1/tenants/{}/pools/{}", spec.tenant, spec.name))
        }
        Outcome::ClaimCreated(view) => {
            let spec = &view.spec;
            Some(format!("/v1/tenants/{}/claims/{}", spec.tenant, spec.name))
        }
        Outcome::ClassCreated(view) => {
            let spec = &view.spec;
            Some(format!("/v1/tenants/{}/classes/{}", spec.tenant, spec.name))
        }
        _ => None,
    }
}

impl<'a> Reply<'a> {
    /// Builds the response, showing only what `viewer` may see.
    ///
    /// # Errors
    /// The problem document, if the command was rejected.
    pub fn of(answer: &'a Answer, viewer: Viewer<'a>) -> Result<Self, Problem> {
        match &answer.result {
            Ok(outcome) => {
                let (status, body) = outcome_status_and_body(outcome, answer.revision, viewer);
                Ok(Self {
                    status,
                    revision: answer.revision,
                    body,
                })
            }
            Err(rejection) => Err(Problem::from_rejection(rejection, answer.revision, viewer)),
        }
    }
}

fn outcome_status_and_body<'a>(
    outcome: &'a Outcome,
    revision: u64,
    viewer: Viewer<'a>,
) -> (u16, Body<'a>) {
    match outcome {
        Outcome::Done | Outcome::Expired(_) => (200, Body::Done {}),
        Outcome::AllocationReclaimed(view) => {
            let allocation = Allocation::of(view, viewer);
            (200, Body::Allocation(Box::new(allocation)))
        }
        Outcome::Reconciled(reconciled) => {
            let own = match viewer {
                Viewer::Tenant(own) => Some(own),
                Viewer::Admin => None,
            };
            let reconciled = Reconciled::of(reconciled, own, revision);
            (200, Body::Reconciled(reconciled))
        }
        Outcome::PoolCascaded(cascaded) => {
            let cascaded = PoolCascaded::of(cascaded, revision);
            (200, Body::Cascade(cascaded))
        }
        Outcome::OwnerReleased(released) => {
            let released = OwnerReleased::of(released, revision);
            (200, Body::OwnerReleased(released))
        }
        Outcome::HostReported(node, report) => {
            (200, Body::HostReport(HostReport::of(node, report)))
        }
        Outcome::RecoveryEnded(view) => (200, Body::Recovery(Recovery::from(view))),
        Outcome::PlanChanged(changed) => (200, Body::Plan(Box::new(PlanChange::from(&**changed)))),
        Outcome::SettingsEdited(settings) => (200, Body::Settings(Settings::from(settings))),
        Outcome::ClockAdvanced { advanced_ms } => {
            let clock = ClockAdvanced {
                clock_advanced_ms: *advanced_ms,
                revision,
            };
            (200, Body::Clock(clock))
        }
        Outcome::TenantCreated(view) => (201, Body::Tenant(Box::new(Tenant::from(&**view)))),
        Outcome::TenantRepeated(view)
        | Outcome::TenantEdited(view)
        | Outcome::TenantDeleted(view) => (200, Body::Tenant(Box::new(Tenant::from(&**view)))),
        Outcome::PoolCreated(view) => (201, Body::Pool(Box::new(Pool::from(&**view)))),
        Outcome::PoolRepeated(view)
        | Outcome::PoolEdited(view)
        | Outcome::PoolDeleted(view)
        | Outcome::SliceWritten(view, _) => (200, Body::Pool(Box::new(Pool::from(&**view)))),
        Outcome::ClaimCreated(view) => (201, Body::Claim(Box::new(Claim::from(&**view)))),
        Outcome::ClaimRepeated(view)
        | Outcome::ClaimEdited(view)
        | Outcome::ClaimReleased(view)
        | Outcome::ClaimConfirmed(view)
        | Outcome::ClaimRenewed(view)
        | Outcome::ClaimAlreadyReleased(view) => (200, Body::Claim(Box::new(Claim::from(&**view)))),
        Outcome::ClassCreated(view) => (201, Body::Class(Box::new(Class::from(&**view)))),
        Outcome::ClassRepeated(view) | Outcome::ClassEdited(view) | Outcome::ClassDeleted(view) => {
            (200, Body::Class(Box::new(Class::from(&**view))))
        }
        Outcome::CredentialCreated(view) => (201, credential_body(view)),
        Outcome::CredentialRepeated(view) | Outcome::CredentialDeleted(view) => {
            (200, credential_body(view))
        }
        Outcome::Batch(results) => {
            let results = results
                .iter()
                .map(|result| operation_reply(result, revision, viewer))
                .collect();
            (200, Body::Batch { results })
        }
    }
}

fn credential_body(view: &CredentialView) -> Body<'static> {
    match view.spec.bearer.kind() {
        CredentialKind::Token => Body::Token(Box::new(Token::of(view, None))),
        CredentialKind::Binding => Body::Binding(Box::new(Binding::from(view))),
    }
}

fn operation_reply<'a>(
    result: &'a Result<Outcome, Rejection>,
    revision: u64,
    viewer: Viewer<'_>,
) -> OperationReply<'a> {
    match result {
        Ok(outcome) => OperationReply::Done(outcome),
        Err(rejection) => {
            BatchResult::refused(Problem::from_rejection(rejection, revision, viewer)).into()
        }
    }
}

impl From<BatchResult> for OperationReply<'_> {
    fn from(refused: BatchResult) -> Self {
        Self::Refused(refused)
    }
}

impl Serialize for OperationReply<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Done(Outcome::ClaimCreated(view)) => {
                BatchResult::success(201, view).serialize(serializer)
            }
            Self::Done(
                Outcome::ClaimRepeated(view)
                | Outcome::ClaimReleased(view)
                | Outcome::ClaimAlreadyReleased(view),
            ) => BatchResult::success(200, view).serialize(serializer),
            Self::Done(_) => unreachable!("the operations of a batch are claims and releases"),
            Self::Refused(result) => result.serialize(serializer),
        }
    }
}
