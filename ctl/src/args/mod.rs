//! The command-line interface, defined with `clap`: global flags, and the tenant, pool, claim and allocation commands.

mod access;
mod class;
mod cluster;
mod controllers;
mod edit;
mod events;
mod help;
mod host;
mod lists;
mod manager;
mod manifests;
mod network_config;
mod owner;
mod plan;
mod pool;
mod publish;
mod reconcile;
mod restore;
#[cfg(test)]
mod tests;
mod vlan;

use api::fields::PoolRef;
use api::pool_selector::PoolSelector;
use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use ctl_core::args::{
    ClaimPrecondition, ConfirmFlags, DryRun, Family, Global, MetadataFlags, Paging, ReclaimPolicy,
    block, name, pair, pool_ref, pool_selector, some_selector,
};
use ctl_core::values::{TimeFlag, duration, prefix_length, revision_or_time};
use ctl_import::{Compare, Export, Import};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

pub(crate) use access::{AuditArguments, BindingCommand, ConfigCommand, TokenCommand};
pub(crate) use class::{ClassCommand, ClassEdit, parse_scope_flags};
pub(crate) use cluster::{ClusterCommand, KeptServing, MemberAdd, MemberReplace, WaitFlags};
pub(crate) use edit::{ClaimEdit, TenantEdit, insert_if_some, metadata_patch};
pub(crate) use events::{
    ArchiveArguments, ChangeLogArguments, ClusterSettingsFlags, HistoryArguments, WatchArguments,
};
pub(crate) use help::{with_command_groups, with_help};
use host::HostFlags;
pub(crate) use lists::{AllocationList, ClaimList, PoolList, TenantList};
pub(crate) use manifests::{ApplyArguments, ManifestFlags};
pub(crate) use owner::{CascadeDeleteFlags, OwnerCommand, OwnerHandover, OwnerRelease};
pub(crate) use plan::{AddressPlanCommand, ClaimToChangeFlags, PlanChangeFlags, PoolResize};
pub(crate) use pool::{PoolCreate, PoolEdit, pool_patch, pool_request};
pub(crate) use publish::PublishArguments;
pub(crate) use reconcile::ReconcileArguments;
pub(crate) use restore::ClaimRestore;

/// Command-line client for ipamd, the IP address management service
#[derive(Debug, Parser)]
#[command(name = "ipamctl", version, propagate_version = true, term_width = 100)]
pub(crate) struct Cli {
    /// Global flags.
    #[command(flatten)]
    pub(crate) global: Global,
    /// The subcommand.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Manage tenants, which own pools and claims
    #[command(subcommand)]
    Tenant(TenantCommand),
    /// Manage pools of address space
    #[command(subcommand)]
    Pool(PoolCommand),
    /// Manage classes: kinds of addresses that claims request instead of a pool
    #[command(subcommand)]
    Class(ClassCommand),
    /// Manage claims: named requests for a block
    #[command(subcommand)]
    Claim(ClaimCommand),
    /// Show and reclaim allocated blocks
    #[command(subcommand)]
    Allocation(AllocationCommand),
    /// Release or hand over everything that an owner holds
    #[command(subcommand)]
    Owner(OwnerCommand),
    /// Release the blocks of owners that no longer exist
    Reconcile(ReconcileArguments),
    /// Show who holds an address or block
    Lookup {
        /// An address or a CIDR
        #[arg(value_parser = block)]
        cidr: Prefix,
        /// Show who held it at this revision or time, such as yesterday or 2026-12-01 (00:00 UTC)
        #[arg(long, value_parser = revision_or_time, value_name = "REVISION|TIME")]
        at: Option<TimeFlag>,
        /// Read this archive instead of querying the cluster
        #[arg(long, requires = "at", value_name = "DIR")]
        archive: Option<std::path::PathBuf>,
        /// The routing domain [default: default]
        #[arg(long, value_parser = name, value_name = "NAME")]
        space: Option<Name>,
    },
    /// Find pools and claims by name, owner, description, label, IP or MAC address, or VLAN
    Search {
        /// Words to find; all must match
        #[arg(required = true, value_name = "WORD")]
        words: Vec<String>,
        /// Also find released claims and earlier values
        #[arg(long)]
        history: bool,
        /// Search all tenants
        #[arg(long, short = 'A')]
        all_tenants: bool,
        #[command(flatten)]
        paging: Paging,
    },
    /// List past and current allocations, with their holders and times
    History(HistoryArguments),
    /// Copy the events of all tenants into one JSON Lines file per day
    Archive(ArchiveArguments),
    /// Watch events as they happen
    Watch(WatchArguments),
    /// Create or update tenants, classes, pools and claims from manifest files
    Apply(ApplyArguments),
    /// Show what apply would do, without changing anything
    Plan(ManifestFlags),
    /// Write all claims, allocations, pools or classes to stdout as CSV or JSON
    Export(Export),
    /// Import pools and claims from files; importing a file again changes nothing
    Import(Import),
    /// Compare ARP tables, scans, leases or other files with the record; changes nothing
    Compare(Compare),
    /// Write zone files and DHCP reservations from claims' DNS names and MAC addresses
    Publish(PublishArguments),
    /// Manage API tokens
    #[command(subcommand)]
    Token(TokenCommand),
    /// Manage role bindings for JWT subjects and client certificates
    #[command(subcommand)]
    Binding(BindingCommand),
    /// Show your identity and roles
    Whoami,
    /// Show the audit log
    Audit(AuditArguments),
    /// Manage the clusters in the configuration file
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Print a kubeconfig for the tenant's pools and claims; it contains your credentials
    Kubeconfig,
    /// Manage the nodes of the cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Print the runbook of a Prometheus alert
    Runbook {
        /// The name of the alert
        #[arg(ignore_case = true, value_parser = crate::runbook::alert_names())]
        alert: String,
    },
    /// Print a shell completion script
    Completion {
        /// The shell
        #[arg(value_enum)]
        shell: Shell,
    },
}

