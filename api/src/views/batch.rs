//! Response types for a batch: one result for each operation.

use ipam_types::view::ClaimView;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Claim;
use crate::problem::Problem;

/// The results of a batch: one for each operation, in request order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Batch {
    /// The results.
    pub results: Vec<BatchResult>,
}

/// The result of one operation: either `body` or `problem`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchResult {
    /// The HTTP status that the operation would have had as a single request.
    pub status: u16,
    /// The claim, or its last state if it was released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Box<Claim>>,
    /// The claim's labels, annotations, description, pool selector, routes, DNS, MTU and parameters are omitted, because
    /// the response would be too large for the nodes' memory. Read the claim to get them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub abridged: bool,
    /// Why it was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Box<Problem>>,
}

impl BatchResult {
    /// An operation that was done.
    pub(crate) fn success(status: u16, view: &ClaimView) -> Self {
        Self {
            status,
            body: Some(Box::new(Claim::from(view))),
            abridged: view.abridged,
            problem: None,
        }
    }

    /// An operation that was refused.
    pub fn refused(problem: Problem) -> Self {
        Self {
            status: problem.status,
            body: None,
            abridged: false,
            problem: Some(Box::new(problem)),
        }
    }
}
