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
    /// The result of each operation, in the order of the request.
    pub results: Vec<BatchResult>,
}

/// The result of one operation: either `body` or `problem`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchResult {
    /// The HTTP status that the operation would have had as a single request.
    pub status: u16,
    /// The claim that the operation created or, for a release, the claim's last state. Absent if the operation was
    /// refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Box<Claim>>,
    /// Whether `body` omits the claim's labels, annotations, description, pool selector, routes, DNS, MTU and
    /// parameters, because the response would be too large for the nodes' memory. Read the claim to get these fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub abridged: bool,
    /// Why the operation was refused. Absent if it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Box<Problem>>,
}

impl BatchResult {
    /// Builds the result of a successful batch operation.
    pub(crate) fn success(status: u16, view: &ClaimView) -> Self {
        Self {
            status,
            body: Some(Box::new(Claim::from(view))),
            abridged: view.abridged,
            problem: None,
        }
    }

    /// Builds the result of a refused batch operation.
    pub fn refused(problem: Problem) -> Self {
        Self {
            status: problem.status,
            body: None,
            abridged: false,
            problem: Some(Box::new(problem)),
        }
    }
}
