//! The options of a request: query parameters, selectors, resource versions, and the body of a DELETE.
//!
//! Clients add parameters such as `timeout` to every request, so unknown ones are accepted, unlike in `/v1`.

use std::collections::BTreeMap;

use ipam_types::filter::LabelSelector;
use ipam_types::view::EventId;
use serde_json::Value;

use super::kind::Kind;
use super::schema::decode;
use super::status::Status;
use crate::parse::{self, quote_truncated};
use crate::selector;

/// Maximum number of requirements in a field selector.
const FIELD_REQUIREMENTS_MAX: usize = 16;
/// Maximum length of a field manager's name, as in Kubernetes.
const FIELD_MANAGER_BYTES_MAX: usize = 128;

/// The query parameters of a request.
#[derive(Debug, Default)]
pub struct Query(BTreeMap<String, String>);

/// Which objects a list or a watch is about.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// The namespace that an object must have. `None` selects all namespaces.
    pub namespace: Option<String>,
    /// The name that an object must have. `None` selects all names.
    pub name: Option<String>,
    /// Whether to include the aliases (former names) of pools. Kubernetes' garbage collector needs them, because it
    /// deletes the dependents of a name that it cannot get, or that disappears from its list.
    pub with_aliases: bool,
    /// Which released blocks to include.
    pub released_blocks: ReleasedBlocks,
    labels: LabelSelector,
    fields: Vec<FieldRequirement>,
}

/// Which released blocks a selection has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReleasedBlocks {
    /// All released blocks.
    #[default]
    All,
    /// Only the released blocks that the deletion of their namespace frees. This set depends on the current time, so a
    /// watch could not follow it.
    FreedWithNamespace,
    /// No released blocks. Kubernetes' namespace controller deletes the collection and then waits until the list is
    /// empty, so released blocks must not keep it waiting.
    None,
}

#[derive(Debug, Clone)]
struct FieldRequirement {
    pointer: String,
    value: String,
    is_equal: bool,
}

/// The `DeleteOptions` of a request.
#[derive(Debug, Default)]
pub struct Deletion {
    /// Whether the request is a dry run, which deletes nothing.
    pub is_dry_run: bool,
    /// The `uid` and `resourceVersion` that the object must have, each only if the client sent it.
    pub preconditions: Value,
}

