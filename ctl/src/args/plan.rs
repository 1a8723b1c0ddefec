//! The flags of the commands that change the address plan, and of those that start a new generation of a claim.

use clap::{ArgGroup, Args, Subcommand};
use ctl_core::args::{ConfirmFlags, DryRun, block, name};
use ctl_core::values::prefix_length;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

/// The flags of every command that changes the address plan.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct PlanChangeFlags {
    /// Only if nothing that the change affects is newer than this revision, which --dry-run prints
    #[arg(long, value_name = "REVISION")]
    pub(crate) at_revision: Option<u64>,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `pool …`, for changes of the plan
#[derive(Debug, Subcommand)]
pub(crate) enum AddressPlanCommand {
    /// Give a pool other CIDRs; its claims keep their blocks
    Resize(PoolResize),
    /// Replace a pool with its parts; its name stays as their alias
    Split {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// Prefix length of the parts
        #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
        length: u8,
        /// Give each part its own subnet and gateway [default: hosts keep their mask and gateway]
        #[arg(long)]
        routed: bool,
        /// Names of the parts, by address [default: NAME-1,NAME-2,...]
        #[arg(long, value_delimiter = ',', value_name = "NAMES")]
        names: Vec<String>,
        #[command(flatten)]
        preview: PlanChangeFlags,
    },
    /// Merge pools into the first, whose settings win; the other names stay as aliases
    Merge {
        /// The pool that stays
        #[arg(value_parser = name)]
        kept: Name,
        /// The pools that it absorbs: its siblings or its children
        #[arg(required = true, value_name = "OTHER")]
        others: Vec<String>,
        /// Do not ask for confirmation if their settings differ
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        preview: PlanChangeFlags,
    },
    /// Move a pool with its contents below another parent, to the top, or to another space
    #[command(group = ArgGroup::new("place").required(true))]
    Move {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// The new parent
        #[arg(long, group = "place", value_name = "POOL")]
        parent: Option<String>,
        /// Make it a root pool of its space
        #[arg(long, group = "place")]
        top: bool,
        /// Make it a root pool of this space
        #[arg(long, group = "place", value_name = "NAME")]
        space: Option<String>,
        /// Let the former ancestors lose the pool's CIDRs, and the new ones gain them
        #[arg(long)]
        resize_parents: bool,
        #[command(flatten)]
        preview: PlanChangeFlags,
    },
    /// Create a pool that takes in the pools and claims that lie in its CIDRs
    Insert {
        /// Name of the new pool
        #[arg(value_parser = name)]
        name: Name,
        /// A CIDR of the new pool; may be repeated
        #[arg(long, required = true, value_name = "CIDR")]
        cidr: Vec<String>,
        /// The pool that now contains those pools and claims [default: they are root pools]
        #[arg(long, value_name = "POOL")]
        parent: Option<String>,
        /// Without --parent: the space of the root pools [default: default]
        #[arg(long, conflicts_with = "parent", value_name = "NAME")]
        space: Option<String>,
        #[command(flatten)]
        preview: PlanChangeFlags,
    },
    /// Rename a pool; its old name stays as an alias
    Rename {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// The new name
        new_name: String,
        #[command(flatten)]
        preview: PlanChangeFlags,
    },
    /// Free a former name of a pool; requests that still use it are refused afterwards
    Unalias {
        /// The alias
        #[arg(value_parser = name)]
        alias: Name,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
}

/// `pool resize`
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("size").required(true).multiple(true))]
pub(crate) struct PoolResize {
    /// Pool name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// A CIDR that the pool is to have, in place of its current ones; may be repeated
    #[arg(long, group = "size", conflicts_with_all = ["length", "add", "remove"], value_name = "CIDR")]
    pub(crate) to: Vec<String>,
    /// New prefix length of the pool's only CIDR
    #[arg(long, group = "size", conflicts_with_all = ["add", "remove"], value_parser = prefix_length, value_name = "LENGTH")]
    pub(crate) length: Option<u8>,
    /// A CIDR to add; may be repeated
    #[arg(long, group = "size", value_name = "CIDR")]
    pub(crate) add: Vec<String>,
    /// A CIDR to remove; may be repeated
    #[arg(long, group = "size", value_parser = block, value_name = "CIDR")]
    pub(crate) remove: Vec<Prefix>,
    #[command(flatten)]
    pub(crate) preview: PlanChangeFlags,
}

/// The arguments that identify the claim in `claim grow`, `handover`, `rename` and `move`.
#[derive(Debug, Args)]
pub(crate) struct ClaimToChangeFlags {
    /// Claim name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// Only if the claim still has this generation [default: its current one]
    #[arg(long, value_name = "GENERATION")]
    pub(crate) generation: Option<u64>,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}
