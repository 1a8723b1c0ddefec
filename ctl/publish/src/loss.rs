//! The records and DHCP ranges that a run removes from the published files, and the baseline's unresolved warnings about them.

use std::collections::BTreeSet;
use std::fmt;

use api::scalar::Hex128;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};
use serde::{Deserialize, Serialize};

/// A record that a server has for one host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct HostRecord {
    pub(crate) address: Address,
    /// The host's DNS name, or its MAC address if the record is a fixed address.
    pub(crate) label: String,
    pub(crate) kind: RecordKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RecordKind {
    /// An A or AAAA record.
    Forward,
    /// A PTR record.
    Reverse,
    /// A DHCP reservation.
    FixedAddress,
}

/// The differences between the served files and a draft that can cost a client its record or address. Subnets that keep
/// their old data have no such differences.
#[derive(Debug, Default)]
pub(crate) struct Withdrawals {
    /// The served records that the draft lacks.
    pub(crate) records: Vec<HostRecord>,
    /// The addresses that leave the dynamic ranges, each with its longest lease time in seconds.
    pub(crate) ranges: Vec<(Range, u32)>,
    /// The subnets that remain in the draft. If a former DHCP range's subnet is gone too, the range has no clients that
    /// a new host could collide with.
    pub(crate) remaining_subnets: BTreeSet<Prefix>,
    /// The withdrawn fixed addresses, of this run and earlier ones, that may still be leased and have no new host.
    pub(crate) former_leases: Vec<FormerLease>,
    /// Whether the draft puts some addresses into a Kea subnet with another id than their DHCP leases have.
    pub(crate) changes_subnet_id: bool,
}

/// The part of the baseline file that records what served clients have lost. A baseline that version 0.6.0 wrote has
/// none of these fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OpenLosses {
    /// The cluster from which the files were published. A restored cluster has a new ID.
    pub(crate) cluster_id: Option<Hex128>,
    pub(crate) unserved_claims: Vec<UnservedClaim>,
    pub(crate) unrestored_hosts: Vec<UnrestoredHost>,
    pub(crate) leased_ranges: Vec<LeasedRange>,
    pub(crate) former_leases: Vec<FormerLease>,
    /// Whether a subnet of Kea has ever got another id. Kea's lease file keeps the former id, so this is never reset.
    pub(crate) has_changed_subnet_id: bool,
}

/// A claim that has lost a record, although it still has the label that asks for one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnservedClaim {
    /// The record that was served last.
    pub(crate) lost: HostRecord,
    /// The record that the claim's address and labels asked for in the last run. The record identifies the claim, whose
    /// name can change.
    pub(crate) wanted: HostRecord,
}

/// A served host that the restored cluster lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnrestoredHost {
    pub(crate) lost: HostRecord,
    /// The host name of a fixed address, if it had one.
    pub(crate) host_name: Option<String>,
    /// The addresses of the restored cluster's claims that have the record's DNS name or MAC address. The warning ends
    /// when an edit gives that label to a claim with another address.
    pub(crate) restored_at: Vec<Address>,
}

/// Addresses that have left a dynamic range, and whose leases may still run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeasedRange {
    pub(crate) range: Range,
    /// When the server stopped granting leases of these addresses, in milliseconds since the Unix epoch.
    pub(crate) left_at_ms: u64,
    pub(crate) lease_seconds: u32,
    /// Whether a restore, and not an edit, has removed the range.
    pub(crate) is_unrestored: bool,
    /// How long ipamd reserves the addresses after `left_at_ms`, or `None` if that is long enough. The baseline stores
    /// this time, because ipamd forgets it when it frees the addresses.
    pub(crate) short_grace_seconds: Option<u64>,
}

/// A withdrawn fixed address, whose client may have a lease until `until_ms`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerLease {
    pub(crate) record: HostRecord,
    pub(crate) until_ms: u64,
}

impl LeasedRange {
    /// When the last lease ends.
    pub(crate) fn leased_until_ms(&self) -> u64 {
        self.left_at_ms + u64::from(self.lease_seconds) * 1_000
    }
}

impl fmt::Display for HostRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, label, .. } = self;
        match self.kind {
            RecordKind::Forward if address.is_ipv4() => write!(f, "record {label} A {address}"),
            RecordKind::Forward => write!(f, "record {label} AAAA {address}"),
            RecordKind::Reverse => write!(f, "record {address} PTR {label}"),
            RecordKind::FixedAddress => write!(f, "fixed address {address} for {label}"),
        }
    }
}