/// `tenant …`
#[derive(Debug, Subcommand)]
pub(crate) enum TenantCommand {
    /// Create a tenant
    Create(TenantCreate),
    /// List tenants
    #[command(visible_alias = "ls")]
    List(TenantList),
    /// Show a tenant
    Show {
        /// Tenant name
        #[arg(value_parser = name)]
        name: Name,
    },
    /// Edit a tenant
    Edit {
        /// Tenant name
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        edit: TenantEdit,
    },
    /// Delete a tenant that has no pools or claims
    #[command(visible_alias = "rm")]
    Delete {
        /// Tenant name
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
}

/// `tenant create`
#[derive(Debug, Args)]
pub(crate) struct TenantCreate {
    /// Tenant name
    pub(crate) name: String,
    /// Make new pods wait until the controller of a Kubernetes cluster has asked every host for its addresses
    #[arg(long)]
    pub(crate) ask_hosts: bool,
    /// Maximum number of pools
    #[arg(long, value_name = "COUNT")]
    pub(crate) quota_pools: Option<u64>,
    /// Maximum number of claims
    #[arg(long, value_name = "COUNT")]
    pub(crate) quota_claims: Option<u64>,
    /// Maximum number of IPv4 addresses in claims
    #[arg(long, value_name = "COUNT")]
    pub(crate) quota_ipv4_addresses: Option<u64>,
    /// Maximum size of IPv6 claims, in units of a /64
    #[arg(long = "quota-ipv6-prefixes64", value_name = "COUNT")]
    pub(crate) quota_ipv6_prefixes_64: Option<u64>,
    #[command(flatten)]
    pub(crate) about: MetadataFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `pool …`
#[derive(Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// Create a root pool from CIDRs, or a child pool inside a parent
    Create(Box<PoolCreate>),
    /// List pools
    #[command(visible_alias = "ls")]
    List(PoolList),
    /// Show a pool
    Show {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
    },
    /// List who changed a pool, with the values before and after
    Log(ChangeLogArguments),
    /// Show a pool and its child pools as a tree
    Tree {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
    },
    /// Show which parts of a pool are free, allocated, released or reserved
    Map {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// Prefix length of the smallest part shown [default: 256 parts]
        #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
        length: Option<u8>,
    },
    /// List free blocks: the largest first, or those of one prefix length
    Free {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// Prefix length of the blocks
        #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
        length: Option<u8>,
        /// Maximum number of blocks to list
        #[arg(long, value_name = "COUNT")]
        limit: Option<u64>,
        /// Print only the number of blocks
        #[arg(long)]
        count: bool,
    },
    /// Edit a pool; existing claims keep their blocks
    Edit(Box<PoolEdit>),
    #[command(flatten)]
    Plan(AddressPlanCommand),
    /// Stop a pool from allocating new blocks
    Drain {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// Let the pool allocate again, and open it if it is closed
        #[arg(long)]
        end: bool,
        /// With --end, for a pool that a restore has closed: whether the old cluster went on serving after the backup
        #[arg(long, value_name = "ANSWER", requires = "end")]
        kept_serving: Option<KeptServing>,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Delete an empty pool
    #[command(visible_alias = "rm")]
    Delete {
        /// Pool name
        #[arg(value_parser = name)]
        name: Name,
        /// Only if the pool still has this revision
        #[arg(long, value_name = "REVISION")]
        if_revision: Option<u64>,
        #[command(flatten)]
        cascade: CascadeDeleteFlags,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
}

/// `claim …`
#[derive(Debug, Subcommand)]
pub(crate) enum ClaimCommand {
    /// Claim a block; repeating the command returns the same block
    Create(Box<ClaimCreate>),
    /// List claims
    #[command(visible_alias = "ls")]
    List(ClaimList),
    /// Show a claim
    Show {
        /// Claim name
        #[arg(value_parser = name)]
        name: Name,
    },
    /// List who changed a claim, with the values before and after
    Log(ChangeLogArguments),
    /// Edit a claim, or all that match a selector; their blocks do not change
    Edit(Box<ClaimEdit>),
    /// Confirm that the block is in use
    Confirm {
        /// Claim name
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        holding: ClaimPrecondition,
    },
    /// Renew the lease, starting now
    Renew {
        /// Claim name
        #[arg(value_parser = name)]
        name: Name,
        /// New lease duration, such as 1h or 7d [default: unchanged]
        #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
        ttl: Option<u32>,
        #[command(flatten)]
        holding: ClaimPrecondition,
    },
    /// Widen the block in place, as a new generation
    Grow {
        #[command(flatten)]
        claim: ClaimToChangeFlags,
        /// The new prefix length
        #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
        length: u8,
    },
    /// Give the claim to another owner, as a new generation; the block is never free
    Handover {
        #[command(flatten)]
        claim: ClaimToChangeFlags,
        /// The new owner
        #[arg(long, value_name = "OWNER")]
        to: String,
    },
    /// Give the claim another name, as a new generation; it keeps its block
    Rename {
        #[command(flatten)]
        claim: ClaimToChangeFlags,
        /// The new name
        new_name: String,
    },
    /// Move the claim to another pool or address
    ///
    /// The old block goes through its grace period, or is retained.
    #[command(group = clap::ArgGroup::new("target").required(true).multiple(true))]
    Move {
        #[command(flatten)]
        claim: ClaimToChangeFlags,
        /// The new pool: NAME or TENANT/NAME [default: the pool that has --cidr]
        #[arg(long, group = "target", value_parser = pool_ref, value_name = "POOL")]
        pool: Option<PoolRef>,
        /// The new address or block [default: the pool chooses one of the same size]
        #[arg(long, group = "target", value_name = "CIDR")]
        cidr: Option<String>,
    },
    /// Release claims and their blocks
    #[command(visible_alias = "rm")]
    Release(ClaimRelease),
    /// Bring back released claims with their blocks, owners, labels and descriptions
    Restore(ClaimRestore),
}

/// `claim create`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(crate) struct ClaimCreate {
    /// Claim name [default: a random name]
    pub(crate) name: Option<String>,
    /// The pool: NAME or TENANT/NAME [default: the pool that has --cidr]
    #[arg(long, value_parser = pool_ref, value_name = "POOL", required_unless_present_any = ["pool_selector", "class", "family", "cidr"])]
    pub(crate) pool: Option<PoolRef>,
    /// Use the first pool with matching labels that has a free block
    #[arg(long, value_parser = pool_selector, value_name = "SELECTOR", conflicts_with = "pool")]
    pub(crate) pool_selector: Option<PoolSelector>,
    /// Let this class choose the pool [default with only --family: the default class]
    #[arg(long, value_name = "CLASS", conflicts_with_all = ["pool", "pool_selector"])]
    pub(crate) class: Option<String>,
    /// Where the block of a class is used, such as location=fra; may be repeated
    #[arg(long, value_parser = pair, value_delimiter = ',', value_name = "ROLE=VALUE", conflicts_with_all = ["pool", "pool_selector"])]
    pub(crate) scope: Vec<(String, String)>,
    /// Hold the class's whole pool for the scope; the release deletes that pool
    #[arg(long, conflicts_with_all = ["pool", "pool_selector"])]
    pub(crate) scope_range: bool,
    /// The tenant whose shared pools --pool-selector searches
    #[arg(long, value_parser = name, value_name = "TENANT", requires = "pool_selector")]
    pub(crate) pool_tenant: Option<Name>,
    /// Take the block from this host's own child pools of --pool, which are created as needed
    #[arg(
        long,
        value_name = "HOST",
        requires_all = ["node_block_length", "pool"],
        conflicts_with_all = ["pool_selector", "class"]
    )]
    pub(crate) node_block: Option<String>,
    /// Prefix length of each of the host's child pools
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH", requires = "node_block")]
    pub(crate) node_block_length: Option<u8>,
    /// Maximum number of child pools for the host [default: 20]
    #[arg(long, value_name = "COUNT", requires = "node_block")]
    pub(crate) node_blocks_max: Option<u16>,
    /// Return a child pool of the host after it has been empty for this long [default: 300]
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION", requires = "node_block")]
    pub(crate) keep_empty: Option<u32>,
    /// Only reserve the block, so that no other claim gets it
    #[arg(long)]
    pub(crate) reservation: bool,
    /// Prefix length, such as /26 [default: the class's or the pool's]
    #[arg(long, conflicts_with = "cidr", value_parser = prefix_length, value_name = "LENGTH")]
    pub(crate) length: Option<u8>,
    /// Claim exactly this address or block
    #[arg(long, value_name = "CIDR")]
    pub(crate) cidr: Option<String>,
    /// Claim this address or block if it is free, and otherwise the next free one after it
    #[arg(long, conflicts_with_all = ["cidr", "node_block"], value_name = "ADDRESS|CIDR")]
    pub(crate) prefer: Option<String>,
    /// Take the block from this CIDR, address or range FIRST-LAST; may be repeated
    #[arg(long, value_name = "ADDRESSES")]
    pub(crate) within: Vec<String>,
    /// Fail unless the block has this address family
    #[arg(long, value_enum)]
    pub(crate) family: Option<Family>,
    /// Owner, such as node-1/eth0
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Lease duration, such as 1h or 7d [default: the pool's maximum]
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) ttl: Option<u32>,
    /// Grace period: how long the released block stays reserved for its owner [default: the pool's]
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) grace: Option<u32>,
    /// Whether the released block is freed after its grace period, or kept until it is reclaimed
    #[arg(long, value_enum, value_name = "POLICY")]
    pub(crate) reclaim_policy: Option<ReclaimPolicy>,
    /// Record the router at --cidr, which is a gateway or next hop
    #[arg(long, requires = "cidr", conflicts_with_all = ["reservation", "in_dhcp_range"])]
    pub(crate) router: bool,
    /// Record a fixed host at --cidr in a DHCP range; this confirms that no other client leases the address
    #[arg(long, requires = "cidr", conflicts_with = "reservation")]
    pub(crate) in_dhcp_range: bool,
    /// The program that manages the claim: CNI, Kubernetes, LoadBalancers, NodeCIDRs or Terraform
    #[arg(long, value_parser = manager::parse_manager, value_name = "MANAGER")]
    pub(crate) manager: Option<String>,
    #[command(flatten)]
    pub(crate) host: HostFlags,
    #[command(flatten)]
    pub(crate) about: MetadataFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `claim release`
