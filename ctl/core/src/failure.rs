//! The error type of `ipamctl`, its messages and hints, and the exit codes.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | other error |
//! | 2 | usage error |
//! | 3 | forbidden |
//! | 4 | not found |
//! | 5 | conflict |
//! | 6 | invalid |
//! | 7 | exhausted |
//! | 8 | unavailable, or the outcome is unknown |
//! | 9 | aborted by the user |

use std::error::Error as _;
use std::io::{self, Write};

use api::Problem;
use api::plural::counted;
use api::problem::{Code, field_message};
use api::proxy::variable_with_proxy;
use thiserror::Error;

use crate::sanitize::printable;

/// Why a command failed.
#[derive(Debug, Error)]
pub enum CliError {
    /// The arguments are inconsistent.
    #[error("{0}")]
    Usage(String),
    /// The user declined a confirmation prompt.
    #[error("aborted")]
    Aborted,
    /// The cluster refused the request or could not be reached.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The client could not be set up.
    #[error(transparent)]
    Options(#[from] client::InvalidOptions),
    /// The outcome of a fenced write is unknown. A fenced write carries a generation or revision, so that repeating it
    /// cannot affect anything newer.
    #[error("{error}")]
    Fenced {
        /// The underlying error.
        error: client::Error,
        /// A hint for the user on how to repeat the write without affecting anything newer.
        again: String,
    },
    /// A local I/O error.
    #[error("{what}")]
    Local {
        /// The operation that failed.
        what: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The requested object was not found.
    #[error("{0}")]
    NotFound(String),
    /// A file has invalid content.
    #[error("{0}")]
    File(String),
    /// Some documents are invalid; each error was already printed.
    #[error(
        "errors in {failed} of {}: nothing was changed",
        counted(total, "document")
    )]
    Documents {
        /// The number of invalid documents.
        failed: usize,
        /// The number of all documents.
        total: usize,
    },
    /// Some of several operations failed; each error was already printed.
    #[error("{failed} of {total} failed")]
    Several {
        /// The number of failed operations.
        failed: usize,
        /// The number of all operations.
        total: usize,
        /// The exit code of the first failure.
        code: i32,
    },
    /// The cluster became unavailable; the results so far were already printed.
    #[error("the cluster is unavailable: {untried} of {total} were not tried")]
    Stopped {
        /// The number of operations that were not tried.
        untried: usize,
        /// The number of all operations.
        total: usize,
    },
    /// The command succeeded only in part; the current state was already printed.
    #[error("{0}")]
    Partial(String),
    /// Nodes have different states at one revision.
    #[error("the digests differ: the nodes do not have the same state")]
    DigestsDiffer,
}

impl CliError {
    /// Converts the error of a write that carries a fence (a generation or revision). If the outcome is unknown,
    /// `again` supplies the hint on how to repeat the same write.
    pub fn fenced(error: client::Error, again: impl FnOnce() -> String) -> Self {
        match error {
            client::Error::OutcomeUnknown { .. } => Self::Fenced {
                error,
                again: again(),
            },
            other => Self::Client(other),
        }
    }

    /// Returns the process's exit code for this error.
    pub fn exit_code(&self) -> i32 {
        match self {
            Self::Usage(_) | Self::Options(_) => 2,
            Self::Aborted => 9,
            Self::NotFound(_) => 4,
            Self::Partial(_) => 5,
            Self::Documents { .. } => 6,
            Self::Client(client::Error::Refused(problem)) => exit_code_for(problem.status),
            Self::Client(
                client::Error::Unreachable { .. } | client::Error::OutcomeUnknown { .. },
            )
            | Self::Fenced { .. }
            | Self::Stopped { .. } => 8,
            Self::Several { code, .. } => *code,
            Self::Client(client::Error::Unexpected { .. } | client::Error::Unwritable(_))
            | Self::Local { .. }
            | Self::File(_)
            | Self::DigestsDiffer => 1,
        }
    }

