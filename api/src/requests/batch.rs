//! The request body of a batch of claims and releases.
//!
//! An error in the document itself rejects the whole batch. An error inside an operation rejects that operation, as the state
//! machine would: an atomic batch then fails, and any other batch applies its remaining operations.

use std::collections::BTreeMap;

use ipam_types::command::{self, BATCH_OPERATIONS_MAX, Command, Operation};
use ipam_types::name::Name;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::claim::{ClaimCreate, generated_name};
use crate::json::{self, JsonTree};
use crate::parse;
use crate::problem::Problem;
use crate::validation::{BatchOperationPath, RequestValidator, ValidationResult};
use crate::views::BatchResult;

/// Several claims and releases in one request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Batch {
    /// If true, all operations are applied in one write, or none is. Otherwise each is applied independently, in order.
    pub atomic: bool,
    /// The claims and releases to apply: 1 to 1,000.
    #[schema(min_items = 1, max_items = 1000)]
    pub operations: Vec<BatchOperation>,
}

/// One operation of a batch. Set exactly one field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(min_properties = 1, max_properties = 1)]
pub struct BatchOperation {
    /// The claim to create, with the same fields as a request for a single claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_claim: Option<ClaimCreate>,
    /// The claim to release. The operation also succeeds if the allocation has already ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_claim: Option<ClaimRelease>,
}

impl BatchOperation {
    /// An operation that creates a claim.
    pub fn create(claim: ClaimCreate) -> Self {
        Self {
            create_claim: Some(claim),
            release_claim: None,
        }
    }

    /// An operation that releases one generation of a claim, and so is safe to retry.
    pub fn release(name: &Name, generation: u64) -> Self {
        let (name, generation) = (name.to_string(), Some(generation));
        Self {
            create_claim: None,
            release_claim: Some(ClaimRelease { name, generation }),
        }
    }
}

/// A claim to release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimRelease {
    /// The name of the claim to release.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub name: String,
    /// The generation of the allocation to release. Without it, the claim's current allocation is released, which is not safe to
    /// retry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}

/// A parsed batch, with a separate validation result for each operation.
#[derive(Debug)]
pub struct BatchRead {
    tenant: Name,
    atomic: bool,
    operations: Vec<Result<Operation, Problem>>,
}

/// The operations of a batch that failed validation, by index.
#[derive(Debug, Default)]
pub struct RefusedOperations(BTreeMap<usize, Problem>);

/// The batch document, with its operations not yet parsed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawBatchRequest<'a> {
    atomic: bool,
    #[serde(borrow)]
    operations: Vec<UnclassifiedOperation<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct UnclassifiedOperation<'a> {
    #[serde(borrow)]
    create_claim: Option<JsonTree<'a>>,
    #[serde(borrow)]
    release_claim: Option<JsonTree<'a>>,
}

