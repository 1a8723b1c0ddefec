//! Error responses: every failure is an RFC 9457 problem document (`application/problem+json`).
//!
//! 1. Every problem has a code from the catalogue, which determines its status, its title and the default of `retryable`.
//! 2. `type` is `urn:ipamd:problem:<code>`, which is stable and needs no host.
//! 3. `detail` reveals nothing internal: no file path, peer address or underlying error.

mod code;
mod pool_in_use;
mod pool_limit;
mod rejection;

use std::fmt;

use ipam_types::access::Role;
use ipam_types::answer::FieldProblem;
use ipam_types::name::Name;
use ipam_types::view::ComingFree;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use crate::scalar::Time;

pub use code::{CATALOGUE, Code, CodeEntry};

/// The media type of a problem.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// Maximum number of pools named in a `detail`.
const POOLS_IN_DETAIL_MAX: usize = 8;

/// The caller, which determines how much of other tenants' objects is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Viewer<'a> {
    /// A caller who may see all tenants.
    Admin,
    /// A caller who may see this tenant.
    Tenant(&'a Name),
}

impl Viewer<'_> {
    /// The viewer may see names and labels of that tenant's objects.
    pub fn sees(self, tenant: &Name) -> bool {
        match self {
            Self::Admin => true,
            Self::Tenant(own) => own == tenant,
        }
    }
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// `urn:ipamd:problem:<code>`.
    #[serde(rename = "type")]
    #[schema(example = "urn:ipamd:problem:pool_exhausted")]
    pub type_uri: Box<str>,
    /// The kind of problem in a few words, the same for every occurrence.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// A human-readable explanation of this occurrence.
    pub detail: String,
    /// The machine-readable error code.
    pub code: String,
    /// The same request may succeed later.
    pub retryable: bool,
    /// The revision of the state against which the request was evaluated. Absent only if the node has no state yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Additional fields specific to the error code.
    #[serde(flatten)]
    #[schema(value_type = std::collections::BTreeMap<String, Value>)]
    pub facts: Box<Map<String, Value>>,
}