    /// Prints the error, its fields, its causes and a hint.
    pub fn print(&self, to: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Client(client::Error::Refused(problem)) => print_problem(problem, to)?,
            other => {
                writeln!(to, "error: {other}")?;
                let mut source = match other {
                    Self::Fenced { error, .. } => error.source(),
                    other => other.source(),
                };
                while let Some(cause) = source {
                    writeln!(to, "  because: {cause}")?;
                    source = cause.source();
                }
            }
        }
        match self.hint() {
            Some(hint) => writeln!(to, "hint: {hint}"),
            None => Ok(()),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Client(client::Error::Refused(problem)) => problem_hint(problem),
            Self::Client(error) if error.is_proxy_failure() => {
                Some("check the proxy, its credentials, and that it allows CONNECT to this port; it comes from --proxy, IPAMCTL_PROXY or the configuration file".to_owned())
            }
            Self::Client(client::Error::Unreachable { source, .. }) if !source.is_connect() => {
                Some("the endpoint accepted the connection but did not respond in time; try a longer --timeout".to_owned())
            }
            Self::Client(client::Error::Unreachable { source, .. }) => {
                Some(connection_hint(source))
            }
            Self::Client(client::Error::OutcomeUnknown { .. }) => {
                Some("check whether the change was applied; a claim can be repeated with the same name".to_owned())
            }
            Self::Fenced { again, .. } => Some(again.clone()),
            Self::Stopped { .. } => {
                Some("repeat the command when the cluster is available; completed changes are kept".to_owned())
            }
            Self::Client(client::Error::Unexpected { status: 407, .. }) => {
                Some("the proxy requires a valid user and password: http://USER:PASSWORD@HOST:PORT".to_owned())
            }
            Self::Client(client::Error::Unexpected { .. }) => {
                Some("check that this is the HTTP address of an ipamd node, of a version that this ipamctl supports".to_owned())
            }
            Self::Client(client::Error::Unwritable(_))
            | Self::Usage(_)
            | Self::Aborted
            | Self::Options(_)
            | Self::Local { .. }
            | Self::File(_)
            | Self::NotFound(_)
            | Self::Partial(_)
            | Self::Documents { .. }
            | Self::Several { .. } => None,
            Self::DigestsDiffer => {
                Some("'ipamctl cluster rebuild ID' rebuilds the state of the member that differs".to_owned())
            }
        }
    }
}

fn print_problem(problem: &Problem, to: &mut impl Write) -> io::Result<()> {
    let fields = problem.fields();
    if fields.is_empty() {
        let detail = printable(&problem.detail);
        return writeln!(to, "error: {detail} ({})", printable(&problem.code));
    }
    writeln!(to, "error: {} ({})", problem.title, problem.code)?;
    for field in fields {
        writeln!(
            to,
            "  {}; allowed: {}",
            printable(&field_message(&field.field, &field.problem)),
            printable(&field.allowed)
        )?;
    }
    Ok(())
}

/// Returns a hint for a failed connection. TLS errors are recognized by their text, because the HTTP library wraps them
/// in several layers.
fn connection_hint(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |cause| (*cause).source());
    let cause = causes.last().map_or_default(ToString::to_string);
    let hint = if cause.contains("not valid for name") {
        "use a host name or address that the node's certificate names"
    } else if cause.contains("UnknownIssuer") || cause.contains("BadSignature") {
        "--ca-file or IPAMCTL_CA_FILE must name the CA that signed the node's certificate"
    } else if cause.contains("invalid peer certificate") {
        "check the node's certificate, and the clock of this host"
    } else if cause.contains("InvalidContentType") {
        "this port does not speak TLS; check whether the endpoint should begin with http://"
    } else if let Some(variable) = variable_with_proxy() {
        return format!(
            "check that a node listens there; {variable} is set, but applies only with --proxy env or IPAMCTL_PROXY=env"
        );
    } else {
        "check that a node listens there, and that any --proxy is up; the address comes from --endpoint, IPAMCTL_ENDPOINTS or the configuration file"
    };
    hint.to_owned()
}