impl Query {
    /// Parses a query string.
    ///
    /// # Errors
    /// 400 for a repeated parameter: a kube-apiserver may have authorized the request by its other value.
    pub fn parse(query: Option<&str>) -> Result<Self, Status> {
        let mut parameters = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
            if parameters
                .insert(name.to_string(), value.into_owned())
                .is_some()
            {
                return Err(Status::bad_request(format!(
                    "the parameter {} is stated twice; state it once",
                    quote_truncated(&name)
                )));
            }
        }
        Ok(Self(parameters))
    }

    /// Returns the value of a query parameter, or `None` if it is absent or empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0
            .get(name)
            .map(String::as_str)
            .filter(|text| !text.is_empty())
    }

    /// A boolean parameter.
    pub fn flag(&self, name: &str) -> Result<Option<bool>, Status> {
        match self.text(name) {
            None => Ok(None),
            Some("true" | "True" | "1") => Ok(Some(true)),
            Some("false" | "False" | "0") => Ok(Some(false)),
            Some(other) => Err(invalid_parameter_status(name, other, "true or false")),
        }
    }

    /// Parses a numeric query parameter. As in Kubernetes, the value 0 counts as absent.
    pub fn number(&self, name: &str) -> Result<Option<u64>, Status> {
        let number = self.text(name).map(|text| {
            parse::whole_number(text, 0, u64::MAX)
                .map_err(|_| invalid_parameter_status(name, text, "a whole number"))
        });
        Ok(number.transpose()?.filter(|number| *number > 0))
    }

    /// Whether `dryRun` is set.
    pub fn is_dry_run(&self) -> Result<bool, Status> {
        match self.text("dryRun") {
            None => Ok(false),
            Some("All") => Ok(true),
            Some(other) => Err(invalid_parameter_status("dryRun", other, "All")),
        }
    }

    /// Whether an unknown field makes the request fail, instead of causing a warning. Unlike in Kubernetes,
    /// `fieldValidation` defaults to `Strict`.
    pub fn is_strict(&self) -> Result<bool, Status> {
        match self.text("fieldValidation") {
            None | Some("Strict") => Ok(true),
            Some("Warn" | "Ignore") => Ok(false),
            Some(other) => Err(invalid_parameter_status(
                "fieldValidation",
                other,
                "Strict, Warn or Ignore",
            )),
        }
    }

    /// The parameter `fieldManager`.
    pub fn manager(&self) -> Result<Option<&str>, Status> {
        match self.text("fieldManager") {
            Some(name) if name.len() > FIELD_MANAGER_BYTES_MAX => Err(invalid_parameter_status(
                "fieldManager",
                name,
                "at most 128 bytes",
            )),
            name => Ok(name),
        }
    }

    /// The parameter `resourceVersion`.
    pub fn resource_version(&self) -> Result<Option<EventId>, Status> {
        let parse = |text| {
            position(text).ok_or_else(|| {
                invalid_parameter_status(
                    "resourceVersion",
                    text,
                    "a resourceVersion from this server",
                )
            })
        };
        self.text("resourceVersion").map(parse).transpose()
    }

    /// Builds a `Selection` from the parameters `labelSelector` and `fieldSelector`, for one namespace or, with `None`,
    /// for all.
    pub fn selection(&self, kind: &Kind, namespace: Option<&str>) -> Result<Selection, Status> {
        let labels = selector::parse_label_selector(self.text("labelSelector").unwrap_or_default());
        let mut selection = Selection {
            namespace: namespace.map(str::to_owned),
            labels: labels.map_err(|wrong| wrong.into_parameter_problem("labelSelector"))?,
            ..Selection::default()
        };
        let text = self.text("fieldSelector").unwrap_or_default();
        let refused = || {
            let fields = [
                &["metadata.name", "metadata.namespace"][..],
                kind.selectable,
            ]
            .concat()
            .join(", ");
            invalid_parameter_status(
                "fieldSelector",
                text,
                &format!("FIELD=VALUE or FIELD!=VALUE with {fields}"),
            )
        };
        for term in text.split(',').filter(|term| !term.is_empty()) {
            let (field, value, is_equal) = match (
                term.split_once("!="),
                term.split_once("==").or_else(|| term.split_once('=')),
            ) {
                (Some((field, value)), _) => (field, value, false),
                (None, Some((field, value))) => (field, value, true),
                (None, None) => return Err(refused()),
            };
            let is_known = matches!(field, "metadata.name" | "metadata.namespace")
                || kind.selectable.contains(&field);
            if !is_known
                || value.contains(['\\', '='])
                || selection.fields.len() == FIELD_REQUIREMENTS_MAX
            {
                return Err(refused());
            }
            let value = value.to_owned();
            match (field, is_equal) {
                ("metadata.name", true) if selection.name.is_none() => selection.name = Some(value),
                ("metadata.namespace", true) if selection.namespace.is_none() => {
                    selection.namespace = Some(value);
                }
                _ => selection.fields.push(FieldRequirement {
                    pointer: format!("/{}", field.replace('.', "/")),
                    value,
                    is_equal,
                }),
            }
        }
        Ok(selection)
    }

    /// The options of a DELETE, from the query and the body.
    pub fn deletion(&self, body: &[u8]) -> Result<Deletion, Status> {
        let mut deletion = Deletion {
            is_dry_run: self.is_dry_run()?,
            ..Deletion::default()
        };
        let mut orphans = self.text("propagationPolicy") == Some("Orphan")
            || self.flag("orphanDependents")? == Some(true);
        let options = if body.is_empty() {
            Value::Null
        } else {
            decode(body)?
        };
        if !options.is_null() && !options.is_object() {
            return Err(Status::bad_request(
                "the body is not an object; send DeleteOptions, or no body",
            ));
        }
        for (field, value) in options.as_object().into_iter().flatten() {
            let is_precondition = |(key, value): (&String, &Value)| {
                matches!(key.as_str(), "uid" | "resourceVersion")
                    && (value.is_string() || value.is_null())
            };
            match (field.as_str(), value) {
                (_, Value::Null) | ("apiVersion" | "gracePeriodSeconds", _) => {}
                ("kind", kind) if kind == "DeleteOptions" => {}
                ("dryRun", Value::Array(modes)) if modes.iter().all(|mode| mode == "All") => {
                    deletion.is_dry_run |= !modes.is_empty();
                }
                ("preconditions", Value::Object(fields)) if fields.iter().all(is_precondition) => {
                    deletion.preconditions = value.clone();
                }
                ("propagationPolicy", policy)
                    if policy == "Background" || policy == "Foreground" => {}
                ("propagationPolicy", policy) if policy == "Orphan" => orphans = true,
                ("orphanDependents", Value::Bool(flag)) => orphans |= flag,
                _ => {
                    let allowed = "dryRun: [All], preconditions with uid and resourceVersion, propagationPolicy, gracePeriodSeconds";
                    return Err(Status::bad_request(format!(
                        "the delete option {} is unknown or invalid; allowed: {allowed}",
                        quote_truncated(field)
                    )));
                }
            }
        }
        if orphans {
            return Err(Status::bad_request(
                "orphaning needs finalizers, which are not supported; remove the ownerReferences of the dependents, and delete without --cascade=orphan",
            ));
        }
        Ok(deletion)
    }
}

