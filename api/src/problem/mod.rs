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
    /// Whether the viewer may see the names and labels of `tenant`'s objects.
    pub fn sees(self, tenant: &Name) -> bool {
        match self {
            Self::Admin => true,
            Self::Tenant(own) => own == tenant,
        }
    }
}

/// The body of an error response (RFC 9457), which says why a request failed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// The URI that identifies the kind of problem: `urn:ipamd:problem:` followed by the `code`.
    #[serde(rename = "type")]
    #[schema(example = "urn:ipamd:problem:pool_exhausted")]
    pub type_uri: Box<str>,
    /// The kind of problem in a few words, the same for every occurrence.
    pub title: String,
    /// The HTTP status code of the response.
    pub status: u16,
    /// A human-readable explanation of why this request failed.
    pub detail: String,
    /// The machine-readable error code, such as `pool_exhausted`. Clients should identify an error by this field.
    pub code: String,
    /// Whether the same request may succeed if you repeat it later.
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
    /// Creates a problem with the status, title and `retryable` that the catalogue has for `code`.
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

    /// Returns the problem's `code` as a `Code`, or `None` if this binary does not know the code.
    pub fn known_code(&self) -> Option<Code> {
        Code::of_name(&self.code)
    }

    /// Returns the value for `Retry-After`, in seconds. Only a 429 or 503 has one.
    pub fn retry_after_seconds(&self) -> Option<u32> {
        matches!(self.status, 429 | 503).then_some(1)
    }

    /// Returns the invalid fields that an `invalid_field` problem lists, or an empty list for other problems.
    pub fn fields(&self) -> Vec<FieldProblem> {
        self.facts
            .get("fields")
            .and_then(|fields| serde_json::from_value(fields.clone()).ok())
            .unwrap_or_default()
    }

    /// The problem for a body that is not valid JSON. `reason` includes the line and column if they are known.
    pub fn invalid_json(reason: impl fmt::Display) -> Self {
        Self::new(
            Code::InvalidJson,
            format!("The body is not valid JSON: {reason}."),
        )
    }

    /// The problem for an invalid query parameter, header or path segment. It lists the allowed values.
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

    /// The `invalid_field` problem for one or more invalid fields of a request body.
    pub fn invalid_fields(fields: &[FieldProblem]) -> Self {
        Self::invalid_fields_with_total(fields, fields.len())
    }

    /// The `invalid_field` problem for `total` invalid fields, of which `fields` has the first. The others are only
    /// counted.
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

    /// The problem for a caller who is not authenticated. `reason` becomes the `detail`.
    pub fn unauthenticated(reason: impl Into<String>) -> Self {
        Self::new(Code::Unauthenticated, reason)
    }

    /// The problem for a caller who lacks the access role `role` in `tenant` or, if that is `None`, in all tenants.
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

    /// The problem for a URL path that does not exist.
    pub fn not_found(path: &str) -> Self {
        Self::new(Code::NotFound, format!("There is nothing at {path}.")).with("path", path)
    }

    /// The problem for an HTTP method that the path does not support. `allowed` lists the supported methods.
    pub fn method_not_allowed(method: &str, allowed: &[&str]) -> Self {
        Self::new(
            Code::MethodNotAllowed,
            format!("The method {method} is not allowed for this path."),
        )
        .with("allowed", allowed)
    }

    /// The problem for a block that is not allocated, or whose allocation the caller may not see.
    pub fn allocation_not_found(block: impl fmt::Display, space: &Name) -> Self {
        Self::new(
            Code::AllocationNotFound,
            format!("Nothing is allocated at {block} in space {space}."),
        )
        .with("cidr", block.to_string())
        .with("space", space.as_str())
    }

    /// The problem for a revision that is older than the retained history.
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

    /// The problem for a page token whose listing cannot go on without losing or repeating items.
    pub fn listing_expired() -> Self {
        let detail = "This listing cannot continue, because the history no longer reaches its start. List again without pageToken.";
        Self::new(Code::Compacted, detail)
    }

    /// The problem for a request whose body, or the command built from it, is larger than `limit_bytes`.
    pub fn too_large(limit_bytes: u64) -> Self {
        Self::new(
            Code::TooLarge,
            format!("The body is larger than {limit_bytes} bytes."),
        )
        .with("limitBytes", limit_bytes)
    }

    /// The problem for a `Content-Type` that is missing or not JSON. `accepted` lists the supported media types.
    pub fn unsupported_media_type(given: Option<&str>, accepted: &[&str]) -> Self {
        let detail = match given {
            Some(given) => format!("The content type {given:?} is not application/json in UTF-8."),
            None => "The header Content-Type is missing; it must be application/json.".to_owned(),
        };
        Self::new(Code::UnsupportedMediaType, detail).with("accepted", accepted)
    }

    /// The problem for a body with a `Content-Encoding`, which the API does not support.
    pub fn unsupported_content_encoding(given: &str) -> Self {
        Self::new(
            Code::UnsupportedMediaType,
            format!("The content encoding {given:?} is not supported; send the body unencoded."),
        )
    }

    /// The problem for a read from a node whose state is older than the caller allows. `staleness_ms` is the state's
    /// age, if known.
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

    /// The problem for a state version that is not active, or cannot be activated. `reason` becomes the `detail`.
    pub fn version_refused(reason: impl Into<String>) -> Self {
        Self::new(Code::VersionRefused, reason)
    }

    /// The problem for a node that is still at `revision` at the request's deadline, although the caller required at
    /// least the revision `asked`.
    pub fn min_revision_not_reached(asked: u64, revision: u64) -> Self {
        Self::new(
            Code::Stale,
            format!("This node is at revision {revision} and did not reach {asked} in time."),
        )
        .with("asked", asked)
        .at_revision(revision)
    }

    /// The `outcome_unknown` problem for a request that is unsafe to retry, because the retry could delete or release a
    /// newer object.
    pub fn outcome_unknown_once() -> Self {
        let mut problem = Self::new(
            Code::OutcomeUnknown,
            "The outcome was not known before the deadline: the write may still be applied. Check whether it was before you retry: without a generation or revision, a retry could undo another client's change.",
        );
        problem.retryable = false;
        problem
    }

    /// The `outcome_unknown` problem for a claim whose name the server generated. It includes that name, with which a
    /// retry is safe.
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

    /// Adds to a full pool's problem how many released blocks the pool still keeps, and when the next block becomes
    /// free.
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

    /// Adds advice on how to open a closed pool. Use it only for a pool that was not restored from a backup, because a
    /// restored pool may lack addresses that are in use.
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

    /// The problem for an ID that no cluster member has.
    pub fn member_not_found(id: u64) -> Self {
        Self::new(
            Code::MemberNotFound,
            format!("The cluster has no member {id}."),
        )
        .with("id", id)
    }

    /// The problem for adding a member whose ID is taken. `address` is that of the existing member.
    pub fn member_exists(id: u64, address: &str) -> Self {
        Self::new(
            Code::MemberExists,
            format!("Member {id} exists, at {address}. Remove it first."),
        )
        .with("id", id)
        .with("address", address)
    }

    /// The problem for a refused membership change. `reason` becomes the `detail`.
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
    /// The problem for advancing the clock on a node that was started without `--test-clock`.
    test_clock_off TestClockOff "This node was started without --test-clock.";
    /// The problem for a valid operation that was not applied because another operation of its atomic batch was
    /// refused.
    not_applied NotApplied "Another operation of the atomic batch was refused, so nothing was applied.";
    /// The problem for a new watch on a node that has reached its limit of watches.
    too_many_watches TooBusy "This node has reached its limit of watches. Try again later, or try another node.";
    /// The problem for a request that did not arrive completely in time.
    request_timeout RequestTimeout "The rest of the request did not arrive in time.";
    /// The problem for an overloaded node, or for a tenant or token that exceeds its limit of concurrent requests or
    /// its rate limit.
    too_busy TooBusy "This node is overloaded, or your tenant or token has reached its limit. Try again later, or try another node.";
    /// The problem for a fault in the server. The cause appears only in the node's log.
    internal_error InternalError "An internal error occurred. The node's log has the cause.";
    /// The problem for a node that found no leader before the deadline, and so proposed nothing.
    no_leader NoLeader "This node found no leader with a majority. Nothing was changed.";
    /// The problem for a node whose state is damaged and must not be served.
    state_damaged Stale "This node's state is damaged, so it serves no requests. Try another node.";
    /// The problem for a node that has stopped because it formed a second cluster.
    second_cluster Stale "This node has formed a second cluster by mistake, so it serves no requests; its /readyz has the remedy. Try another node.";
    /// The problem for a node that could not read or encode a backup.
    backup_failed BackupFailed "This node could not read or encode the backup. Its log has the cause; try another node.";
    /// The problem for a request that a node refused, without running it, because the node is stopping.
    stopping Stopping "This node is stopping and accepts no new requests. Try another node.";
    /// The problem for a write that was proposed, but whose outcome was not known before the deadline.
    outcome_unknown OutcomeUnknown "The outcome was not known before the deadline: the write may still be applied. Send the same request with the same name.";
}

/// A field's problem as a sentence.
fn format_field_problem(field: &FieldProblem) -> String {
    let told = field_message(&field.field, &field.problem);
    format!("{told}; allowed: {}.", field.allowed)
}

/// Joins a field's name and its problem into a message. Most problems continue the name, as in "cidr is missing". A
/// problem that is a full clause gets a colon before it.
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