impl Problem {
    /// A problem of that code.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        let entry = code.entry();
        Self {
            type_uri: format!("urn:ipamd:problem:{}", entry.name).into(),
            title: entry.title.to_owned(),
            status: entry.status,
            detail: detail.into(),
            code: entry.name.to_owned(),
            retryable: entry.retryable,
            revision: None,
            facts: Box::default(),
        }
    }

    /// Adds a code-specific field, unless its value is `null`.
    #[must_use]
    pub fn with(mut self, fact: &str, value: impl Into<Value>) -> Self {
        let value = value.into();
        if !value.is_null() {
            self.facts.insert(fact.to_owned(), value);
        }
        self
    }

    /// Sets the revision at which the request was evaluated.
    #[must_use]
    pub fn at_revision(mut self, revision: u64) -> Self {
        self.revision = Some(revision);
        self
    }

    /// The code, if this build's catalogue has it.
    pub fn known_code(&self) -> Option<Code> {
        Code::of_name(&self.code)
    }

    /// The value for `Retry-After`; `None` if the same request would fail again.
    pub fn retry_after_seconds(&self) -> Option<u32> {
        matches!(self.status, 429 | 503).then_some(1)
    }

    /// The fields that are wrong, for `invalid_field`.
    pub fn fields(&self) -> Vec<FieldProblem> {
        self.facts
            .get("fields")
            .and_then(|fields| serde_json::from_value(fields.clone()).ok())
            .unwrap_or_default()
    }

    /// The body is not valid JSON. `reason` includes line and column if they are known.
    pub fn invalid_json(reason: impl fmt::Display) -> Self {
        Self::new(
            Code::InvalidJson,
            format!("The body is not valid JSON: {reason}."),
        )
    }

    /// An invalid query parameter, header or path segment, with the allowed values.
    pub fn invalid_parameter(
        parameter: &str,
        problem: impl fmt::Display,
        allowed: impl fmt::Display,
    ) -> Self {
        Self::new(
            Code::InvalidParameter,
            format!("The parameter {parameter} {problem}; allowed: {allowed}."),
        )
        .with("parameter", parameter)
        .with("allowed", allowed.to_string())
    }

    /// One or more invalid fields.
    pub fn invalid_fields(fields: &[FieldProblem]) -> Self {
        Self::invalid_fields_with_total(fields, fields.len())
    }

    /// Lists the first invalid fields and counts the rest.
    pub(crate) fn invalid_fields_with_total(fields: &[FieldProblem], total: usize) -> Self {
        let sentences: Vec<String> = fields.iter().take(3).map(format_field_problem).collect();
        let more = match total.saturating_sub(sentences.len()) {
            0 => String::new(),
            more => format!(" And {more} more."),
        };
        let problem = Self::new(Code::InvalidField, format!("{}{more}", sentences.join(" ")))
            .with("fields", json!(fields));
        if total > fields.len() {
            return problem.with("fieldsTotal", total);
        }
        problem
    }

    /// The caller is not authenticated; the argument becomes the `detail`.
    pub fn unauthenticated(reason: impl Into<String>) -> Self {
        Self::new(Code::Unauthenticated, reason)
    }

    /// The caller lacks a role, in a tenant or in all.
    pub fn forbidden(role: Role, tenant: Option<&Name>) -> Self {
        let scope = tenant.map_or_else(
            || "all tenants".to_owned(),
            |tenant| format!("tenant {tenant}"),
        );
        let hint = match role {
            Role::User => {
                " A token with the role node may do this only for its own host and its allowed pools."
            }
            _ => "",
        };
        Self::new(
            Code::Forbidden,
            format!("This requires the role {role} in {scope}.{hint}"),
        )
        .with("role", role.as_str())
        .with("tenant", tenant.map(Name::as_str))
    }

    /// The path does not exist.
    pub fn not_found(path: &str) -> Self {
        Self::new(Code::NotFound, format!("There is nothing at {path}.")).with("path", path)
    }

    /// The path does not support the method; `allowed` lists those that it supports.
    pub fn method_not_allowed(method: &str, allowed: &[&str]) -> Self {
        Self::new(
            Code::MethodNotAllowed,
            format!("The method {method} is not allowed for this path."),
        )
        .with("allowed", allowed)
    }

    /// The block is not allocated, or the caller may not see the allocation.
    pub fn allocation_not_found(block: impl fmt::Display, space: &Name) -> Self {
        Self::new(
            Code::AllocationNotFound,
            format!("Nothing is allocated at {block} in space {space}."),
        )
        .with("cidr", block.to_string())
        .with("space", space.as_str())
    }

    /// The revision is older than the retained history.
    pub fn compacted(asked: u64, oldest_revision: u64) -> Self {
        let moment = format_args!("revision {asked}");
        Self::past_compacted(moment, oldest_revision).with("asked", asked)
    }

    /// Like [`Problem::compacted`], for a revision or time given as text.
    pub fn past_compacted(moment: impl fmt::Display, oldest_revision: u64) -> Self {
        let detail = format!(
            "The state at {moment} is no longer kept; the oldest revision is {oldest_revision}."
        );
        Self::new(Code::Compacted, detail).with("oldestRevision", oldest_revision)
    }

    /// The body, or the command made of it, is larger than the limit.
    pub fn too_large(limit_bytes: u64) -> Self {
        Self::new(
            Code::TooLarge,
            format!("The body is larger than {limit_bytes} bytes."),
        )
        .with("limitBytes", limit_bytes)
    }

    /// The `Content-Type` is not JSON; `accepted` lists the supported media types.
    pub fn unsupported_media_type(given: Option<&str>, accepted: &[&str]) -> Self {
        let detail = match given {
            Some(given) => format!("The content type {given:?} is not application/json in UTF-8."),
            None => "The header Content-Type is missing; it must be application/json.".to_owned(),
        };
        Self::new(Code::UnsupportedMediaType, detail).with("accepted", accepted)
    }

    /// The body has a `Content-Encoding`.
    pub fn unsupported_content_encoding(given: &str) -> Self {
        Self::new(
            Code::UnsupportedMediaType,
            format!("The content encoding {given:?} is not supported; send the body unencoded."),
        )
    }

    /// The node's state is older than the caller allows; `staleness_ms` is its age, if known.
    pub fn stale(staleness_ms: Option<u64>) -> Self {
        let detail = match staleness_ms {
            Some(ms) => {
                format!("This node's state may be {ms} ms old, older than the request allows.")
            }
            None => {
                "This node has had no contact with a leader, so the age of its state is unknown."
                    .to_owned()
            }
        };
        Self::new(Code::Stale, detail).with("stalenessMs", staleness_ms)
    }

    /// A state version is not active, or cannot be activated; the argument becomes the `detail`.
    pub fn version_refused(reason: impl Into<String>) -> Self {
        Self::new(Code::VersionRefused, reason)
    }

    /// The node did not reach the revision that the caller has seen before the deadline.
    pub fn min_revision_not_reached(asked: u64, revision: u64) -> Self {
        Self::new(
            Code::Stale,
            format!("This node is at revision {revision} and did not reach {asked} in time."),
        )
        .with("asked", asked)
        .at_revision(revision)
    }

    /// `outcome_unknown` for a request that is unsafe to retry, because the retry could end a newer object.
    pub fn outcome_unknown_once() -> Self {
        let mut problem = Self::new(
            Code::OutcomeUnknown,
            "The outcome was not known before the deadline: the write may still be applied. Check whether it was before you retry: without a generation or revision, a retry could undo another client's change.",
        );
        problem.retryable = false;
        problem
    }

    /// `outcome_unknown` for a claim whose name the server generated.
    pub fn outcome_unknown_of(claim: &Name) -> Self {
        let mut problem = Self::new(
            Code::OutcomeUnknown,
            format!(
                "The outcome was not known before the deadline: the write may still be applied. Retry with the name {claim}; without it, a second claim would be created."
            ),
        );
        problem.retryable = false;
        problem.with("claim", claim.as_str())
    }

    /// Adds which blocks of a full pool will become free, and when.
    #[must_use]
    pub fn with_coming_free(mut self, coming: ComingFree) -> Self {
        let kept = match coming.kept {
            0 => String::new(),
            1 => " One released block is still kept for its previous holder; reclaim it to free it now."
                .to_owned(),
            kept => {
                format!(
                    " {kept} released blocks are still kept for their previous holders; reclaim one to free it now."
                )
            }
        };
        self.detail.push_str(&kept);
        if let Some(at_ms) = coming.at_ms {
            let at = Time(at_ms);
            let room = format!(" A block becomes free at {at}, unless a holder renews.");
            self.detail.push_str(&room);
            self.retryable = true;
            self = self.with("freeAt", at.to_string());
        }
        if coming.kept > 0 {
            self = self.with("kept", coming.kept);
        }
        self
    }

    /// Adds how to open a closed pool that is not from a restored state.
    #[must_use]
    pub fn with_advice_for_new_pool(mut self, tenant: &Name, pool: &Name) -> Self {
        let advice = format!(
            " If the pool is really new, and none of its addresses is in use, `ipamctl --tenant {tenant} pool drain {pool} --end` opens it."
        );
        self.detail.push_str(&advice);
        self
    }

    /// Adds the pools that a claim with a selector tried.
    #[must_use]
    pub fn with_pools_tried(mut self, pools: &[(Name, Name)]) -> Self {
        if pools.len() > 1 {
            let names: Vec<&str> = pools.iter().map(|(_, pool)| pool.as_str()).collect();
            let shown = names
                .iter()
                .take(POOLS_IN_DETAIL_MAX)
                .copied()
                .collect::<Vec<_>>()
                .join(", ");
            let more = match names.len().saturating_sub(POOLS_IN_DETAIL_MAX) {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let tried = format!(" All matching pools were tried: {shown}{more}.");
            self.detail.push_str(&tried);
            self = self.with("pools", names.as_slice());
        }
        self
    }

    /// No member of that id.
    pub fn member_not_found(id: u64) -> Self {
        Self::new(
            Code::MemberNotFound,
            format!("The cluster has no member {id}."),
        )
        .with("id", id)
    }

    /// A member of that id exists, at that address.
    pub fn member_exists(id: u64, address: &str) -> Self {
        Self::new(
            Code::MemberExists,
            format!("Member {id} exists, at {address}. Remove it first."),
        )
        .with("id", id)
        .with("address", address)
    }

    /// A membership change was refused; the argument becomes the `detail`.
    pub fn membership_refused(reason: impl Into<String>) -> Self {
        Self::new(Code::MembershipRefused, reason)
    }
}

