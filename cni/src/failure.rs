//! Why a call failed, as the specification writes it (section "Error").

use std::fmt;

use api::Problem;
use api::problem::Code as ProblemCode;
use serde::Serialize;

/// What helps where a pool is full.
pub(crate) const POOL_FULL: &str =
    "Pods that end give their addresses back; `ipamctl pool resize` gives the pool more.";

/// What helps if a pool is closed.
pub(crate) const POOL_CLOSED: &str = "Running pods keep their addresses. `ipamctl cluster recover --status` shows which hosts have recovered theirs.";

/// The kind of a failure. Numbers below 100 are the specification's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    /// The configuration is of a version that this plugin does not speak.
    Version = 1,
    /// The configuration has a field that means nothing here.
    Field = 2,
    /// A variable is missing or wrong.
    Environment = 4,
    /// A file could not be read or written.
    File = 5,
    /// The input is not JSON.
    Decoding = 6,
    /// The configuration is wrong.
    Config = 7,
    /// The same call may succeed later.
    TryAgain = 11,
    /// ADD cannot be served now (STATUS).
    NotAvailable = 50,
    /// ipamd refuses it, and would again.
    Refused = 100,
    /// What CHECK looks for is not there, or not as it was.
    Mismatch = 101,
}

/// A failure: one sentence of what happened, and what helps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) code: Code,
    pub(crate) message: String,
    pub(crate) details: String,
}

impl Failure {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            details: String::new(),
        }
    }

    /// With what helps.
    #[must_use]
    pub(crate) fn with(mut self, details: impl Into<String>) -> Self {
        self.details = details.into();
        self
    }

    /// The configuration is wrong.
    pub(crate) fn config(message: impl Into<String>) -> Self {
        Self::new(Code::Config, message)
    }

    /// A file could not be read or written.
    pub(crate) fn file(path: &std::path::Path, error: &std::io::Error) -> Self {
        Self::new(Code::File, format!("{}: {error}", path.display()))
    }

    /// What a node answered.
    pub(crate) fn problem(problem: &Problem) -> Self {
        let facts = serde_json::to_string(&problem.facts).unwrap_or_default();
        let (code, details) = match problem.known_code() {
            Some(ProblemCode::PoolExhausted) => (Code::TryAgain, POOL_FULL.to_owned()),
            Some(
                ProblemCode::PoolNotFound
                | ProblemCode::TenantNotFound
                | ProblemCode::NoPoolMatches
                | ProblemCode::InvalidField
                | ProblemCode::FamilyMismatch
                | ProblemCode::PrefixLengthOutOfBounds,
            ) => (Code::Config, facts),
            Some(ProblemCode::Unauthenticated) => (
                Code::TryAgain,
                "The token is the content of `tokenFile`; `ipam-cni agent` renews it.".to_owned(),
            ),
            Some(ProblemCode::Forbidden) => (
                Code::Refused,
                "A token with the role node is for one machine, and perhaps for some pools only: `ipamctl whoami` shows it. \
                 Has this machine the same name in ipam.nodeName?"
                    .to_owned(),
            ),
            Some(ProblemCode::PoolClosed) => (Code::TryAgain, POOL_CLOSED.to_owned()),
            Some(ProblemCode::AddressTaken) => (Code::TryAgain, facts),
            _ if problem.retryable => (Code::TryAgain, facts),
            _ => (Code::Refused, facts),
        };
        Self::new(code, problem.to_string()).with(details)
    }
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        const WHAT_TO_DO: &str = "Look at the nodes with `ipamctl cluster status`; the same call may be sent again at any time.";
        match &error {
            client::Error::Refused(problem) => Self::problem(problem),
            client::Error::Unreachable { source, .. } => {
                let cause = last_cause(source);
                let what_to_do = if cause.contains("certificate") {
                    "ipam.caFile names the certificate of the authority that signed those of ipamd's nodes."
                } else {
                    WHAT_TO_DO
                };
                Self::new(Code::TryAgain, format!("{error}: {cause}")).with(what_to_do)
            }
            client::Error::OutcomeUnknown { problem, .. } => {
                let detail = problem.as_ref().map(|problem| format!(": {problem}"));
                let message = format!("no node has answered in time{}", detail.unwrap_or_default());
                Self::new(Code::TryAgain, message).with(WHAT_TO_DO)
            }
            client::Error::Unexpected { .. } | client::Error::Unwritable(_) => {
                Self::new(Code::TryAgain, error.to_string())
                    .with("Is `endpoints` where ipamd listens?")
            }
        }
    }
}

/// What lies at the bottom says most: "connection refused", "certificate unknown".
fn last_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut last = error;
    while let Some(source) = last.source() {
        last = source;
    }
    last.to_string()
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if self.details.is_empty() {
            Ok(())
        } else {
            write!(f, " ({})", self.details)
        }
    }
}

/// The document of a failure.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Document<'a> {
    cni_version: &'a str,
    code: u32,
    msg: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    details: &'a str,
}

impl<'a> Document<'a> {
    pub(crate) fn new(cni_version: &'a str, failure: &'a Failure) -> Self {
        Self {
            cni_version,
            code: failure.code as u32,
            msg: &failure.message,
            details: &failure.details,
        }
    }
}
