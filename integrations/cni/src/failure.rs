//! CNI errors: their codes, their JSON format (CNI specification, section "Error"), and the conversion from ipamd's
//! errors.

use std::fmt;

use api::Problem;
use api::problem::Code as ProblemCode;
use serde::Serialize;

/// The hint for a full pool.
pub(crate) const POOL_FULL_HINT: &str = "Delete pods, or add addresses with `ipamctl pool resize`.";

/// The hint for a closed pool.
pub(crate) const POOL_CLOSED_HINT: &str = "Running pods keep their addresses. `ipamctl cluster recover --status` shows which hosts have recovered theirs.";

/// A CNI error code. The specification defines those below 100.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CniErrorCode {
    /// The configuration's CNI version is not supported.
    Version = 1,
    /// The configuration has an unsupported field.
    Field = 2,
    /// An environment variable is missing or invalid.
    Environment = 4,
    /// A file could not be read or written.
    File = 5,
    /// The input is not JSON.
    Decoding = 6,
    /// The configuration is invalid.
    Config = 7,
    /// The same call may succeed later.
    TryAgain = 11,
    /// ADD cannot be served now (STATUS).
    NotAvailable = 50,
    /// ipamd rejected the request, and a retry will not help.
    Refused = 100,
    /// CHECK found that a claim is missing or has changed.
    Mismatch = 101,
}

/// An error: a one-sentence message, and optional details such as a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CniError {
    pub(crate) code: CniErrorCode,
    pub(crate) message: String,
    pub(crate) details: String,
}

impl CniError {
    pub(crate) fn new(code: CniErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            details: String::new(),
        }
    }

    /// Sets the details.
    #[must_use]
    pub(crate) fn with_details(mut self, details: impl Into<String>) -> Self {
        self.details = details.into();
        self
    }

    /// Returns the error for an invalid network configuration.
    pub(crate) fn invalid_config(message: impl Into<String>) -> Self {
        Self::new(CniErrorCode::Config, message)
    }

    /// Returns the error for a file that could not be read or written.
    pub(crate) fn from_file_error(path: &std::path::Path, error: &std::io::Error) -> Self {
        Self::new(CniErrorCode::File, format!("{}: {error}", path.display()))
    }

    /// Converts an error response from ipamd.
    pub(crate) fn from_problem(problem: &Problem) -> Self {
        let facts = serde_json::to_string(&problem.facts).unwrap_or_default();
        let (code, details) = match problem.known_code() {
            Some(ProblemCode::PoolExhausted) => (CniErrorCode::TryAgain, POOL_FULL_HINT.to_owned()),
            Some(
                ProblemCode::PoolNotFound
                | ProblemCode::TenantNotFound
                | ProblemCode::NoPoolMatches
                | ProblemCode::InvalidField
                | ProblemCode::FamilyMismatch
                | ProblemCode::PrefixLengthOutOfBounds,
            ) => (CniErrorCode::Config, facts),
            Some(ProblemCode::Unauthenticated) => (
                CniErrorCode::TryAgain,
                "Check the token in ipam.tokenFile, and that `ipam-cni agent` is running to renew it.".to_owned(),
            ),
            Some(ProblemCode::Forbidden) => (
                CniErrorCode::Refused,
                "A token with the role node is limited to one host, and possibly to certain pools: see `ipamctl whoami`. \
                 ipam.nodeName must match the token's host. ipam.poolSelector needs a token that lists no pools. \
                 ipam.sticky needs the role user (Helm value secondaryNetworks.sticky)."
                    .to_owned(),
            ),
            Some(ProblemCode::PoolClosed) => (CniErrorCode::TryAgain, POOL_CLOSED_HINT.to_owned()),
            Some(ProblemCode::AddressTaken) => (CniErrorCode::TryAgain, facts),
            _ if problem.retryable => (CniErrorCode::TryAgain, facts),
            _ => (CniErrorCode::Refused, facts),
        };
        Self::new(code, problem.to_string()).with_details(details)
    }
}

impl From<client::Error> for CniError {
    fn from(error: client::Error) -> Self {
        const UNREACHABLE_HINT: &str =
            "Check the ipamd nodes with `ipamctl cluster status`. The call is safe to retry.";
        match &error {
            client::Error::Refused(problem) => Self::from_problem(problem),
            client::Error::Unreachable { source, .. } => {
                let cause = root_cause_message(source);
                let what_to_do = if cause.contains("certificate") {
                    "Set ipam.caFile to the CA certificate that signed the certificates of the ipamd nodes."
                } else {
                    UNREACHABLE_HINT
                };
                Self::new(CniErrorCode::TryAgain, format!("{error}: {cause}"))
                    .with_details(what_to_do)
            }
            client::Error::OutcomeUnknown { problem, .. } => {
                let detail = problem.as_ref().map(|problem| format!(": {problem}"));
                let message = format!(
                    "no ipamd node responded in time{}",
                    detail.unwrap_or_default()
                );
                Self::new(CniErrorCode::TryAgain, message).with_details(UNREACHABLE_HINT)
            }
            client::Error::Unexpected { .. } | client::Error::Unwritable(_) => {
                Self::new(CniErrorCode::TryAgain, error.to_string())
                    .with_details("Check that ipam.endpoints lists the URLs of ipamd nodes.")
            }
        }
    }
}

/// The root cause of an error, such as "connection refused".
fn root_cause_message(error: &(dyn std::error::Error + 'static)) -> String {
    let mut last = error;
    while let Some(source) = last.source() {
        last = source;
    }
    last.to_string()
}

impl fmt::Display for CniError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if self.details.is_empty() {
            Ok(())
        } else {
            write!(f, " ({})", self.details)
        }
    }
}

/// The JSON that a failed call prints.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CniErrorJson<'a> {
    cni_version: &'a str,
    code: u32,
    msg: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    details: &'a str,
}

impl<'a> CniErrorJson<'a> {
    pub(crate) fn new(cni_version: &'a str, failure: &'a CniError) -> Self {
        Self {
            cni_version,
            code: failure.code as u32,
            msg: &failure.message,
            details: &failure.details,
        }
    }
}
