//! Turns requests that create or edit a pool into commands. The fields are declared in `crate::pool`.

use std::collections::BTreeMap;

use ipam_types::command::{ChildBlock, Command, PoolCidr, PoolSource, SPACE_DEFAULT};
use ipam_types::edit::PoolEdit;
use ipam_types::name::Name;
use utoipa::PartialSchema;

use crate::fields::PoolRef;
pub use crate::pool::PoolCreate;
use crate::pool::lists::parse_pool_cidrs;
use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult};
use crate::{json, parse, patch};

impl PoolCreate {
    /// Every field that a request may set, with its JSON Schema type (`boolean`, `integer`, …) if it has just one.
    pub fn field_types() -> BTreeMap<String, Option<String>> {
        let schema = serde_json::to_value(Self::schema()).expect("a schema is JSON");
        let fields = schema["properties"].as_object().into_iter().flatten();
        fields
            .filter(|(field, _)| *field != "status")
            .map(|(field, schema)| {
                // The schema of an optional field has the type `[TYPE, "null"]`, so take the first entry.
                let kind = schema["type"].get(0).unwrap_or(&schema["type"]);
                (field.clone(), kind.as_str().map(str::to_owned))
            })
            .collect()
    }

    /// Parses the body into a command for `tenant`.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let name = check.parse_field("name", &document.name, parse::name);
        let cidrs = parse_pool_cidrs(&mut check, &document.cidrs);
        for (field, is_stated) in [
            ("dhcpGraceSeconds", document.dhcp_grace_seconds.is_some()),
            ("reclaim", !document.reclaim.is_empty()),
        ] {
            if is_stated {
                check.record_problem(field, "is set for a new pool", "only in an edit");
            }
        }
        let source = document.parse_source(&mut check, cidrs.clone());
        let spec = document.parse_spec(&mut check, tenant, name, source);
        let spec = spec.and_then(|mut spec| {
            if document.parent.is_some() {
                spec.child_cidrs = cidrs?;
            }
            Ok(spec)
        });
        check
            .finish(spec)
            .map(|spec| Command::PoolCreate(Box::new(spec)))
    }

    fn parse_source(
        &self,
        check: &mut RequestValidator,
        cidrs: ValidationResult<Vec<PoolCidr>>,
    ) -> ValidationResult<PoolSource> {
        match (&self.parent, self.cidrs.is_empty()) {
            (None, false) => self.parse_root_source(check, cidrs),
            (Some(parent), _) => self.parse_child_source(check, parent, cidrs),
            (None, true) => check.reject_field(
                "cidrs",
                "is missing",
                "the cidrs of a root pool, or the parent of a child pool",
            ),
        }
    }

    fn parse_root_source(
        &self,
        check: &mut RequestValidator,
        cidrs: ValidationResult<Vec<PoolCidr>>,
    ) -> ValidationResult<PoolSource> {
        let of_children = [
            ("prefixLength", self.prefix_length.is_some()),
            ("cidr", self.cidr.is_some()),
            ("owner", self.owner.is_some()),
            ("keepEmptySeconds", self.keep_empty_seconds.is_some()),
        ];
        for (field, _) in of_children.iter().filter(|(_, stated)| *stated) {
            check.record_problem(field, "is set for a root pool", "only with parent");
        }
        let space = self.space.as_deref().unwrap_or(SPACE_DEFAULT);
        let space = check.parse_field("space", space, parse::name);
        Ok(PoolSource::Root {
            space: Some(space?),
            cidrs: cidrs?,
        })
    }

    fn parse_child_source(
        &self,
        check: &mut RequestValidator,
        parent: &PoolRef,
        cidrs: ValidationResult<Vec<PoolCidr>>,
    ) -> ValidationResult<PoolSource> {
        if self.space.is_some() {
            let allowed = "only for a root pool; a child has its parent's";
            check.record_problem("space", "is set for a child pool", allowed);
        }
        let parent = check.parse_pool_ref("parent", parent);
        let cidr = check.parse_optional_field("cidr", self.cidr.as_deref(), parse::cidr);
        let listed = cidrs?.first().map(|first| ChildBlock::Cidr(first.cidr));
        let block = match (self.prefix_length, cidr?) {
            (Some(_), _) | (_, Some(_)) if listed.is_some() => {
                let allowed = "one of prefixLength, cidr and cidrs";
                check.reject_field(
                    "cidrs",
                    "is set together with prefixLength or cidr",
                    allowed,
                )
            }
            (Some(length), None) => Ok(ChildBlock::Length(length)),
            (None, Some(cidr)) => Ok(ChildBlock::Cidr(cidr)),
            (None, None) => {
                let allowed = "prefixLength or cidr, for a child pool";
                listed.map_or_else(
                    || check.reject_field("prefixLength", "is missing", allowed),
                    Ok,
                )
            }
            (Some(_), Some(_)) => {
                let allowed = "either prefixLength or cidr";
                check.reject_field("cidr", "is set together with prefixLength", allowed)
            }
        };
        Ok(PoolSource::Child {
            parent: parent?,
            block: block?,
        })
    }
}

/// An edit of a pool: a merge patch of [`PoolCreate`].
#[derive(Debug)]
pub struct PoolPatch;

impl PoolPatch {
    /// Parses the body into a command.
    pub fn parse(
        body: &[u8],
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<Command, Problem> {
        let (document, stated) =
            patch::decode_merge_patch::<PoolCreate>(body, PoolCreate::FIELDS, &["name"])?;
        let mut check = RequestValidator::default();
        let changes = document.parse_changes(&mut check, &stated, tenant, pool);
        Ok(Command::PoolEdit(Box::new(PoolEdit {
            tenant: tenant.clone(),
            pool: pool.clone(),
            if_revision,
            changes: check.finish(changes)?,
        })))
    }
}
