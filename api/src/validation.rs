//! Validates the fields of a request body and converts them to the allocator's types, collecting all errors for one response.
//!
//! Invariant: [`ErrorReported`] is created only when an error is recorded, so a request without errors has all its values.

use std::fmt::{self, Display};
use std::ops::RangeInclusive;

use ipam_types::answer::FieldProblem;
use ipam_types::command;
use ipam_types::name::{
    self, DESCRIPTION_BYTES_MAX, LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX, LABELS_MAX,
};

use crate::fields;
use crate::parse::{self, ParseError, quote_truncated};
use crate::problem::Problem;

/// Maximum number of invalid fields that an error response lists. A body of a megabyte can have hundreds of thousands.
const PROBLEMS_SHOWN_MAX: usize = 100;

/// A valid value, or `ErrorReported` if a problem was recorded.
pub(crate) type ValidationResult<T> = Result<T, ErrorReported>;

/// Proof that the [`RequestValidator`] has recorded a problem.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ErrorReported(());

/// The path of an operation in a batch: `operations[3].createClaim`. It is formatted only for a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchOperationPath {
    pub(crate) index: usize,
    pub(crate) operation: &'static str,
}

impl Display for BatchOperationPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "operations[{}].{}", self.index, self.operation)
    }
}

/// Collects the validation errors of a request.
#[derive(Debug, Default)]
pub(crate) struct RequestValidator {
    /// The path of the batch operation that contains the fields, which precedes their names in errors. `None` for a
    /// whole document.
    prefix: Option<BatchOperationPath>,
    /// The recorded problems, up to `PROBLEMS_SHOWN_MAX`.
    problems: Vec<FieldProblem>,
    /// The number of further problems, which did not fit into `problems`.
    omitted_count: usize,
}

impl RequestValidator {
    /// Creates a validator for a batch operation, whose errors name their fields with `prefix`.
    pub(crate) fn with_path_prefix(prefix: BatchOperationPath) -> Self {
        Self {
            prefix: Some(prefix),
            ..Self::default()
        }
    }

    /// Ends the validation. Returns the value, or an `invalid_field` problem if any problem was recorded.
    pub(crate) fn finish<T>(self, value: ValidationResult<T>) -> Result<T, Problem> {
        match value {
            Ok(value) if self.problems.is_empty() => Ok(value),
            Ok(_) | Err(ErrorReported(())) => Err(Problem::invalid_fields_with_total(
                &self.problems,
                self.problem_count(),
            )),
        }
    }

    /// Records a field's problem and continues.
    pub(crate) fn record_problem(
        &mut self,
        field: &str,
        problem: impl Display,
        allowed: impl Display,
    ) {
        if self.problems.len() == PROBLEMS_SHOWN_MAX {
            self.omitted_count += 1;
            return;
        }
        let field = match self.prefix {
            None => field.to_owned(),
            Some(prefix) => format!("{prefix}.{field}"),
        };
        self.problems.push(FieldProblem {
            field,
            problem: problem.to_string(),
            allowed: allowed.to_string(),
        });
    }

    /// How many problems there are so far.
    fn problem_count(&self) -> usize {
        self.problems.len() + self.omitted_count
    }

    /// Records a field's problem, and returns `Err(ErrorReported)`.
    pub(crate) fn reject_field<T>(
        &mut self,
        field: &str,
        problem: impl Display,
        allowed: impl Display,
    ) -> ValidationResult<T> {
        self.record_problem(field, problem, allowed);
        Err(ErrorReported(()))
    }

    /// Parses a field: `check.parse_field("owner", text, parse::owner)`.
    pub(crate) fn parse_field<T>(
        &mut self,
        field: &str,
        text: &str,
        parse: impl FnOnce(&str) -> Result<T, ParseError>,
    ) -> ValidationResult<T> {
        parse(text).or_else(|wrong| self.reject_field(field, wrong.problem, wrong.allowed))
    }

    /// Parses an optional field with `parse`, and records a problem if it is invalid. An absent field gives `None`.
    pub(crate) fn parse_optional_field<T>(
        &mut self,
        field: &str,
        text: Option<&str>,
        parse: impl FnOnce(&str) -> Result<T, ParseError>,
    ) -> ValidationResult<Option<T>> {
        text.map(|text| self.parse_field(field, text, parse))
            .transpose()
    }

    /// Parses each text of a list field with `parse`, and records a problem for every invalid text, not only the first.
    pub(crate) fn parse_list_field<T>(
        &mut self,
        field: &str,
        texts: &[String],
        parse: impl Fn(&str) -> Result<T, ParseError>,
    ) -> ValidationResult<Vec<T>> {
        validate_each(texts, |index, text| {
            self.parse_field(&format!("{field}[{index}]"), text, &parse)
        })
    }