/// An operation whose kind is known and whose body is not yet parsed.
enum RawOperation<'a> {
    CreateClaim(JsonTree<'a>),
    ReleaseClaim(JsonTree<'a>),
}

impl Batch {
    /// Parses a batch for `tenant`. A claim without a name gets one from `random`, 128 random bits.
    ///
    /// # Errors
    /// `invalid_json` or `invalid_field` for the document as a whole. Errors inside an operation are reported by
    /// [`BatchRead::split`].
    pub fn parse(body: &[u8], tenant: &Name, random: u128) -> Result<BatchRead, Problem> {
        let document: RawBatchRequest<'_> = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let asked = split_operations_by_kind(&mut check, document.operations);
        let numbers = (0_u128..).map(|number| random.wrapping_add(number));
        let operations = check.finish(asked)?.into_iter().zip(numbers).enumerate();
        Ok(BatchRead {
            tenant: tenant.clone(),
            atomic: document.atomic,
            operations: operations
                .map(|(index, (asked, random))| asked.parse_operation(index, tenant, random))
                .collect(),
        })
    }
}

impl BatchRead {
    /// Splits the batch into a command for the valid operations, and the invalid operations.
    ///
    /// # Errors
    /// A problem at `revision` if the batch is atomic and has an invalid operation.
    pub fn split(self, revision: u64) -> Result<(Command, RefusedOperations), Problem> {
        let offender = self.operations.iter().position(Result::is_err);
        if let Some(failed) = offender.filter(|_| self.atomic) {
            let failed_index = u32::try_from(failed).unwrap_or(u32::MAX);
            let problems = self
                .operations
                .into_iter()
                .map(|operation| match operation {
                    Ok(_) => Problem::not_applied(),
                    Err(problem) => problem,
                });
            return Err(Problem::batch_refused(
                failed_index,
                problems.collect(),
                revision,
            ));
        }
        let mut refused = RefusedOperations::default();
        let mut operations = Vec::with_capacity(self.operations.len());
        for (index, operation) in self.operations.into_iter().enumerate() {
            match operation {
                Ok(operation) => operations.push(operation),
                Err(problem) => {
                    refused.0.insert(index, problem.at_revision(revision));
                }
            }
        }
        let command = Command::Batch {
            tenant: self.tenant,
            atomic: self.atomic,
            operations,
        };
        Ok((command, refused))
    }
}

impl RefusedOperations {
    /// Returns the results of all operations in request order, by merging the operations that failed validation into
    /// `answered`, the results of the proposed operations.
    pub fn merge<R: From<BatchResult>>(mut self, answered: Vec<R>) -> Vec<R> {
        let mut answered = answered.into_iter();
        let mut results = Vec::with_capacity(answered.len() + self.0.len());
        loop {
            let refused = self.0.remove(&results.len());
            let refused = refused.map(|problem| BatchResult::refused(problem).into());
            match refused.or_else(|| answered.next()) {
                Some(result) => results.push(result),
                None => return results,
            }
        }
    }
}

/// Determines the kind of each operation, reporting every malformed one.
fn split_operations_by_kind<'a>(
    check: &mut RequestValidator,
    operations: Vec<UnclassifiedOperation<'a>>,
) -> ValidationResult<Vec<RawOperation<'a>>> {
    let count = operations.len();
    if count == 0 || count > BATCH_OPERATIONS_MAX {
        let allowed = format!("1 to {BATCH_OPERATIONS_MAX} operations");
        return check.reject_field(
            "operations",
            format_args!("has {count} operations"),
            allowed,
        );
    }
    let asked: Vec<ValidationResult<RawOperation<'a>>> = operations
        .into_iter()
        .enumerate()
        .map(|(index, operation)| {
            let problem = match (operation.create_claim, operation.release_claim) {
                (Some(create), None) => return Ok(RawOperation::CreateClaim(create)),
                (None, Some(release)) => return Ok(RawOperation::ReleaseClaim(release)),
                (None, None) => "is empty",
                (Some(_), Some(_)) => "has two operations",
            };
            check.reject_field(
                &format!("operations[{index}]"),
                problem,
                "exactly one of createClaim, releaseClaim",
            )
        })
        .collect();
    asked.into_iter().collect()
}

impl RawOperation<'_> {
    /// Parses the batch operation at `index`. A claim without a name gets a name generated from `random`.
    fn parse_operation(
        self,
        index: usize,
        tenant: &Name,
        random: u128,
    ) -> Result<Operation, Problem> {
        match self {
            Self::CreateClaim(part) => {
                let operation = "createClaim";
                let path = BatchOperationPath { index, operation };
                let create: ClaimCreate = json::deserialize_subtree(part, path)?;
                let mut check = RequestValidator::with_path_prefix(path);
                let spec = create.parse_new_claim(&mut check, tenant, || generated_name(random));
                let spec = check.finish(spec)?;
                Ok(Operation::CreateClaim(Box::new(spec)))
            }
            Self::ReleaseClaim(part) => {
                let operation = "releaseClaim";
                let path = BatchOperationPath { index, operation };
                let release: ClaimRelease = json::deserialize_subtree(part, path)?;
                let mut check = RequestValidator::with_path_prefix(path);
                let name = check.parse_field("name", &release.name, parse::name);
                Ok(Operation::ReleaseClaim(command::ClaimRelease {
                    tenant: tenant.clone(),
                    name: check.finish(name)?,
                    generation: release.generation,
                }))
            }
        }
    }
}
