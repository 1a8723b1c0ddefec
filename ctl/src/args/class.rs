//! The flags of `ipamctl class`, the flags with which pools and claims use classes, and the requests that they make.

use std::collections::BTreeMap;

use api::fields::{Ignored, Labels, Reservations};
use api::requests;
use clap::{Args, Subcommand};
use ctl_core::args::{
    ConfirmFlags, DryRun, Family, MetadataFlags, ReclaimPolicy, name, to_api_enum, word,
};
use ctl_core::failure::CliError;
use ctl_core::values::{duration, prefix_length};
use ipam_types::name::Name;
use serde_json::{Map, Value, json};

use super::edit::{
    MetadataEditFlags, OptionalLimit, insert_if_some, metadata_patch, parse_optional_duration,
    parse_optional_length,
};
use super::lists::TenantList;

/// `class …`
#[derive(Debug, Subcommand)]
pub(crate) enum ClassCommand {
    /// Create a class
    Create(Box<ClassCreate>),
    /// List classes
    #[command(visible_alias = "ls")]
    List(TenantList),
    /// Show a class
    Show {
        /// Class name
        #[arg(value_parser = name)]
        name: Name,
    },
    /// Edit a class; existing pools and claims do not change
    Edit(Box<ClassEdit>),
    /// Delete a class that has no claims, carved pools or child classes
    #[command(visible_alias = "rm")]
    Delete {
        /// Class name
        #[arg(value_parser = name)]
        name: Name,
        /// Only if the class still has this revision
        #[arg(long, value_name = "REVISION")]
        if_revision: Option<u64>,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
}

/// `class create`
#[derive(Debug, Args)]
pub(crate) struct ClassCreate {
    /// Class name
    name: String,
    /// Address family of its blocks
    #[arg(long, value_enum)]
    family: Family,
    /// Allocate from the pools of this class [default: from the pools that offer the new class]
    #[arg(long, value_name = "CLASS")]
    parent: Option<String>,
    /// Carve one pool for each value of this role in a claim's scope; may be repeated
    #[arg(long, value_delimiter = ',', value_name = "ROLE")]
    pool_per: Vec<String>,
    /// Smallest prefix length (largest block) that may be claimed
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
    min_length: Option<u8>,
    /// Largest prefix length (smallest block) that may be claimed
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
    max_length: Option<u8>,
    /// Prefix length of its pools, and for claims that do not specify one
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
    default_length: Option<u8>,
    #[command(flatten)]
    reserve: ReserveFlags,
    /// Reclaim policy for claims that do not specify one [default: the pool's]
    #[arg(long, value_enum, value_name = "POLICY")]
    reclaim_policy: Option<ReclaimPolicy>,
    /// How long a block is kept under the policy Retain [default: until it is reclaimed]
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    retention: Option<u32>,
    /// Serve claims that name only this family
    #[arg(long)]
    default: bool,
    #[command(flatten)]
    about: MetadataFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `class edit`
#[derive(Debug, Args)]
pub(crate) struct ClassEdit {
    /// Class name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// Only if the class still has this revision
    #[arg(long, value_name = "REVISION")]
    pub(crate) if_revision: Option<u64>,
    /// Smallest prefix length (largest block) that may be claimed
    #[arg(long, value_parser = parse_optional_length, value_name = "LENGTH|none")]
    min_length: Option<OptionalLimit>,
    /// Largest prefix length (smallest block) that may be claimed
    #[arg(long, value_parser = parse_optional_length, value_name = "LENGTH|none")]
    max_length: Option<OptionalLimit>,
    /// Prefix length of new pools, and for claims that do not specify one
    #[arg(long, value_parser = parse_optional_length, value_name = "LENGTH|none")]
    default_length: Option<OptionalLimit>,
    #[command(flatten)]
    reserve: ReserveEditFlags,
    /// Reclaim policy for new claims that do not specify one
    #[arg(long, value_enum, value_name = "POLICY")]
    reclaim_policy: Option<ReclaimPolicy>,
    /// How long a block is kept under the policy Retain; none: until it is reclaimed. Applies to later releases
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    retention: Option<OptionalLimit>,
    /// Serve claims that name only this family
    #[arg(long, value_name = "BOOL")]
    default: Option<bool>,
    #[command(flatten)]
    pub(crate) about: MetadataEditFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// Flags that reserve blocks at the ends of a pool.
#[derive(Debug, Args)]
pub(crate) struct ReserveFlags {
    /// Never allocate this many blocks at the start of a pool
    #[arg(long = "reserve-leading", value_name = "COUNT")]
    leading: Option<u16>,
    /// Never allocate this many blocks at the end of a pool
    #[arg(long = "reserve-trailing", value_name = "COUNT")]
    trailing: Option<u16>,
    /// Prefix length of reserved blocks [default: single addresses]
    #[arg(long = "reserve-length", value_parser = prefix_length, value_name = "LENGTH")]
    unit_length: Option<u8>,
}

/// Flags that edit the reservations at the ends of a pool.
#[derive(Debug, Args)]
pub(crate) struct ReserveEditFlags {
    #[command(flatten)]
    set: ReserveFlags,
    /// Remove the reservations at both ends
    #[arg(long, conflicts_with_all = ["leading", "trailing", "unit_length"])]
    reserve_nothing: bool,
}

impl ReserveFlags {
    pub(super) fn reservations(&self) -> Option<Reservations> {
        let stated = Reservations {
            leading: self.leading,
            trailing: self.trailing,
            unit_prefix_length: self.unit_length,
        };
        (stated != Reservations::default()).then_some(stated)
    }
}

impl ReserveEditFlags {
    pub(super) fn add_to_patch(&self, patch: &mut Map<String, Value>) {
        let reservations = self.set.reservations();
        if self.reserve_nothing || reservations.is_some() {
            patch.insert("reservations".to_owned(), json!(reservations));
        }
    }
}

impl ClassCreate {
    /// The request that `class create` sends.
    pub(crate) fn request(&self) -> requests::ClassCreate {
        requests::ClassCreate {
            name: self.name.clone(),
            family: to_api_enum(Some(self.family)),
            parent: self.parent.clone(),
            pool_per: self.pool_per.clone(),
            // `unique_within` has no flag: the field exists for Milo's manifests, and adds nothing to a chain of
            // classes.
            unique_within: Vec::new(),
            min_prefix_length: self.min_length,
            max_prefix_length: self.max_length,
            default_prefix_length: self.default_length,
            reservations: self.reserve.reservations(),
            reclaim_policy: to_api_enum(self.reclaim_policy),
            retention_seconds: self.retention,
            default: self.default,
            labels: self.about.labels(),
            annotations: self.about.annotations(),
            description: self.about.description.clone(),
            status: Ignored,
        }
    }
}

impl ClassEdit {
    /// The merge patch that `class edit` sends.
    pub(crate) fn patch(&self) -> Map<String, Value> {
        let mut patch = metadata_patch(&self.about);
        for (field, number) in [
            ("minPrefixLength", self.min_length),
            ("maxPrefixLength", self.max_length),
            ("defaultPrefixLength", self.default_length),
            ("retentionSeconds", self.retention),
        ] {
            insert_if_some(&mut patch, field, number.map(|number| number.0));
        }
        self.reserve.add_to_patch(&mut patch);
        insert_if_some(&mut patch, "reclaimPolicy", word(self.reclaim_policy));
        insert_if_some(&mut patch, "default", self.default);
        patch
    }
}

/// Builds a scope from the `ROLE=VALUE` pairs of `--scope`. Refuses a role that is given twice.
pub(crate) fn parse_scope_flags(pairs: &[(String, String)]) -> Result<Labels, CliError> {
    let mut scope = BTreeMap::new();
    for (role, value) in pairs {
        if scope.insert(role.clone(), value.clone()).is_some() {
            return Err(CliError::Usage(format!(
                "--scope has the role {role} twice"
            )));
        }
    }
    Ok(Labels(scope))
}