    /// Checks that an optional number is in the range `allowed`, and records a problem if it is not.
    pub(crate) fn validate_range<T: PartialOrd + Display>(
        &mut self,
        field: &str,
        number: Option<T>,
        allowed: RangeInclusive<T>,
    ) -> ValidationResult<Option<T>> {
        match number {
            Some(number) if !allowed.contains(&number) => self.reject_field(
                field,
                format_args!("is {number}"),
                format_args!("{} to {}", allowed.start(), allowed.end()),
            ),
            number => Ok(number),
        }
    }

    /// Refuses a list that is too long.
    pub(crate) fn validate_list_length(
        &mut self,
        field: &str,
        count: usize,
        max: usize,
    ) -> ValidationResult<()> {
        if count <= max {
            return Ok(());
        }
        let problem = format_args!("has {count} entries");
        self.reject_field(field, problem, format_args!("at most {max}"))
    }

    pub(crate) fn parse_pool_ref(
        &mut self,
        field: &str,
        pool: &fields::PoolRef,
    ) -> ValidationResult<command::PoolRef> {
        let Some(tenant) = &pool.tenant else {
            let name = self.parse_field(field, &pool.name, parse::name)?;
            return Ok(command::PoolRef { tenant: None, name });
        };
        let tenant = self.parse_field(&format!("{field}.tenant"), tenant, parse::name);
        let name = self.parse_field(&format!("{field}.name"), &pool.name, parse::name);
        Ok(command::PoolRef {
            tenant: Some(tenant?),
            name: name?,
        })
    }

    pub(crate) fn validate_labels(
        &mut self,
        field: &str,
        labels: &fields::Labels,
    ) -> ValidationResult<name::Labels> {
        let before = self.problem_count();
        // Do not return if there are too many labels, so that the labels themselves are checked too.
        let _noted = self.validate_list_length(field, labels.0.len(), LABELS_MAX);
        for (key, value) in labels.0.iter().take(LABELS_MAX) {
            if key.is_empty() || key.len() > LABEL_KEY_BYTES_MAX {
                let problem = format!(
                    "has the key {} of {} bytes",
                    quote_truncated(key),
                    key.len()
                );
                let allowed = format!("keys of 1 to {LABEL_KEY_BYTES_MAX} bytes");
                self.record_problem(field, problem, allowed);
            }
            let bytes_max = match key.as_str() {
                fields::SPEC_ANNOTATION | fields::METADATA_ANNOTATION if field == "annotations" => {
                    fields::LONG_ANNOTATION_BYTES_MAX
                }
                _ => LABEL_VALUE_BYTES_MAX,
            };
            if value.len() > bytes_max {
                let key: String = key.chars().take(LABEL_KEY_BYTES_MAX).collect();
                let problem = format!("has {} bytes", value.len());
                let allowed = format!("at most {bytes_max} bytes");
                self.record_problem(&format!("{field}.{key}"), problem, allowed);
            }
        }
        if self.problem_count() > before {
            return Err(ErrorReported(()));
        }
        Ok(labels.into())
    }

    pub(crate) fn validate_description(
        &mut self,
        field: &str,
        text: &str,
    ) -> ValidationResult<Box<str>> {
        if text.len() > DESCRIPTION_BYTES_MAX {
            let problem = format!("has {} bytes", text.len());
            let allowed = format!("at most {DESCRIPTION_BYTES_MAX} bytes");
            return self.reject_field(field, problem, allowed);
        }
        Ok(text.into())
    }
}

/// Runs `check` on every item, even after an item has failed, so that all problems are recorded.
pub(crate) fn validate_each<T, U>(
    items: &[T],
    mut check: impl FnMut(usize, &T) -> ValidationResult<U>,
) -> ValidationResult<Vec<U>> {
    let items = items.iter().enumerate();
    let checked: Vec<ValidationResult<U>> = items.map(|(index, item)| check(index, item)).collect();
    checked.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_lists_the_first_errors_and_counts_all() {
        for (count, shown) in [(100, 100), (101, 100), (350_000, 100)] {
            let mut check = RequestValidator::default();
            let found = check.parse_list_field("within", &vec![String::new(); count], parse::range);
            let problem = check.finish(found).unwrap_err();
            assert_eq!(problem.fields().len(), shown);
            let total = problem
                .facts
                .get("fieldsTotal")
                .and_then(serde_json::Value::as_u64);
            assert_eq!(total, (count > shown).then_some(count as u64));
            assert!(
                problem
                    .detail
                    .ends_with(&format!("And {} more.", count - 3))
            );
        }
    }
}
