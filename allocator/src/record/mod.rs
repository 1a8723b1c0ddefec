//! The record types that the state stores in its tables, writes to snapshots and hashes into its digest.
//!
//! Records refer to each other by id. The ids of deleted tenants, pools, allocations and interned strings are reused.
//! History records (events and ended allocations) outlive their objects, so they refer to interned names and to serial
//! numbers, which are never reused.

mod allocation;
mod class;
mod credential;
mod ended;
mod event;
mod footprint;
mod labels;
mod lifecycle;
mod meta;
mod pool;
mod replaced;
mod suspect;
pub(crate) mod table;
mod tenant;

pub(crate) use allocation::{Allocation, Claim, ClaimMarks, Extras, Holder, RequestedClaimFields};
pub(crate) use class::Class;
pub(crate) use credential::{Credential, GrantedPool};
pub(crate) use ended::{EndedAllocation, EndedHolder};
pub(crate) use event::{EVENT_SIZE_BYTES, Event, InternedStringId, low_32_bits};
pub(crate) use footprint::{MemoryFootprint, network_config_footprint};
pub(crate) use labels::PackedLabels;
pub(crate) use lifecycle::{GracePeriod, Lease, Lifecycle, PreviousAllocationTimes, seconds_to_ms};
pub(crate) use meta::{EventRetentionLimits, Meta};
pub(crate) use pool::{
    Closure, Content, FormerDhcpRange, GatewayRole, GatewayRolesByAddress, Pool, PoolBlock,
};
pub(crate) use replaced::{Replaced, ReplacedRecord};
pub(crate) use suspect::{ReconcileScopeRecord, SuspectedOrphan};
pub(crate) use tenant::Tenant;

/// The id of a tenant's record.
pub(crate) type TenantId = u32;
/// The id of a pool's record.
pub(crate) type PoolId = u32;
/// The id of an allocation's record.
pub(crate) type AllocationId = u32;
/// The id of a reconciliation scope's record.
pub(crate) type ReconcileScopeId = u32;
/// The id of a suspect's record. A suspect is a holder that a reconcile did not find among the live ones.
pub(crate) type SuspectId = u32;

/// The id of a class's record.
pub(crate) type ClassId = u32;
/// The id of a token's or binding's record.
pub(crate) type CredentialId = u32;
