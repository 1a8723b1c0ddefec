//! Kubernetes' error document, `Status`, and its derivation from a [`Problem`]. kubectl shows only its reason and message, so the
//! message says what happened and what to do.

use ipam_types::answer::FieldProblem;
use serde_json::{Map, Value, json};

use super::class_fields::DEFAULT_CLASS_ANNOTATION;
use super::kind::Kind;
use super::paths::Paths;
use crate::problem::{Code, Problem, field_message};

/// The hint on how to make deployment tools create a pool before its claims. Sorted by kind, an `IPClaim` would come
/// before its `IPPool`.
const CREATE_POOL_FIRST_HINT: &str = "If it is deployed together with this object: for Helm, put the pool in a release of its own and install that first; for \
    kustomize, list it first and set sortOptions: {order: fifo}; for Argo CD, annotate it with argocd.argoproj.io/sync-wave: \"-1\"; \
    for Flux, put it in its own Kustomization and use dependsOn.";

/// A Kubernetes `Status`, which says why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The HTTP status.
    pub code: u16,
    /// The machine-readable reason, such as `NotFound`.
    pub reason: &'static str,
    /// What happened, and what to do.
    pub message: String,
    details: Map<String, Value>,
}

/// The object that a request is about.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    /// The object's Kubernetes kind.
    pub kind: &'static Kind,
    /// The object's name.
    pub name: &'a str,
}

impl Status {
    /// Creates a status for an HTTP status code, with the usual Kubernetes reason for that code.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        let reason = match code {
            400 | 431 => "BadRequest",
            401 => "Unauthorized",
            403 => "Forbidden",
            404 => "NotFound",
            405 => "MethodNotAllowed",
            406 => "NotAcceptable",
            408 | 504 => "Timeout",
            409 => "Conflict",
            410 => "Expired",
            413 => "RequestEntityTooLarge",
            415 => "UnsupportedMediaType",
            422 => "Invalid",
            429 => "TooManyRequests",
            503 => "ServiceUnavailable",
            507 => "InsufficientStorage",
            _ => "InternalError",
        };
        Self {
            code,
            reason,
            message: message.into(),
            details: Map::new(),
        }
    }

    /// Creates a 400 `BadRequest` status.
    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    /// Adds an entry to `details.causes`. Milo's clients tell errors apart by the cause's `reason`.
    #[must_use]
    pub fn with_cause(mut self, reason: &str, message: &str, field: Option<&str>) -> Self {
        let mut cause = json!({ "reason": reason, "message": message });
        if let Some(field) = field {
            cause["field"] = field.into();
        }
        if let Value::Array(causes) = self.details.entry("causes").or_insert_with(|| json!([])) {
            causes.push(cause);
        }
        self
    }

    /// Returns the value of `Retry-After`, if the status has one. Kubernetes clients repeat any request that gets this
    /// header, so it is set only for errors after which nothing was changed.
    pub fn retry_after_seconds(&self) -> Option<u32> {
        matches!(self.code, 429 | 503).then_some(1)
    }

    /// Renders the status as the JSON body of a response.
    pub fn document(&self) -> Value {
        let mut details = self.details.clone();
        details.extend(
            self.retry_after_seconds()
                .map(|seconds| ("retryAfterSeconds".to_owned(), seconds.into())),
        );
        json!({
            "apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Failure",
            "code": self.code, "reason": self.reason, "message": self.message, "details": details,
        })
    }

    fn with_cause_reason(self, reason: &str) -> Self {
        let message = self.message.clone();
        self.with_cause(reason, &message, None)
    }

    fn with_detail(mut self, key: &str, value: &str) -> Self {
        self.details.insert(key.to_owned(), value.into());
        self
    }
}

impl From<Problem> for Status {
    fn from(problem: Problem) -> Self {
        let advice = match problem.known_code() {
            Some(Code::TenantNotFound) => {
                " Check the tenant in the server's URL, or create it with `ipamctl tenant create`."
            }
            Some(Code::Unauthenticated) => {
                " kubectl sends credentials only to an https:// server; `ipamctl kubeconfig` prints a configuration."
            }
            Some(Code::Compacted) => " List again, and watch from the list's resourceVersion.",
            Some(Code::QuotaExceeded) => " Delete something, or have the quota raised.",
            Some(Code::CidrOverlap) => " Choose another spec.cidr.",
            Some(Code::PoolDraining) => " Use another pool.",
            _ => "",
        };
        let code = if problem.status == 412 {
            409
        } else {
            problem.status
        };
        Self::new(code, format!("{}{advice}", problem.detail))
    }
}