fn problem_hint(problem: &Problem) -> Option<String> {
    let fact = |name: &str| {
        problem
            .facts
            .get(name)
            .and_then(|value| value.as_str())
            .unwrap_or_default()
            .to_owned()
    };
    // Add `--tenant` to the suggested command if the problem names a tenant: the pool may be a shared pool of another
    // tenant.
    let pool = match (fact("pool"), fact("tenant")) {
        (pool, tenant) if tenant.is_empty() => pool,
        (pool, tenant) => format!("{pool} --tenant {tenant}"),
    };
    match problem.known_code()? {
        Code::TenantNotFound => Some("'ipamctl tenant list' lists the tenants".to_owned()),
        Code::PoolNotFound => {
            let list = match fact("tenant") {
                tenant if tenant.is_empty() => "pool list".to_owned(),
                tenant => format!("pool list --tenant {tenant}"),
            };
            Some(format!("'ipamctl {list}' lists the pools"))
        }
        Code::ClaimNotFound => Some("'ipamctl claim list' lists the claims".to_owned()),
        Code::PoolExhausted => Some(format!("'ipamctl pool free {pool}' shows what is left")),
        Code::PoolDraining => Some(format!(
            "'ipamctl pool show {pool}' shows when it was drained"
        )),
        Code::PoolInUse => Some(format!(
            "'ipamctl allocation list --pool {pool}' shows what it holds"
        )),
        Code::ClaimMismatch => Some(format!(
            "'ipamctl claim show {}' shows it; use another name for a new claim",
            fact("claim")
        )),
        Code::AddressTaken
            if let Some(held) = problem.held()
                && matches!(
                    held.reserved_as.as_deref(),
                    Some("NetworkAddress" | "BroadcastAddress" | "AnycastAddress")
                )
                && held.pool.tenant.is_none()
                && held.cidr.to_string() != fact("cidr") =>
        {
            Some(format!(
                "if pool {0} holds subnets and no hosts, 'ipamctl pool edit {0} --usable-only false' frees its first and last address",
                held.pool
            ))
        }
        Code::CidrOverlap => Some(format!(
            "in 'pool create', --space NAME chooses the space, and --parent {} creates a part of that pool",
            fact("pool")
        )),
        Code::VlanTaken | Code::VlansExhausted => Some(format!(
            "'ipamctl pool list --vlan-domain {}' shows the IDs in use",
            fact("vlanDomain")
        )),
        Code::AddressTaken => Some(format!(
            "'ipamctl lookup {}' shows who holds it",
            fact("cidr")
        )),
        Code::Unauthenticated => {
            Some("--token-file or IPAMCTL_TOKEN_FILE names the file with your token".to_owned())
        }
        Code::NoLeader | Code::Stale => {
            Some("'ipamctl cluster status' shows which nodes are missing".to_owned())
        }
        Code::OutcomeUnknown => Some("repeat the command with the same name".to_owned()),
        _ => None,
    }
}

/// Whether the next request would probably fail too, because the cluster or a proxy is unavailable.
///
/// An unknown outcome counts as an outage: a write ends that way if a node hangs, or if the timeout interrupts the
/// write's last attempt.
pub fn is_outage(error: &client::Error) -> bool {
    match error {
        client::Error::Unreachable { .. }
        | client::Error::OutcomeUnknown { .. }
        | client::Error::Unexpected { .. } => true,
        client::Error::Refused(problem) => exit_code_for(problem.status) == 8,
        client::Error::Unwritable(_) => false,
    }
}

