//! The `poolSelector` field of a claim, which selects pools by label in the format of a Kubernetes label selector.

use std::collections::BTreeMap;

use ipam_types::command;
use ipam_types::filter::{LabelRequirement, LabelSelector};
use ipam_types::name::{LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX, Name};
use ipam_types::prefix::Family;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::diff::PatchableField;
use crate::fields::Labels;
use crate::parse::{self, quote_truncated};
use crate::problem::Problem;
use crate::selector::{self, LABEL_REQUIREMENTS_MAX};
use crate::validation::{RequestValidator, ValidationResult, validate_each};

/// Selects by their labels the pools that may serve a claim. The matching pools are tried in order of `priority`, then
/// name, until one can serve the claim.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PoolSelector {
    /// Labels that the pool must have, with exactly these values.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub match_labels: Labels,
    /// Further requirements on the pool's labels, all of which must hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub match_expressions: Vec<MatchExpression>,
    /// The address family that the pool must have. If absent, pools of both families can match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = crate::inline_schemas::Family)]
    pub family: Option<Family>,
    /// The tenant among whose shared pools to select. Defaults to the claim's own tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

/// A requirement on one label of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MatchExpression {
    /// The key of the label to test.
    pub key: String,
    /// The test to apply to the label.
    pub operator: MatchOperator,
    /// The values with which the label is compared. Required for `In` and `NotIn`, and not allowed for the other
    /// operators.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
}

/// A test on a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum MatchOperator {
    /// The label has one of the values.
    In,
    /// The label is absent or has none of the values.
    NotIn,
    /// The label is present.
    Exists,
    /// The label is absent.
    DoesNotExist,
}

impl PatchableField for PoolSelector {}

impl PoolSelector {
    /// Parses the `labelSelector` syntax: `app=web,tier!=db,zone in (a,b)`.
    ///
    /// # Errors
    /// `invalid_parameter`, with the allowed syntax.
    pub fn of_text(text: &str) -> Result<Self, Problem> {
        let labels = selector::parse_label_selector(text);
        let labels = labels.map_err(|wrong| wrong.into_parameter_problem("labelSelector"))?;
        Ok(Self::from(&command::PoolSelector {
            tenant: None,
            family: None,
            labels,
        }))
    }
}

impl From<&command::PoolSelector> for PoolSelector {
    /// Converts a stored selector for a response. An `In` requirement with a single value is shown in `matchLabels`,
    /// even if the client wrote it as an expression.
    fn from(selector: &command::PoolSelector) -> Self {
        let LabelSelector { requirements } = &selector.labels;
        let mut match_labels = BTreeMap::new();
        let mut match_expressions = Vec::new();
        for requirement in requirements {
            match requirement {
                LabelRequirement::In(key, values)
                    if values.len() == 1 && !match_labels.contains_key(&**key) =>
                {
                    let value = values.first().map(ToString::to_string);
                    match_labels.insert(key.to_string(), value.unwrap_or_default());
                }
                other => match_expressions.push(MatchExpression::from(other)),
            }
        }
        Self {
            match_labels: Labels(match_labels),
            match_expressions,
            family: selector.family,
            tenant: selector.tenant.as_ref().map(Name::to_string),
        }
    }
}

impl From<&LabelRequirement> for MatchExpression {
    fn from(requirement: &LabelRequirement) -> Self {
        let (key, operator, values) = match requirement {
            LabelRequirement::In(key, values) => (key, MatchOperator::In, &**values),
            LabelRequirement::NotIn(key, values) => (key, MatchOperator::NotIn, &**values),
            LabelRequirement::Exists(key) => (key, MatchOperator::Exists, &[][..]),
            LabelRequirement::Absent(key) => (key, MatchOperator::DoesNotExist, &[][..]),
        };
        Self {
            key: key.to_string(),
            operator,
            values: values.iter().map(ToString::to_string).collect(),
        }
    }
}

impl PoolSelector {
    /// Parses the field `poolSelector`. The requirements are sorted and deduplicated, so that equivalent selectors
    /// compare equal however they were written.
    pub(crate) fn parse_selector(
        &self,
        check: &mut RequestValidator,
    ) -> ValidationResult<Box<command::PoolSelector>> {
        let tenant = self.tenant.as_deref();
        let tenant = check.parse_optional_field("poolSelector.tenant", tenant, parse::name);
        let labels = check.validate_labels("poolSelector.matchLabels", &self.match_labels);
        let field = "poolSelector.matchExpressions";
        check.validate_list_length(field, self.match_expressions.len(), LABEL_REQUIREMENTS_MAX)?;
        let expressions = validate_each(&self.match_expressions, |index, expression| {
            expression.parse_requirement(check, &format!("{field}[{index}]"))
        });
        let pairs = labels?.into_iter();
        let equal = pairs.map(|(key, value)| LabelRequirement::In(key, vec![value]));
        let mut requirements: Vec<_> = equal.chain(expressions?).collect();
        requirements.sort();
        requirements.dedup();
        Ok(Box::new(command::PoolSelector {
            tenant: tenant?,
            family: self.family,
            labels: LabelSelector { requirements },
        }))
    }
}

impl MatchExpression {
    fn parse_requirement(
        &self,
        check: &mut RequestValidator,
        field: &str,
    ) -> ValidationResult<LabelRequirement> {
        let key = &self.key;
        if key.is_empty() || key.len() > LABEL_KEY_BYTES_MAX {
            let problem = format!("is {}", quote_truncated(key));
            let allowed = format!("1 to {LABEL_KEY_BYTES_MAX} bytes");
            return check.reject_field(&format!("{field}.key"), problem, allowed);
        }
        let mut values: Vec<Box<str>> = self.values.iter().map(|one| one.as_str().into()).collect();
        let takes_values = matches!(self.operator, MatchOperator::In | MatchOperator::NotIn);
        let is_valid = values.len() <= LABEL_REQUIREMENTS_MAX
            && values.is_empty() != takes_values
            && values
                .iter()
                .all(|value| value.len() <= LABEL_VALUE_BYTES_MAX);
        if !is_valid {
            let problem = format!("has {} entries", values.len());
            let allowed = if takes_values {
                format!(
                    "1 to {LABEL_REQUIREMENTS_MAX} values of at most {LABEL_VALUE_BYTES_MAX} bytes"
                )
            } else {
                format!("no values with the operator {:?}", self.operator)
            };
            return check.reject_field(&format!("{field}.values"), problem, allowed);
        }
        values.sort();
        values.dedup();
        let key = Box::from(key.as_str());
        Ok(match self.operator {
            MatchOperator::In => LabelRequirement::In(key, values),
            MatchOperator::NotIn => LabelRequirement::NotIn(key, values),
            MatchOperator::Exists => LabelRequirement::Exists(key),
            MatchOperator::DoesNotExist => LabelRequirement::Absent(key),
        })
    }
}