/// Defines constructors for problems with a fixed `detail`.
macro_rules! constant_problems {
    ($($(#[$doc:meta])* $name:ident $code:ident $detail:literal;)*) => {
        impl Problem {$(
            $(#[$doc])*
            pub fn $name() -> Self {
                Self::new(Code::$code, $detail)
            }
        )*}
    };
}

constant_problems! {
    /// The node was started without `--test-clock`.
    test_clock_off TestClockOff "This node was started without --test-clock.";
    /// The operation was not at fault, but its atomic batch was refused.
    not_applied NotApplied "Another operation of the atomic batch was refused, so nothing was applied.";
    /// The node has reached its limit of watches.
    too_many_watches TooBusy "This node has reached its limit of watches. Try again later, or try another node.";
    /// The rest of the request did not come in time.
    request_timeout RequestTimeout "The rest of the request did not arrive in time.";
    /// The node is overloaded, or a share or rate limit is exceeded.
    too_busy TooBusy "This node is overloaded, or your tenant or token has reached its limit. Try again later, or try another node.";
    /// A server fault. The cause appears only in the log.
    internal_error InternalError "An internal error occurred. The node's log has the cause.";
    /// No leader before the deadline; nothing was proposed.
    no_leader NoLeader "This node found no leader with a majority. Nothing was changed.";
    /// The node's state is damaged and must not be served.
    state_damaged Stale "This node's state is damaged, so it serves no requests. Try another node.";
    /// The node could not write a backup to its disk.
    backup_failed BackupFailed "This node could not read or encode the backup. Its log has the cause; try another node.";
    /// The node is stopping; nothing was done.
    stopping Stopping "This node is stopping and accepts no new requests. Try another node.";
    /// The write was proposed and its outcome was not known before the deadline.
    outcome_unknown OutcomeUnknown "The outcome was not known before the deadline: the write may still be applied. Send the same request with the same name.";
}

/// A field's problem as a sentence.
fn format_field_problem(field: &FieldProblem) -> String {
    let told = field_message(&field.field, &field.problem);
    format!("{told}; allowed: {}.", field.allowed)
}

/// Joins a field name and its problem. Most problems continue the name ("is missing"); a full clause follows a colon.
pub fn field_message(field: &str, problem: &str) -> String {
    let clauses = ["it ", "its ", "the ", "their ", "no ", "none "];
    if clauses.iter().any(|clause| problem.starts_with(clause)) {
        format!("{field}: {problem}")
    } else {
        format!("{field} {problem}")
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.detail, self.code)
    }
}

impl std::error::Error for Problem {}
