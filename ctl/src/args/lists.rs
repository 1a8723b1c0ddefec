//! Arguments of the `list` commands, and their conversion to API filters.

use clap::{Args, ValueEnum};
use client::Filter;
use ctl_core::args::{ListFilter, Paging, Phase, Purpose, name, word};
use ctl_core::output;
use ctl_core::values::{TimeFlag, time};
use ipam_types::name::Name;

/// `tenant list` and `class list`
#[derive(Debug, Args)]
pub(crate) struct TenantList {
    /// Label selector, such as app=web,tier!=db,zone in (a,b),!old
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    #[command(flatten)]
    pub(crate) paging: Paging,
}

/// `pool list`
#[derive(Debug, Args)]
pub(crate) struct PoolList {
    /// Include all tenants
    #[arg(long, short = 'A')]
    pub(crate) all_tenants: bool,
    /// Only children of this pool
    #[arg(long, value_parser = name, value_name = "POOL")]
    parent: Option<Name>,
    /// Only pools that offer this class or were carved for it
    #[arg(long, value_parser = name, value_name = "CLASS")]
    class: Option<Name>,
    /// Only in this VLAN domain, ordered by VLAN ID
    #[arg(long, value_parser = name, conflicts_with = "all_tenants", value_name = "NAME")]
    pub(crate) vlan_domain: Option<Name>,
    /// Only in this phase
    #[arg(long, value_enum)]
    phase: Option<PoolPhase>,
    #[command(flatten)]
    narrow: ListFilter,
    #[command(flatten)]
    pub(crate) paging: Paging,
}

/// The flags of `claim list` and `allocation list`, which differ only in the values of `--purpose`.
#[derive(Debug, Args)]
pub(crate) struct BlockListFlags<P: ValueEnum + Clone + Send + Sync + 'static> {
    /// Include all tenants
    #[arg(long, short = 'A')]
    pub(crate) all_tenants: bool,
    /// Only from this pool
    #[arg(long, value_parser = name, value_name = "POOL")]
    pool: Option<Name>,
    /// Only for this purpose
    #[arg(long, value_enum)]
    purpose: Option<P>,
    /// Only in this phase
    #[arg(long, value_enum)]
    phase: Option<Phase>,
    /// Only if allocated before this time, such as 2026-12-01 or '90d ago'
    #[arg(long, value_parser = time, value_name = "TIME")]
    allocated_before: Option<TimeFlag>,
    #[command(flatten)]
    narrow: ListFilter,
    #[command(flatten)]
    pub(crate) paging: Paging,
}

/// `claim list`
#[derive(Debug, Args)]
pub(crate) struct ClaimList {
    /// Only of this class
    #[arg(long, value_parser = name, value_name = "CLASS")]
    pub(crate) class: Option<Name>,
    #[command(flatten)]
    pub(crate) blocks: BlockListFlags<ClaimPurpose>,
}

/// `allocation list`
pub(crate) type AllocationList = BlockListFlags<Purpose>;

impl PoolList {
    pub(crate) fn filter(&self) -> Filter {
        self.narrow.filter([
            ("class", self.class.as_ref().map(Name::to_string)),
            ("parent", self.parent.as_ref().map(Name::to_string)),
            ("phase", word(self.phase)),
        ])
    }
}

impl<P: ValueEnum + Clone + Send + Sync + 'static> BlockListFlags<P> {
    pub(crate) fn filter(&self) -> Filter {
        let before = self.allocated_before.as_ref();
        self.narrow.filter([
            ("pool", self.pool.as_ref().map(Name::to_string)),
            ("purpose", word(self.purpose.clone())),
            ("phase", word(self.phase)),
            (
                "allocatedBefore",
                before.map(|time| time.resolve("--allocated-before", output::note)),
            ),
        ])
    }
}

/// The phase of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum PoolPhase {
    /// Has free blocks
    Ready,
    /// Allocates no new blocks
    Draining,
    /// No block of the default length is free
    Exhausted,
}

/// The purpose of a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum ClaimPurpose {
    /// The block is for use
    Claim,
    /// The block is only reserved
    Reservation,
}
