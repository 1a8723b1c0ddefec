//! Problems: every failure, as RFC 9457 `application/problem+json`.
//!
//! 1. Every problem has a code of the catalogue, which gives its status and title, and `retryable` unless more is known.
//! 2. `type` is `urn:ipamd:problem:<code>`, which is stable and needs no host.
//! 3. `detail` shows nothing internal: no path, no address of a peer, no source of an error.

mod code;
mod rejection;

use std::fmt;

use allocator::access::Role;
use allocator::answer::FieldProblem;
use allocator::name::Name;
use allocator::view::ComingFree;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use crate::scalar::Time;

pub use code::{CATALOGUE, Code, CodeEntry};

/// The media type of a problem.
pub const MEDIA_TYPE: &str = "application/problem+json";

/// Most pools that a sentence names.
const POOLS_TOLD_MAX: usize = 8;

/// Who asks, for what may be shown of other tenants' objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Viewer<'a> {
    /// One who may see all tenants.
    Admin,
    /// One who may see this tenant.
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
    /// What happened this time, in a sentence.
    pub detail: String,
    /// The word to match on; see the catalogue.
    pub code: String,
    /// The same request may succeed later.
    pub retryable: bool,
    /// The revision of the state by which it was decided; absent only where a node has no state yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The facts of this code as further members.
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

    /// With a fact as a further member; one that is `null` is left out.
    #[must_use]
    pub fn with(mut self, fact: &str, value: impl Into<Value>) -> Self {
        let value = value.into();
        if !value.is_null() {
            self.facts.insert(fact.to_owned(), value);
        }
        self
    }

    /// With the revision at which it was decided.
    #[must_use]
    pub fn at_revision(mut self, revision: u64) -> Self {
        self.revision = Some(revision);
        self
    }

    /// Its code, where the catalogue of this build has it.
    pub fn known_code(&self) -> Option<Code> {
        Code::of_name(&self.code)
    }

    /// Seconds for the header `Retry-After`; `None` where the same request would only fail again.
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

    /// The body is not JSON: why, with line and column where they are known.
    pub fn invalid_json(reason: impl fmt::Display) -> Self {
        Self::new(
            Code::InvalidJson,
            format!("The body is not valid JSON: {reason}."),
        )
    }

    /// A query parameter, header or part of the path: what is wrong with it and what is allowed.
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

    /// Fields that are wrong; at least one.
    pub fn invalid_fields(fields: &[FieldProblem]) -> Self {
        Self::invalid_fields_of(fields, fields.len())
    }

    /// The first of more fields that are wrong, and how many they are.
    pub(crate) fn invalid_fields_of(fields: &[FieldProblem], total: usize) -> Self {
        let sentences: Vec<String> = fields.iter().take(3).map(sentence).collect();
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

    /// Nobody knows who asks: why, as a sentence.
    pub fn unauthenticated(reason: impl Into<String>) -> Self {
        Self::new(Code::Unauthenticated, reason)
    }

    /// The caller lacks a role, in a tenant or in all.
    pub fn forbidden(role: Role, tenant: Option<&Name>) -> Self {
        let place = tenant.map_or_else(
            || "all tenants".to_owned(),
            |tenant| format!("tenant {tenant}"),
        );
        let beside = match role {
            Role::User => {
                " A token with the role node does it for its own machine alone, from its pools."
            }
            _ => "",
        };
        Self::new(
            Code::Forbidden,
            format!("This takes the role {role} in {place}.{beside}"),
        )
        .with("role", role.as_str())
        .with("tenant", tenant.map(Name::as_str))
    }

    /// No path of the API.
    pub fn not_found(path: &str) -> Self {
        Self::new(Code::NotFound, format!("There is nothing at {path}.")).with("path", path)
    }

    /// Not a method of that path; `allowed` are those that are.
    pub fn method_not_allowed(method: &str, allowed: &[&str]) -> Self {
        Self::new(
            Code::MethodNotAllowed,
            format!("{method} is not a method of this path."),
        )
        .with("allowed", allowed)
    }

    /// Nothing is held at that block, or nothing that the caller may see.
    pub fn allocation_not_found(block: impl fmt::Display, space: &Name) -> Self {
        Self::new(
            Code::AllocationNotFound,
            format!("Nothing is held at {block} in space {space}."),
        )
        .with("cidr", block.to_string())
        .with("space", space.as_str())
    }

    /// What was at that revision is not remembered any more.
    pub fn compacted(asked: u64, oldest_revision: u64) -> Self {
        let moment = format_args!("revision {asked}");
        Self::past_compacted(moment, oldest_revision).with("asked", asked)
    }

    /// What was then is not remembered any more: a moment in words.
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

    /// The body is announced as something else than JSON; `accepted` are the media types that are taken.
    pub fn unsupported_media_type(given: Option<&str>, accepted: &[&str]) -> Self {
        let detail = match given {
            Some(given) => format!("The content type {given:?} is not application/json in UTF-8."),
            None => "The header Content-Type is missing; it must be application/json.".to_owned(),
        };
        Self::new(Code::UnsupportedMediaType, detail).with("accepted", accepted)
    }

    /// The body is encoded.
    pub fn unsupported_content_encoding(given: &str) -> Self {
        Self::new(
            Code::UnsupportedMediaType,
            format!("The content encoding {given:?} is not taken; send the body as it is."),
        )
    }

    /// The node's state is older than the caller allows; `staleness_ms` where it is known.
    pub fn stale(staleness_ms: Option<u64>) -> Self {
        let detail = match staleness_ms {
            Some(ms) => {
                format!("This node's state may be {ms} ms old, older than the request allows.")
            }
            None => "This node has heard from no leader and cannot tell how old its state is."
                .to_owned(),
        };
        Self::new(Code::Stale, detail).with("stalenessMs", staleness_ms)
    }

    /// A version of the state is not switched on, or cannot be: why, as a sentence.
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

    /// The same of a request that is not to be sent again as it is: it may find something newer and end that.
    pub fn outcome_unknown_once() -> Self {
        let mut problem = Self::new(
            Code::OutcomeUnknown,
            "The outcome was not known before the deadline: the write may yet happen. \
             Look whether it did before you repeat it: without a generation or revision, a repeat could undo what somebody else \
             has done meanwhile.",
        );
        problem.retryable = false;
        problem
    }

    /// The same of a claim that was given its name here.
    pub fn outcome_unknown_of(claim: &Name) -> Self {
        let mut problem = Self::new(
            Code::OutcomeUnknown,
            format!(
                "The outcome was not known before the deadline: the write may yet happen. \
                 Send the request again with the name {claim}: without it, a second claim would be made."
            ),
        );
        problem.retryable = false;
        problem.with("claim", claim.as_str())
    }

    /// With what a full pool will have again by itself, and when.
    #[must_use]
    pub fn with_coming_free(mut self, coming: ComingFree) -> Self {
        let kept = match coming.kept {
            0 => String::new(),
            1 => " One block is kept for a holder that left; reclaiming it frees it at once."
                .to_owned(),
            kept => {
                format!(
                    " {kept} blocks are kept for holders that left; reclaiming one frees it at once."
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

    /// With all the pools that a claim by selector has tried.
    #[must_use]
    pub fn with_pools_tried(mut self, pools: &[(Name, Name)]) -> Self {
        if pools.len() > 1 {
            let names: Vec<&str> = pools.iter().map(|(_, pool)| pool.as_str()).collect();
            let shown = names
                .iter()
                .take(POOLS_TOLD_MAX)
                .copied()
                .collect::<Vec<_>>()
                .join(", ");
            let more = match names.len().saturating_sub(POOLS_TOLD_MAX) {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let tried = format!(" All that match were tried: {shown}{more}.");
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

    /// The membership cannot change so: why, as a sentence.
    pub fn membership_refused(reason: impl Into<String>) -> Self {
        Self::new(Code::MembershipRefused, reason)
    }
}

/// Problems that say the same each time.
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
    /// The node was not started to let the clock be moved.
    test_clock_off TestClockOff "This node was started without --test-clock.";
    /// The operation was not at fault, but its atomic batch was refused.
    not_applied NotApplied "Another operation of the atomic batch was refused, so nothing was applied.";
    /// As many watch this node as it takes.
    too_many_watches TooBusy "This node has no room for another watch. Try again later, or ask another node.";
    /// The rest of the request did not come in time.
    request_timeout RequestTimeout "The rest of the request did not arrive in time.";
    /// The node is full, or a share or rate is used up.
    too_busy TooBusy "This node has no room for another request, or none for your tenant or token. Try again later, or ask another node.";
    /// A fault of the server. What it was stands in its log only.
    internal_error InternalError "The server failed to answer. Its log says why.";
    /// No leader before the deadline; nothing was proposed.
    no_leader NoLeader "The cluster had no leader before the deadline. Nothing was done.";
    /// The node's state is not what it should be; nothing is answered from it.
    state_damaged Stale "This node's state is damaged, so it answers nobody. Ask another node.";
    /// The node's disk takes no copy of the state.
    backup_failed BackupFailed "This node could not write a copy of the state to its disk. Its log says why; another node may have room.";
    /// The node is stopping; nothing was done.
    stopping Stopping "This node is stopping and takes no new requests. Ask another node.";
    /// The write was proposed and its outcome was not known before the deadline.
    outcome_unknown OutcomeUnknown "The outcome was not known before the deadline: the write may yet happen. Send the same request with the same name.";
}

/// A field's problem as a sentence.
fn sentence(field: &FieldProblem) -> String {
    let told = field_told(&field.field, &field.problem);
    format!("{told}; allowed: {}.", field.allowed)
}

/// A field and what is wrong with it: most problems go on from the field's name, the others are clauses of their own.
pub fn field_told(field: &str, problem: &str) -> String {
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
