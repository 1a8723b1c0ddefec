//! Splits a query string and validates it against its operation's parameters.
//!
//! Names and ranges come from the [`routes`] table, so the documented parameters are exactly the accepted ones.

use ipam_types::filter::LabelSelector;
use serde::Deserialize;
use serde::de::IntoDeserializer;
use serde::de::value::{Error, StrDeserializer};

use crate::parse::{self, ParseError};
use crate::problem::Problem;
use crate::routes::{self, Parameter, ParameterLocation, Values};
use crate::selector;

/// The names and values in a query string. Each parameter is known to the operation, occurs once, and is within its
/// bounds.
pub(super) struct QueryParameters(Vec<(&'static str, String)>);

impl QueryParameters {
    /// Reads the query string of an operation.
    pub(super) fn for_operation(operation: &str, query: Option<&str>) -> Result<Self, Problem> {
        let operation = routes::operation(operation).expect("the operation is in the table");
        Self::parse(query, operation.parameters)
    }

    pub(super) fn parse(
        query: Option<&str>,
        known: &[&'static [Parameter]],
    ) -> Result<Self, Problem> {
        let known = || {
            known
                .iter()
                .copied()
                .flatten()
                .filter(|one| one.place == ParameterLocation::Query)
        };
        let mut pairs: Vec<(&str, String)> = Vec::new();
        for (key, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
            let Some(parameter) = known().find(|one| one.name == key) else {
                let names: Vec<&str> = known().map(|one| one.name).collect();
                let allowed = match names.as_slice() {
                    [] => "none: this operation has no parameters".to_owned(),
                    names => names.join(", "),
                };
                let key: String = key.chars().take(64).collect();
                let problem = "is not a parameter of this operation";
                return Err(Problem::invalid_parameter(&key, problem, allowed));
            };
            if pairs.iter().any(|(earlier, _)| *earlier == key) {
                let allowed = "each parameter once";
                return Err(Problem::invalid_parameter(&key, "is stated twice", allowed));
            }
            check_parameter_value(parameter.values, &value)
                .map_err(|wrong| wrong.into_parameter_problem(&key))?;
            pairs.push((parameter.name, value.into_owned()));
        }
        Ok(Self(pairs))
    }

    pub(super) fn text(&self, parameter: &str) -> Option<&str> {
        let mut pairs = self.0.iter();
        let (_, value) = pairs.find(|(key, _)| *key == parameter)?;
        Some(value)
    }

    /// Parses a parameter's value with `parse`. Returns `None` if the parameter is absent.
    pub(super) fn parse_value<T>(
        &self,
        parameter: &str,
        parse: impl FnOnce(&str) -> Result<T, ParseError>,
    ) -> Result<Option<T>, Problem> {
        let value = self.text(parameter).map(parse).transpose();
        value.map_err(|wrong| wrong.into_parameter_problem(parameter))
    }

    /// Returns a numeric parameter, or `None` if it is absent. The value was already checked against the route table's
    /// bounds, which must fit `T`.
    pub(super) fn number<T: TryFrom<u64>>(&self, parameter: &str) -> Option<T> {
        let number: u64 = self.text(parameter)?.parse().ok()?;
        number.try_into().ok()
    }

    /// Returns a parameter as the variant of `T` with that name, or `None` if the parameter is absent.
    pub(super) fn enum_value<'a, T: Deserialize<'a>>(&'a self, parameter: &str) -> Option<T> {
        let word: StrDeserializer<'a, Error> = self.text(parameter)?.into_deserializer();
        T::deserialize(word).ok()
    }

    pub(super) fn flag(&self, parameter: &str) -> bool {
        self.text(parameter) == Some("true")
    }

    pub(super) fn label_selector(&self) -> Result<LabelSelector, Problem> {
        let selector = self.parse_value("labelSelector", selector::parse_label_selector)?;
        Ok(selector.unwrap_or_default())
    }

    /// Returns the list's filter parameters as sorted `name=value` strings, which identify the list. Parameters for
    /// paging and consistency are left out.
    pub(super) fn canonical_filters(&self) -> Vec<String> {
        let no_filters = [
            "limit",
            "pageToken",
            "consistency",
            "maxStalenessMs",
            "fromRevision",
        ];
        let filters = self.0.iter().filter(|(key, _)| !no_filters.contains(key));
        let mut filters: Vec<String> = filters
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        filters.sort();
        filters
    }
}

/// Checks a value against the route table.
fn check_parameter_value(allowed: Values, text: &str) -> Result<(), ParseError> {
    let words = match allowed {
        Values::Text | Values::Needed => return Ok(()),
        Values::Number { min, max } => return parse::whole_number(text, min, max).map(|_| ()),
        Values::Flag => &["true", "false"],
        Values::Words(words) => words,
    };
    if words.contains(&text) {
        return Ok(());
    }
    Err(ParseError::new(text, words.join(", ")))
}
