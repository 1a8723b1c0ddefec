//! Request bodies that change the address plan, and grow, hand over, rename and move a claim.

use ipam_types::command::{self, Command};
use ipam_types::name::{LABEL_VALUE_BYTES_MAX, Name};
use ipam_types::plan::{PLAN_PARTS_MAX, PlanAction, PlanChange, PoolPlace};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::fields::PoolRef;
use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult};
use crate::{json, parse};

/// The pool in the path of a request, and whether the request is a dry run.
#[derive(Debug, Clone)]
pub struct PlanTarget {
    /// The tenant in the request's path.
    pub tenant: Name,
    /// The pool in the request's path.
    pub pool: Name,
    /// Whether the request is a dry run, which only previews the change.
    pub dry_run: bool,
}

/// Declares the request types for changes of the address plan. Each gets the field `atRevision` and a `parse` function.
macro_rules! plan_requests {
    ($($(#[$doc:meta])* $request:ident { $($fields:tt)* })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct $request {
            $($fields)*
            /// The `atRevision` from the response to a dry run of this change. If set, the change is refused if a pool
            /// or claim that it affects has changed since that revision.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub at_revision: Option<u64>,
        }

        impl $request {
            /// Parses the body into a command.
            pub fn parse(body: &[u8], target: PlanTarget) -> Result<Command, Problem> {
                parse_plan_change(body, target, |document: &Self, check| {
                    Ok((document.parse_action(check)?, document.at_revision))
                })
            }
        }
    )*};
}

plan_requests! {
    /// A request to resize a pool. Set either `cidrs` or `prefixLength`.
    PoolResize {
        /// All CIDRs that the pool is to have. A child pool takes the new addresses from its parent.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub cidrs: Vec<String>,
        /// The new prefix length of a pool that has only one CIDR. The CIDR grows in place, or shrinks to a CIDR that
        /// contains its allocations.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub prefix_length: Option<u8>,
    }
    /// A request to split a pool into smaller pools, its parts, which replace it.
    PoolSplit {
        /// The prefix length of the parts. A split may create at most 256 parts.
        pub prefix_length: u8,
        /// Whether each part becomes a subnet with its own gateway. By default, hosts keep their subnet mask and
        /// gateway.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub routed: bool,
        /// The names of the parts, in order of address. Defaults to the pool's name followed by `-1`, `-2` and so on.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub names: Vec<String>,
    }
    /// A request to merge other pools into the pool in the request's path, which keeps its own settings.
    PoolMerge {
        /// The names of the pools to absorb; at most 255. They must be children of the pool in the path, or its
        /// siblings. Root pools of the same space count as siblings.
        pub pools: Vec<String>,
    }
    /// A request to move a pool with its claims and child pools. Without `parent`, the pool becomes a root pool.
    PoolMove {
        /// The new parent, a pool of the same tenant.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub parent: Option<String>,
        /// The address space in which the pool becomes a root pool. Defaults to the pool's current space. Not allowed
        /// with `parent`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub space: Option<String>,
        /// Whether the move may take the pool's CIDRs from its former ancestors, and add them to its new ancestors.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub resize_parents: bool,
    }
    /// A request to insert a new pool, named in the request's path, above the existing pools and claims that lie in its
    /// CIDRs.
    PoolInsert {
        /// The CIDRs of the new pool.
        pub cidrs: Vec<String>,
        /// The new pool's parent, which currently has the pools and claims in `cidrs`. Omit it to insert a root pool
        /// above other root pools.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub parent: Option<String>,
        /// The address space of a new root pool. Defaults to `default`. Not allowed with `parent`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub space: Option<String>,
    }
    /// A request to rename a pool. The old name stays as an alias.
    PoolRename {
        /// The pool's new name.
        pub name: String,
    }
}

/// A request to widen a claim's block in place.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimGrow {
    /// The new prefix length of the claim's block. It must be shorter than the current one.
    pub prefix_length: u8,
    /// The claim's current generation.
    pub generation: u64,
}

/// A request to give a claim to another owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimHandover {
    /// The claim's new owner.
    pub owner: String,
    /// The claim's current generation.
    pub generation: u64,
}

/// A request to give a claim another name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimRename {
    /// The claim's new name.
    pub name: String,
    /// The claim's current generation.
    pub generation: u64,
    /// The value of the claim's annotation `terraform.ipamd/marker`, which the Terraform provider sends. A claim that
    /// Terraform manages is renamed only if the request has this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marker: Option<String>,
}

/// A request to give a claim another block. Set `pool`, `cidr` or both.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimMove {
    /// The pool from which the claim gets its new block. Defaults to the pool that contains `cidr` in the claim's
    /// address space.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolRef>,
    /// The new block or address. By default, the pool chooses a block of the same size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cidr: Option<String>,
    /// The claim's current generation.
    pub generation: u64,
}

fn parse_plan_change<T: DeserializeOwned>(
    body: &[u8],
    target: PlanTarget,
    read: impl FnOnce(&T, &mut RequestValidator) -> ValidationResult<(PlanAction, Option<u64>)>,
) -> Result<Command, Problem> {
    let mut check = RequestValidator::default();
    let found = read(&json::decode_body(body)?, &mut check);
    let (action, at_revision) = check.finish(found)?;
    Ok(Command::PlanChange(Box::new(PlanChange {
        tenant: target.tenant,
        pool: target.pool,
        action,
        at_revision,
        preview: target.dry_run,
    })))
}

