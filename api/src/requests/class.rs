//! Parses the request bodies that create and edit classes.

use ipam_types::class::{ClassChange, ClassEdit, ClassSpec};
use ipam_types::command::Command;
use ipam_types::name::Name;
use ipam_types::prefix::Family;

use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult};
pub use crate::views::class::ClassCreate;
use crate::{json, parse, patch};

impl ClassCreate {
    /// Parses the body into a command for `tenant`.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let name = check.parse_field("name", &document.name, parse::name);
        let family = match document.family {
            Some(family) => Ok(family),
            None => check.reject_field("family", "is missing", "IPv4, IPv6"),
        };
        let spec = document.parse_spec(&mut check, tenant, name, family);
        Ok(Command::ClassCreate(Box::new(check.finish(spec)?)))
    }

    /// Parses the fields that a new class and an edit have in common into a `ClassSpec`.
    fn parse_spec(
        &self,
        check: &mut RequestValidator,
        tenant: &Name,
        name: ValidationResult<Name>,
        family: ValidationResult<Family>,
    ) -> ValidationResult<ClassSpec> {
        let parent = check.parse_optional_field("parent", self.parent.as_deref(), parse::name);
        let pool_per = check.parse_list_field("poolPer", &self.pool_per, parse::name);
        let unique_within =
            check.parse_list_field("uniqueWithin", &self.unique_within, parse::name);
        let labels = check.validate_labels("labels", &self.labels);
        let annotations = check.validate_labels("annotations", &self.annotations);
        let description = check.validate_description("description", &self.description);
        Ok(ClassSpec {
            tenant: tenant.clone(),
            name: name?,
            family: family?,
            parent: parent?,
            pool_per: pool_per?,
            unique_within: unique_within?,
            min_prefix_length: self.min_prefix_length,
            max_prefix_length: self.max_prefix_length,
            default_prefix_length: self.default_prefix_length,
            reservations: self.reservations.map(Into::into),
            reclaim_policy: self.reclaim_policy,
            retention_seconds: self.retention_seconds,
            is_default: self.default,
            labels: labels?,
            annotations: annotations?,
            description: description?,
        })
    }
}

/// An edit of a class: a merge patch of [`ClassCreate`].
#[derive(Debug)]
pub struct ClassPatch;

impl ClassPatch {
    /// Parses the body into a command.
    pub fn parse(
        body: &[u8],
        tenant: &Name,
        class: &Name,
        if_revision: Option<u64>,
    ) -> Result<Command, Problem> {
        let (document, stated) =
            patch::decode_merge_patch::<ClassCreate>(body, ClassCreate::FIELDS, &["name"])?;
        let mut check = RequestValidator::default();
        let name = check.parse_optional_field(
            "name",
            stated.text_if_set("name", &document.name),
            parse::name,
        );
        // `Family::IPv4` is only a placeholder for `parse_spec`. `ClassChange::Family` below gets the family from the
        // patch.
        let spec = document.parse_spec(&mut check, tenant, Ok(class.clone()), Ok(Family::IPv4));
        let (name, spec) = check.finish(name.and_then(|name| Ok((name, spec?))))?;
        let reservations = stated.reservations_changes(spec.reservations);
        let labels = stated.labels_change("labels", spec.labels);
        let annotations = stated.labels_change("annotations", spec.annotations);
        let changes = stated.filter_present_changes([
            ("name", ClassChange::Name(name)),
            ("family", ClassChange::Family(document.family)),
            ("parent", ClassChange::Parent(spec.parent)),
            ("poolPer", ClassChange::PoolPer(spec.pool_per)),
            (
                "uniqueWithin",
                ClassChange::UniqueWithin(spec.unique_within),
            ),
            (
                "minPrefixLength",
                ClassChange::MinPrefixLength(spec.min_prefix_length),
            ),
            (
                "maxPrefixLength",
                ClassChange::MaxPrefixLength(spec.max_prefix_length),
            ),
            (
                "defaultPrefixLength",
                ClassChange::DefaultPrefixLength(spec.default_prefix_length),
            ),
            ("reservations", ClassChange::Reservations(reservations)),
            (
                "reclaimPolicy",
                ClassChange::ReclaimPolicy(spec.reclaim_policy),
            ),
            (
                "retentionSeconds",
                ClassChange::RetentionSeconds(spec.retention_seconds),
            ),
            ("default", ClassChange::IsDefault(spec.is_default)),
            ("labels", ClassChange::Labels(labels)),
            ("annotations", ClassChange::Annotations(annotations)),
            ("description", ClassChange::Description(spec.description)),
        ]);
        Ok(Command::ClassEdit(Box::new(ClassEdit {
            tenant: tenant.clone(),
            class: class.clone(),
            if_revision,
            changes,
        })))
    }
}
