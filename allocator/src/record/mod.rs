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

/// The numeric ids of the tables, as used in page keys and in the digest.
pub(crate) mod table {
    pub(crate) const META_TABLE_ID: u8 = 0;
    pub(crate) const TENANTS_TABLE_ID: u8 = 1;
    pub(crate) const POOLS_TABLE_ID: u8 = 2;
    pub(crate) const POOL_STATUS_TABLE_ID: u8 = 3;
    pub(crate) const ALLOCATIONS_TABLE_ID: u8 = 4;
    pub(crate) const STRINGS_TABLE_ID: u8 = 5;
    pub(crate) const EVENTS_TABLE_ID: u8 = 6;
    pub(crate) const ENDED_ALLOCATIONS_TABLE_ID: u8 = 7;
    pub(crate) const SCOPES_TABLE_ID: u8 = 8;
    pub(crate) const SUSPECTS_TABLE_ID: u8 = 9;
    pub(crate) const CREDENTIALS_TABLE_ID: u8 = 10;
    pub(crate) const CLASSES_TABLE_ID: u8 = 11;
    pub(crate) const REPLACED_TABLE_ID: u8 = 12;
}