#[derive(Debug, Args)]
pub(crate) struct ClaimRelease {
    /// Names of the claims
    #[arg(value_parser = name, required_unless_present = "selector", conflicts_with = "selector")]
    pub(crate) names: Vec<Name>,
    /// Release all claims with these labels
    #[arg(long, short = 'l', value_parser = some_selector, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Only if the claim still has this generation
    #[arg(long, conflicts_with = "selector", value_name = "GENERATION")]
    pub(crate) generation: Option<u64>,
    #[command(flatten)]
    pub(crate) destroy: ConfirmFlags,
}

/// `allocation …`
#[derive(Debug, Subcommand)]
pub(crate) enum AllocationCommand {
    /// List allocated blocks
    #[command(visible_alias = "ls")]
    List(AllocationList),
    /// Free a released block, a former gateway, or a block of a former DHCP range
    Reclaim {
        /// The block
        #[arg(value_parser = block, value_name = "CIDR")]
        cidr: Prefix,
        /// The routing domain [default: default]
        #[arg(long, value_parser = name, value_name = "NAME")]
        space: Option<Name>,
        /// Only if the block still has this generation
        #[arg(long, value_name = "GENERATION")]
        generation: Option<u64>,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
    /// Show the allocation of exactly this block
    Show {
        /// The block
        #[arg(value_parser = block)]
        cidr: Prefix,
        /// The routing domain [default: default]
        #[arg(long, value_parser = name, value_name = "NAME")]
        space: Option<Name>,
    },
}
