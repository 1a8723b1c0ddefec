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
mod suspect;
mod tenant;

pub(crate) use allocation::{Allocation, Claim, Extras, Holder, Requested};
pub(crate) use class::Class;
pub(crate) use credential::Credential;
pub(crate) use ended::{Ended, EndedHolder};
pub(crate) use event::{EVENT_WEIGHT, Event, TextId, low_half};
pub(crate) use footprint::{Footprint, network_config_footprint};
pub(crate) use labels::PackedLabels;
pub(crate) use lifecycle::{Kept, Lease, Lifecycle, Past, ms};
pub(crate) use meta::Meta;
pub(crate) use pool::{Closure, Content, Pool, PoolBlock};
pub(crate) use suspect::{ScopeRecord, Suspect};
pub(crate) use tenant::Tenant;

/// The id of a tenant's record.
pub(crate) type TenantId = u32;
/// The id of a pool's record.
pub(crate) type PoolId = u32;
/// The id of an allocation's record.
pub(crate) type AllocationId = u32;
/// The id of a reconciliation scope's record.
pub(crate) type ScopeId = u32;
/// The id of a suspect's record.
pub(crate) type SuspectId = u32;

/// The id of a class's record.
pub(crate) type ClassId = u32;
/// The id of a token's or binding's record.
pub(crate) type CredentialId = u32;

/// The numbers of the tables, in pages and in the digest.
pub(crate) mod table {
    pub(crate) const META: u8 = 0;
    pub(crate) const TENANTS: u8 = 1;
    pub(crate) const POOLS: u8 = 2;
    pub(crate) const CONTENTS: u8 = 3;
    pub(crate) const HOLDS: u8 = 4;
    pub(crate) const TEXTS: u8 = 5;
    pub(crate) const EVENTS: u8 = 6;
    pub(crate) const ENDED: u8 = 7;
    pub(crate) const SCOPES: u8 = 8;
    pub(crate) const SUSPECTS: u8 = 9;
    pub(crate) const PASSES: u8 = 10;
    pub(crate) const CLASSES: u8 = 11;
}
