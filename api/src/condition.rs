//! Conditions in the `status` of pools and claims, in the format of Kubernetes.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::scalar::Time;

/// One aspect of an object's state, in the format of a Kubernetes condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The aspect that the condition describes, such as `Allocated` or `Exhausted`. Later versions may add types.
    #[serde(rename = "type")]
    pub kind: Cow<'static, str>,
    /// Whether the condition applies: `True` or `False`.
    pub status: Cow<'static, str>,
    /// A machine-readable reason for the condition's status, such as `AllocationSucceeded`.
    pub reason: Cow<'static, str>,
    /// A human-readable explanation of the condition's status.
    pub message: String,
    /// When the condition's status last changed.
    pub last_transition_time: Time,
}

impl Condition {
    /// A condition with status `True`.
    pub(crate) fn new_true(
        kind: &'static str,
        reason: &'static str,
        message: String,
        since_ms: u64,
    ) -> Self {
        Self::new(kind, "True", reason, message, since_ms)
    }

    /// A condition with status `False`.
    pub(crate) fn new_false(
        kind: &'static str,
        reason: &'static str,
        message: String,
        since_ms: u64,
    ) -> Self {
        Self::new(kind, "False", reason, message, since_ms)
    }

    fn new(
        kind: &'static str,
        status: &'static str,
        reason: &'static str,
        message: String,
        since_ms: u64,
    ) -> Self {
        Self {
            kind: kind.into(),
            status: status.into(),
            reason: reason.into(),
            message,
            last_transition_time: Time(since_ms),
        }
    }
}