impl PoolResize {
    fn parse_action(&self, check: &mut RequestValidator) -> ValidationResult<PlanAction> {
        const EXPECTED_CIDRS_OR_LENGTH: &str = "either cidrs or prefixLength";
        check.validate_list_length("cidrs", self.cidrs.len(), PLAN_PARTS_MAX)?;
        match (&*self.cidrs, self.prefix_length) {
            ([], None) => check.reject_field("cidrs", "is missing", EXPECTED_CIDRS_OR_LENGTH),
            ([], Some(length)) => Ok(PlanAction::ResizeTo(length)),
            (cidrs, None) => check
                .parse_list_field("cidrs", cidrs, parse::cidr)
                .map(PlanAction::Resize),
            (_, Some(_)) => check.reject_field(
                "prefixLength",
                "is set together with cidrs",
                EXPECTED_CIDRS_OR_LENGTH,
            ),
        }
    }
}

impl PoolSplit {
    fn parse_action(&self, check: &mut RequestValidator) -> ValidationResult<PlanAction> {
        check.validate_list_length("names", self.names.len(), PLAN_PARTS_MAX)?;
        Ok(PlanAction::Split {
            length: self.prefix_length,
            routed: self.routed,
            names: check.parse_list_field("names", &self.names, parse::name)?,
        })
    }
}

impl PoolMerge {
    fn parse_action(&self, check: &mut RequestValidator) -> ValidationResult<PlanAction> {
        check.validate_list_length("pools", self.pools.len(), PLAN_PARTS_MAX - 1)?;
        check
            .parse_list_field("pools", &self.pools, parse::name)
            .map(PlanAction::Merge)
    }
}

impl PoolMove {
    fn parse_action(&self, check: &mut RequestValidator) -> ValidationResult<PlanAction> {
        Ok(PlanAction::Move {
            to: parse_pool_placement(check, self.parent.as_deref(), self.space.as_deref())?,
            resize_parents: self.resize_parents,
        })
    }
}

impl PoolInsert {
    fn parse_action(&self, check: &mut RequestValidator) -> ValidationResult<PlanAction> {
        check.validate_list_length("cidrs", self.cidrs.len(), PLAN_PARTS_MAX)?;
        let at = parse_pool_placement(check, self.parent.as_deref(), self.space.as_deref());
        let cidrs = check.parse_list_field("cidrs", &self.cidrs, parse::cidr)?;
        Ok(PlanAction::Insert { at: at?, cidrs })
    }
}

impl PoolRename {
    fn parse_action(&self, check: &mut RequestValidator) -> ValidationResult<PlanAction> {
        check
            .parse_field("name", &self.name, parse::name)
            .map(PlanAction::Rename)
    }
}

fn parse_pool_placement(
    check: &mut RequestValidator,
    parent: Option<&str>,
    space: Option<&str>,
) -> ValidationResult<PoolPlace> {
    match (parent, space) {
        (None, space) => check
            .parse_optional_field("space", space, parse::name)
            .map(PoolPlace::Top),
        (Some(parent), None) => check
            .parse_field("parent", parent, parse::name)
            .map(PoolPlace::Below),
        (Some(_), Some(_)) => {
            let allowed = "only for a root pool; a child has its parent's";
            check.reject_field("space", "is set together with parent", allowed)
        }
    }
}

impl ClaimGrow {
    /// Parses the body into a command for a claim of `tenant`.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        Ok(Command::ClaimGrow(command::ClaimGrow {
            tenant: tenant.clone(),
            name: claim.clone(),
            generation: document.generation,
            prefix_length: document.prefix_length,
        }))
    }
}

impl ClaimHandover {
    /// Parses the body into a command for a claim of `tenant`.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let owner = check.parse_field("owner", &document.owner, parse::owner);
        Ok(Command::ClaimHandover(command::ClaimHandover {
            tenant: tenant.clone(),
            name: claim.clone(),
            generation: document.generation,
            owner: check.finish(owner)?,
        }))
    }
}

impl ClaimRename {
    /// Parses the body into a command for a claim of `tenant`.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let new_name = check.parse_field("name", &document.name, parse::name);
        // Drop a marker that is longer than an annotation's value can be. It could not match, and must not enlarge the
        // log entry.
        let marker = document
            .marker
            .filter(|it| it.len() <= LABEL_VALUE_BYTES_MAX);
        Ok(Command::ClaimRename(Box::new(command::ClaimRename {
            tenant: tenant.clone(),
            name: claim.clone(),
            generation: document.generation,
            new_name: check.finish(new_name)?,
            marker: marker.map(Box::from),
        })))
    }
}

impl ClaimMove {
    /// Parses the body into a command for a claim of `tenant`.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        if document.pool.is_none() && document.cidr.is_none() {
            check.record_problem("pool", "is missing", "pool, cidr or both");
        }
        let pool = document.pool.as_ref();
        let pool = pool.map(|it| check.parse_pool_ref("pool", it)).transpose();
        let cidr = check.parse_optional_field("cidr", document.cidr.as_deref(), parse::block);
        let (pool, cidr) = check.finish(pool.and_then(|pool| Ok((pool, cidr?))))?;
        Ok(Command::ClaimMove(Box::new(command::ClaimMove {
            tenant: tenant.clone(),
            name: claim.clone(),
            generation: document.generation,
            pool,
            cidr,
        })))
    }
}