impl Selection {
    /// Returns a selection of the one object with this namespace and name, which may be a pool's alias.
    pub fn one(namespace: Option<&str>, name: &str) -> Self {
        Self {
            namespace: namespace.map(str::to_owned),
            name: Some(name.to_owned()),
            with_aliases: true,
            ..Self::default()
        }
    }

    /// Whether an object has the selected namespace and name.
    pub fn names(&self, object: &Value) -> bool {
        let is = |field: &str, wanted: &Option<String>| {
            wanted.as_ref().is_none_or(|wanted| {
                object["metadata"][field].as_str().unwrap_or_default() == wanted
            })
        };
        is("namespace", &self.namespace) && is("name", &self.name)
    }

    /// Whether an object is selected.
    pub fn matches(&self, object: &Value) -> bool {
        let holds = |requirement: &FieldRequirement| {
            let value = object.pointer(&requirement.pointer).and_then(Value::as_str);
            (value.unwrap_or_default() == requirement.value) == requirement.is_equal
        };
        self.names(object)
            && self.fields.iter().all(holds)
            && self.matches_labels(|key| object["metadata"]["labels"][key].as_str())
    }

    /// Whether the label selector accepts an object with these labels.
    pub fn matches_labels<'l>(&self, label: impl Fn(&str) -> Option<&'l str>) -> bool {
        self.labels.matches(label)
    }

    /// Whether the field selector could accept an object whose field at the JSON `pointer` is either `value` or unset.
    pub fn may_match_field(&self, pointer: &str, value: &str) -> bool {
        let mut required =
            (self.fields.iter()).filter(|field| field.is_equal && field.pointer == pointer);
        required.all(|field| field.value.is_empty() || field.value == value)
    }

    /// Whether the field selector tests anything besides a single name and a single namespace.
    pub fn depends_on_fields(&self) -> bool {
        !self.fields.is_empty()
    }
}

/// Formats a position in the history as a `resourceVersion`. The end of a revision is written as `REVISION`. A position
/// inside a revision that changes several objects is `REVISION.ORDINAL`, so that a watch that is cut off there resumes
/// with the next event.
pub fn resource_version(position: EventId) -> String {
    if position == EventId::end_of(position.revision) {
        position.revision.to_string()
    } else {
        format!("{}.{}", position.revision, position.ordinal)
    }
}

/// The position that a `resourceVersion` stands for.
pub fn position(resource_version: &str) -> Option<EventId> {
    Some(match resource_version.split_once('.') {
        None => EventId::end_of(resource_version.parse().ok()?),
        Some((revision, ordinal)) => EventId {
            revision: revision.parse().ok()?,
            ordinal: ordinal.parse().ok()?,
        },
    })
}

fn invalid_parameter_status(parameter: &str, given: &str, allowed: &str) -> Status {
    Status::bad_request(format!(
        "the parameter {parameter} is {}; allowed: {allowed}",
        quote_truncated(given)
    ))
}
