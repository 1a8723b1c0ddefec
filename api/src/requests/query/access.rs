//! Query parameters of the token, binding and audit log lists.

use ipam_types::access::CredentialKind;
use ipam_types::history::ChangeFilter;
use ipam_types::name::Name;
use ipam_types::view::EventId;

use super::parameters::QueryParameters;
use super::{List, PageKey};
use crate::parse;
use crate::problem::Problem;

/// Parameters of `token_list` and `binding_list`.
pub type PassList = List<CredentialKind, Name>;
/// Parameters of `change_list`.
pub type ChangeList = List<ChangeFilter, EventId>;

impl PassList {
    /// Parses the query string.
    pub fn parse(query: Option<&str>, kind: CredentialKind) -> Result<Self, Problem> {
        let operation = match kind {
            CredentialKind::Token => "token_list",
            CredentialKind::Binding => "binding_list",
        };
        Self::new(
            operation,
            "",
            &QueryParameters::for_operation(operation, query)?,
            kind,
        )
    }
}

impl ChangeList {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("change_list", query)?;
        let filter = ChangeFilter {
            tenant: parameters.parse_value("tenant", parse::name)?,
            actor: parameters.text("who").map(Box::from),
            since_ms: parameters.parse_value("since", parse::time)?,
        };
        Self::new("change_list", "", &parameters, filter)
    }
}

impl PageKey for EventId {
    fn to_text(&self) -> String {
        format!("{} {}", self.revision, self.ordinal)
    }

    fn from_text(text: &str) -> Option<Self> {
        let (revision, ordinal) = text.split_once(' ')?;
        Some(Self {
            revision: revision.parse().ok()?,
            ordinal: ordinal.parse().ok()?,
        })
    }
}
