//! Errors and warnings for the user, each at the attribute that it concerns.

use std::error::Error as _;

use api::Problem;
use api::problem::{Code, field_message};
use api::proxy::variable_with_proxy;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::schema::snake_case;

/// One error or warning.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Diagnostic {
    pub(crate) summary: String,
    pub(crate) detail: String,
    pub(crate) attribute: Option<String>,
}

/// Why a call from Terraform to the provider failed.
#[derive(Debug)]
pub(crate) enum ProviderError {
    /// The provider itself refused the call, with these errors.
    Provider(Vec<Diagnostic>),
    /// A request to ipamd failed.
    Request(Box<client::Error>),
}

impl Diagnostic {
    pub(crate) fn new(summary: impl Into<String>, detail: impl Into<String>) -> Self {
        Self {
            summary: summary.into(),
            detail: detail.into(),
            attribute: None,
        }
    }

    pub(crate) fn at_attribute(mut self, attribute: &str) -> Self {
        self.attribute = Some(attribute.to_owned());
        self
    }
}

impl From<Diagnostic> for ProviderError {
    fn from(diagnostic: Diagnostic) -> Self {
        Self::Provider(vec![diagnostic])
    }
}

impl From<client::Error> for ProviderError {
    fn from(error: client::Error) -> Self {
        Self::Request(Box::new(error))
    }
}

impl From<Problem> for ProviderError {
    fn from(problem: Problem) -> Self {
        client::Error::Refused(Box::new(problem)).into()
    }
}

impl ProviderError {
    /// The problem document with which ipamd refused the request. `None` for any other failure.
    pub(crate) fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Request(error) => error.problem(),
            Self::Provider(_) => None,
        }
    }

    /// The code of ipamd's refusal.
    pub(crate) fn code(&self) -> Option<Code> {
        self.problem()?.known_code()
    }

    /// Whether a write may have been applied.
    pub(crate) fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Request(error) if matches!(**error, client::Error::OutcomeUnknown { .. }))
    }

    /// Converts the failure to errors for the user. `config`, the configuration of the Terraform block, decides at
    /// which attribute an error is shown.
    pub(crate) fn into_diagnostics(self, config: &Value) -> Vec<Diagnostic> {
        match self {
            Self::Provider(diagnostics) => diagnostics,
            Self::Request(error) => {
                if let client::Error::Refused(problem) = &*error {
                    return problem_to_diagnostics(problem, config);
                }
                let cause = std::iter::successors(error.source(), |&cause| cause.source()).last();
                let cause = cause.map_or_default(|cause| format!(": {cause}"));
                let advice = match (&*error, variable_with_proxy()) {
                    (client::Error::Unreachable { .. }, Some(name))
                        if !error.is_proxy_failure() =>
                    {
                        format!(". {name} is set, but applies only with proxy = \"env\".")
                    }
                    _ => String::new(),
                };
                vec![Diagnostic::new(
                    "The request to ipamd failed",
                    format!("{error}{cause}{advice}"),
                )]
            }
        }
    }
}

fn problem_to_diagnostics(problem: &Problem, config: &Value) -> Vec<Diagnostic> {
    let at_field = |detail: String, field: &str| {
        let attribute = field.split(['.', '[']).next().unwrap_or_default();
        Diagnostic::new(&problem.title, detail).at_attribute(&snake_case(attribute))
    };
    let fields = problem.fields();
    if !fields.is_empty() {
        let each = fields.iter().map(|one| {
            let sentence = field_message(&snake_case(&one.field), &one.problem);
            at_field(format!("{sentence}; allowed: {}.", one.allowed), &one.field)
        });
        return each.collect();
    }
    if let Some(field) = problem.facts.get("field").and_then(Value::as_str) {
        return vec![at_field(problem.to_string(), field)];
    }
    let candidates: &[&str] = match problem.known_code() {
        Some(Code::TenantNotFound | Code::QuotaExceeded) => &["tenant"],
        Some(Code::ClaimNotFound | Code::AlreadyExists) => &["name"],
        Some(Code::AddressTaken | Code::CidrOverlap | Code::PoolInUse | Code::PlanBlocked) => {
            &["cidr", "cidrs", "prefix_length"]
        }
        Some(
            Code::PoolNotFound
            | Code::NoPoolMatches
            | Code::PoolExhausted
            | Code::PoolDraining
            | Code::PoolClosed,
        ) => &[
            "pool",
            "pool_selector",
            "node_block",
            "class",
            "parent",
            "name",
        ],
        Some(Code::ClassNotFound | Code::NoDefaultClass | Code::RangeHeld) => {
            &["class", "family", "name"]
        }
        Some(Code::NoOfferingPool | Code::ScopeRolesMissing) => &["scope", "class"],
        Some(Code::VlanTaken | Code::VlansExhausted) => &["vlan", "vlan_domain", "labels"],
        _ => &[],
    };
    let attribute = candidates.iter().find(|name| !config[**name].is_null());
    vec![Diagnostic {
        attribute: attribute.map(|name| (*name).to_owned()),
        ..Diagnostic::new(&problem.title, problem.to_string())
    }]
}
