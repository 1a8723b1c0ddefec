//! Arguments of the bulk releases: `owner release` and `pool delete --cascade`.

use api::fields::PoolRef;
use clap::{Args, Subcommand};
use ctl_core::args::{ConfirmFlags, name, pool_ref};
use ipam_types::name::Name;

/// `owner …`
#[derive(Debug, Subcommand)]
pub(crate) enum OwnerCommand {
    /// Release all blocks of an owner
    Release(OwnerRelease),
    /// Give the claims of a Kubernetes cluster to the cluster that has replaced it
    Handover(OwnerHandover),
}

/// `owner handover`
#[derive(Debug, Args)]
pub(crate) struct OwnerHandover {
    /// The name of the cluster's controller, which is the first segment of its owners
    #[arg(value_parser = name)]
    pub(crate) cluster: Name,
    /// The ID of the cluster that is gone, which is the last segment of its owners
    #[arg(long, value_parser = name, value_name = "ID")]
    pub(crate) from_id: Name,
    /// The ID of the new cluster
    #[arg(long, value_parser = name, value_name = "ID")]
    pub(crate) to_id: Name,
    #[command(flatten)]
    pub(crate) confirm: ConfirmFlags,
}

/// `owner release`
#[derive(Debug, Args)]
pub(crate) struct OwnerRelease {
    /// The owner, such as node-1
    pub(crate) owner: String,
    /// Include all owners under it: node-1 covers node-1/eth0, but not node-10
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Only blocks allocated up to this revision [default: the current one]
    #[arg(long, value_name = "REVISION")]
    pub(crate) as_of: Option<u64>,
    /// Maximum number of blocks, lowest address first [default: all, in batches]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000), value_name = "COUNT")]
    pub(crate) limit: Option<u32>,
    /// Only from this pool; may be repeated
    #[arg(long = "pool", value_parser = pool_ref, value_name = "[TENANT/]POOL")]
    pub(crate) pools: Vec<PoolRef>,
    #[command(flatten)]
    pub(crate) destroy: ConfirmFlags,
}

/// Flags for deleting a pool together with its contents.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct CascadeDeleteFlags {
    /// Release all claims in it first, and delete its child pools
    #[arg(long = "cascade", id = "cascade")]
    pub(crate) wanted: bool,
    /// With --cascade: only blocks allocated up to this revision [default: the current one]
    #[arg(long, value_name = "REVISION", requires = "cascade")]
    pub(crate) as_of: Option<u64>,
    /// With --cascade: maximum number of blocks, lowest address first [default: all, in batches]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000), value_name = "COUNT", requires = "cascade")]
    pub(crate) limit: Option<u32>,
}