impl Subject<'_> {
    /// Creates a status whose `details` name the object's kind, group and name.
    pub fn status(self, code: u16, message: impl Into<String>) -> Status {
        let status = Status::new(code, message).with_detail("name", self.name);
        status
            .with_detail("group", self.kind.group)
            .with_detail("kind", self.kind.plural)
    }

    /// Creates the 404 `NotFound` status for the object.
    pub fn not_found(self) -> Status {
        self.status(
            404,
            format!("{} {:?} not found", self.kind.resource(), self.name),
        )
    }

    /// Creates the 409 `AlreadyExists` status for the object.
    pub fn already_exists(self) -> Status {
        let message = format!("{} {:?} already exists", self.kind.resource(), self.name);
        let status = Status {
            reason: "AlreadyExists",
            ..self.status(409, message)
        };
        match self.kind.name {
            "IPClaim" => status.with_cause_reason("ClaimExists"),
            _ => status,
        }
    }

    /// Creates the status for a claim of a class when that claim already exists. As in Milo, it is 409 `Conflict`, not
    /// `AlreadyExists`.
    pub fn class_claim_exists(self) -> Status {
        Status {
            reason: "Conflict",
            ..self.already_exists()
        }
    }

    /// Creates a 409 `Conflict` status for the object, with `reason` in its message.
    pub fn conflict(self, reason: &str) -> Status {
        let (resource, name) = (self.kind.resource(), self.name);
        self.status(
            409,
            format!("Operation cannot be fulfilled on {resource} {name:?}: {reason}"),
        )
    }

    /// Creates the 409 `Conflict` status for a write with an outdated `resourceVersion`.
    pub fn modified(self) -> Status {
        self.conflict("the object has been modified; please apply your changes to the latest version and try again")
    }

    /// Creates a 422 `Invalid` status. Each of `fields` must be named by its path in the Kubernetes object.
    pub fn invalid(self, fields: &[FieldProblem]) -> Status {
        let sentences = fields.iter().map(|one| {
            format!(
                "{}; allowed: {}",
                field_message(&one.field, &one.problem),
                one.allowed
            )
        });
        let sentences: Vec<String> = sentences.collect();
        let message = format!(
            "{} {:?} is invalid: {}",
            self.kind.name,
            self.name,
            sentences.join(". ")
        );
        // Repeat each problem as a cause, because kubectl prints the kind, the name and the causes instead of the
        // message.
        let status = self
            .status(422, message)
            .with_detail("kind", self.kind.name);
        fields.iter().fold(status, |status, one| {
            let message = format!("{}; allowed: {}", one.problem, one.allowed);
            status.with_cause("FieldValueInvalid", &message, Some(&one.field))
        })
    }

    /// Creates a 422 `Invalid` status for a single field.
    pub fn invalid_field(self, field: &str, problem: &str, allowed: &str) -> Status {
        self.invalid(&[FieldProblem {
            field: field.to_owned(),
            problem: problem.to_owned(),
            allowed: allowed.to_owned(),
        }])
    }

    /// Converts the `Problem` from creating the object in `tenant` to a status, with the codes that Milo uses.
    pub fn creation_refused(self, problem: Problem, paths: &Paths, tenant: &str) -> Status {
        let detail = &problem.detail;
        match problem.known_code() {
            Some(Code::AlreadyExists | Code::ClaimMismatch) => self.already_exists(),
            // Answer 403 instead of "not found", so as not to reveal whether another project's pool exists.
            Some(Code::PoolNotFound) if problem_fact_text(&problem, "tenant") != tenant => {
                let (pool, project) = (problem_fact_text(&problem, "pool"), problem_fact_text(&problem, "tenant"));
                let message = format!(
                    "cross-project pool not accessible: project {project} does not share an IPPool {pool:?} with you. Check the name, or ask its owner to set spec.visibility: shared."
                );
                self.status(403, message)
            }
            Some(Code::PoolNotFound) => {
                let pool = problem_fact_text(&problem, "pool");
                self.status(400, format!("IPPool {pool:?} not found. Create it first; `kubectl get ippools` lists the pools. {CREATE_POOL_FIRST_HINT}"))
            }
            Some(Code::NoPoolMatches) => {
                self.status(400, format!("no IPPool matches spec.poolSelector. {detail} Check the labels and the family of the pools."))
            }
            Some(Code::ClassNotFound) => {
                let class = problem_fact_text(&problem, "class");
                let message = format!("IPClass {class:?} not found. Create it first; `kubectl get ipclasses` lists the classes.");
                self.status(400, message).with_cause_reason("ClassNotFound")
            }
            Some(Code::NoDefaultClass) => {
                let message = format!("{detail} Set spec.className, or annotate an IPClass with {DEFAULT_CLASS_ANNOTATION}=true.");
                self.status(400, message).with_cause_reason("NoDefaultClass")
            }
            Some(Code::NoOfferingPool) => {
                let message = format!("{detail} Check spec.scope, or add the class to spec.classNames of an IPPool.");
                self.status(400, message).with_cause_reason("NoOfferingPool")
            }
            Some(Code::ScopeRolesMissing) => {
                let status = self.status(400, format!("{detail} Add them to spec.scope."));
                let roles = problem.facts.get("roles").and_then(Value::as_array);
                roles.into_iter().flatten().filter_map(Value::as_str).fold(status, |status, role| {
                    status.with_cause("ScopeRolesMissing", role, Some(&format!("spec.scope.{role}")))
                })
            }
            _ => self.refused(problem, paths),
        }
    }

    /// Converts the `Problem` from a write of the object to a status.
    pub fn refused(self, problem: Problem, paths: &Paths) -> Status {
        let detail = &problem.detail;
        match problem.known_code() {
            Some(Code::InvalidField) => {
                let mut fields = problem.fields();
                for one in &mut fields {
                    one.field = paths.of(&one.field);
                }
                self.invalid(&fields)
            }
            // If the missing pool is another pool, such as one that `spec.vlan` names, answer 400 instead of 404.
            Some(Code::PoolNotFound) if self.kind.name == "IPPool" && problem_fact_text(&problem, "pool") != self.name => {
                self.status(400, detail)
            }
            Some(Code::ClaimNotFound | Code::ClassNotFound | Code::PoolNotFound | Code::AllocationNotFound) => self.not_found(),
            Some(Code::RevisionMismatch | Code::GenerationStale) => self.modified(),
            Some(Code::FamilyMismatch) => {
                let (asked, family) = (problem_fact_text(&problem, "asked"), problem_fact_text(&problem, "family"));
                let field = paths.of(problem_fact_text(&problem, "field"));
                let source = if problem.facts.contains_key("class") { "class" } else { "pool" };
                let message = format!("the address family {asked} of {field} does not match the {source}'s, {family}. Ask for {family}, or use another {source}.");
                self.status(400, message).with_cause_reason("FamilyMismatch")
            }
            Some(Code::PrefixLengthOutOfBounds) => {
                let message = format!("{detail} Set spec.prefixLength within these bounds.");
                self.status(400, message).with_cause_reason("PrefixLengthRejected")
            }
            Some(Code::AddressTaken) => {
                let message = match paths.of("cidr").as_str() {
                    "cidr" | "spec.address" => format!("{detail} Choose another spec.address, or leave it out."),
                    saved => format!("{detail} {saved} asks for that block. For a new one, remove status and the annotation ipamd/allocated-cidr."),
                };
                self.status(409, message).with_cause_reason("AddressInUse")
            }
            Some(Code::PoolInUse) if self.kind.name == "IPClaim" => {
                self.conflict(&format!("its range is in use. {detail} Delete the claims, retained allocations and pools in it first."))
            }
            Some(Code::RangeHeld | Code::ClassInUse) => self.conflict(detail),
            Some(Code::PoolInUse) => self.status(
                409,
                format!("cannot delete an IPPool with active allocations. {detail} Delete its claims, retained allocations and child pools first. If this command deletes those too, run it again."),
            ),
            Some(Code::PoolExhausted) => {
                let message = format!("IPPool exhausted. {detail} Delete a claim, ask for a smaller block, or use another pool.");
                let status = Status::new(507, message).with_detail("name", problem_fact_text(&problem, "pool"));
                status.with_detail("group", self.kind.group).with_detail("kind", "ippools").with_cause_reason("Exhausted")
            }
            Some(Code::OutcomeUnknown) => self.status(
                504,
                format!("The outcome was not known before the deadline: the write may still be applied. Get {} {:?} before you try again.", self.kind.name, self.name),
            ),
            _ => problem.into(),
        }
    }

    /// The document that confirms this object's deletion.
    pub fn deleted(self, uid: &Value) -> Value {
        json!({
            "apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Success",
            "details": { "name": self.name, "group": self.kind.group, "kind": self.kind.plural, "uid": uid },
        })
    }
}

fn problem_fact_text<'a>(problem: &'a Problem, name: &str) -> &'a str {
    problem
        .facts
        .get(name)
        .and_then(Value::as_str)
        .unwrap_or_default()
}