/// The exit code of a problem's HTTP status.
pub fn exit_code_for(status: u16) -> i32 {
    match status {
        401 | 403 => 3,
        404 | 410 => 4,
        405 | 409 | 412 | 424 => 5,
        400 | 413 | 415 | 422 | 431 => 6,
        507 => 7,
        408 | 429 | 503 | 504 => 8,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use api::problem::CATALOGUE;
    use expect_test::expect;

    use super::*;

    #[test]
    fn every_problem_code_has_an_exit_code() {
        let lines: Vec<String> = CATALOGUE
            .iter()
            .map(|entry| format!("{} {}", exit_code_for(entry.status), entry.name))
            .collect();
        expect![[r#"
            6 invalid_json
            6 invalid_parameter
            3 unauthenticated
            3 forbidden
            3 not_the_holder
            3 quota_exceeded
            3 test_clock_off
            4 tenant_not_found
            4 pool_not_found
            4 no_pool_matches
            4 class_not_found
            4 no_default_class
            4 no_offering_pool
            4 claim_not_found
            4 allocation_not_found
            4 member_not_found
            4 token_not_found
            4 binding_not_found
            4 not_found
            5 method_not_allowed
            5 delete_the_claim
            8 request_timeout
            5 already_exists
            5 claim_mismatch
            5 cidr_overlap
            5 pool_in_use
            5 class_in_use
            5 vlan_taken
            5 vlans_exhausted
            5 range_held
            5 block_retained
            5 tenant_in_use
            5 address_taken
            5 pool_draining
            5 plan_blocked
            5 pool_is_alias
            5 too_many
            5 too_many_suspects
            5 member_exists
            5 membership_refused
            5 version_refused
            5 already_formed
            4 compacted
            5 revision_mismatch
            5 generation_stale
            5 epoch_stale
            6 too_large
            6 unsupported_media_type
            6 invalid_field
            6 prefix_length_out_of_bounds
            6 family_mismatch
            6 scope_roles_missing
            6 gateway_not_in_subnet
            6 not_private
            5 not_applied
            8 too_busy
            6 headers_too_large
            1 internal_error
            8 no_leader
            8 stale
            8 pool_closed
            8 backup_failed
            8 stopping
            8 outcome_unknown
            7 pool_exhausted
            7 memory_full"#]]
        .assert_eq(&lines.join("\n"));
    }

    fn render_problem(problem: Problem) -> String {
        let mut text = Vec::new();
        CliError::Client(client::Error::Refused(Box::new(problem)))
            .print(&mut text)
            .unwrap();
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn pool_hint_names_the_owning_tenant() {
        let table = [
            (
                Code::PoolExhausted,
                "'ipamctl pool free p --tenant net' shows",
            ),
            (
                Code::PoolDraining,
                "'ipamctl pool show p --tenant net' shows",
            ),
            (Code::PoolNotFound, "'ipamctl pool list --tenant net' lists"),
        ];
        for (code, expected) in table {
            let shared = Problem::new(code, "no")
                .with("pool", "p")
                .with("tenant", "net");
            let text = render_problem(shared);
            assert!(text.contains(expected), "{text}");
        }
    }

    #[test]
    fn problem_is_printed_once_with_fields_and_hint() {
        let full =
            Problem::new(Code::PoolExhausted, "The pool p has no free /24.").with("pool", "p");
        let fields = ["name", "cidrs[0]"].map(|field| ipam_types::answer::FieldProblem {
            field: field.to_owned(),
            problem: "is \"?\"".to_owned(),
            allowed: "something else".to_owned(),
        });
        let text = render_problem(full)
            + &render_problem(Problem::invalid_fields(&fields))
            + &render_problem(Problem::too_busy());
        expect![[r#"
            error: The pool p has no free /24. (pool_exhausted)
            hint: 'ipamctl pool free p' shows what is left
            error: A field is not valid (invalid_field)
              name is "?"; allowed: something else
              cidrs[0] is "?"; allowed: something else
            error: This node is overloaded, or your tenant or token has reached its limit. Try again later, or try another node. (too_busy)
        "#]]
        .assert_eq(&text);
    }
}
