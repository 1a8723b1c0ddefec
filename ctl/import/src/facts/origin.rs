//! The origin of a fact: its line, its authority, and its date.

use std::sync::Arc;

use api::fields::NodeBlock;
use api::scalar::{Hex128, Time};
use ctl_servers::source::Location;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent of each other"
)]
pub(crate) struct Origin {
    pub(crate) source: SourceLine,
    pub(crate) authority: Authority,
    pub(crate) naming: Naming,
    /// Whether the fact is a DHCP lease, a dynamic range or an end of such a range. It then needs no claim in a DHCP
    /// range.
    pub(crate) is_dynamic: bool,
    /// Whether the row is about something else, and only mentions this subnet, gateway or range.
    pub(crate) is_implied: bool,
    /// Whether the fact's file may also list addresses of other people's networks, as a zone file does. The fact is
    /// then skipped if no pool has its address.
    pub(crate) may_be_foreign: bool,
    /// Whether the fact's row names no space, so that a recovery looks for the fact's pool in all spaces.
    pub(crate) may_be_in_any_space: bool,
    /// Whether the fact is from a DNS or DHCP server's file that `ipamctl publish` did not write, and that therefore
    /// does not follow the claims.
    pub(crate) is_unpublished: bool,
    /// Whether the fact stands for a block that another tenant holds.
    pub(crate) is_of_other_tenant: bool,
    /// The claim's generation, if the fact is a copy of a claim, as in an export or a Terraform state.
    pub(crate) generation: Option<u64>,
    pub(crate) export: Option<Box<ExportOrigin>>,
    pub(crate) terraform: Option<Box<TerraformResource>>,
}

/// The file and line of a row.
#[derive(Debug, Clone)]
pub(crate) struct SourceLine {
    /// The file's name, including the name of the sheet or list that has the row.
    pub(crate) file: Arc<str>,
    /// The row's line, counted from 1. It is 0 if the whole file is the row.
    pub(crate) line: u64,
    /// The word for `line` in messages: "line", or "item" in a list of objects.
    pub(crate) unit: &'static str,
    /// The number of the row in the whole command, from 0.
    pub(crate) row: usize,
}

/// How much a fact knows about the holder of its addresses. The variant that knows the most comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Authority {
    /// The fact names the holder of its addresses. Only such a fact replaces a claim.
    Holder,
    /// The fact lists a fixed host, but not its claim: a DHCP reservation, a published DNS record, or a row without a
    /// name.
    FixedHost,
    /// The fact only shows that its addresses are in use, as a DHCP lease or an entry of a neighbor table does.
    Sighting,
}

/// How a claim's name came about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Naming {
    /// The file states the claim's own fields, including its name.
    Stated,
    /// The name is derived from a host name, and depends on the names in the other rows.
    Derived,
    /// The name was only found near the address in free text, so any existing holder of the address satisfies the row.
    Incidental,
}

/// What an export says about itself. Exports of earlier releases and of the web console lack some of these fields.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ExportOrigin {
    pub(crate) tenant: Option<String>,
    pub(crate) stamp: Option<ExportStamp>,
    /// Whether the export lists allocations, which have no labels, annotations or descriptions.
    pub(crate) lacks_details: bool,
}

/// Identifies the state that an export shows: its cluster, revision and time.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct ExportStamp {
    /// The ID of the exporting cluster. `None` if the node did not report it to the tenant, as nodes of 0.5.0 or older
    /// do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<Hex128>,
    /// The revision of the export's first page.
    pub(crate) revision: u64,
    /// When the export began, by the client's clock.
    pub(crate) time: Time,
    /// Whether the export has only the rows that matched a filter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) filtered: bool,
}

/// What a resource of a Terraform state has besides the fields of its request.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TerraformResource {
    /// The ID of the resource's state, which is the same in all versions of that state.
    pub(crate) lineage: Option<String>,
    /// The version number of the resource's state.
    pub(crate) serial: Option<u64>,
    /// When the resource's pool or tenant was created.
    pub(crate) created_at: Option<Time>,
    /// The `nodeBlock` with which the resource's claim got its pool, if any.
    pub(crate) node_block: Option<NodeBlock>,
    /// The VLAN ranges of a pool's resource. `None` if the provider that wrote the state does not know VLANs.
    pub(crate) vlan_ranges: Option<Vec<String>>,
}

impl Origin {
    /// The origin of a fact that names its holder and states the claim's own fields.
    pub(crate) fn new(source: SourceLine) -> Self {
        Self {
            source,
            authority: Authority::Holder,
            naming: Naming::Stated,
            is_dynamic: false,
            is_implied: false,
            may_be_foreign: false,
            may_be_in_any_space: false,
            is_unpublished: false,
            is_of_other_tenant: false,
            generation: None,
            export: None,
            terraform: None,
        }
    }

    pub(crate) fn derived(source: SourceLine, authority: Authority) -> Self {
        Self {
            authority,
            naming: Naming::Derived,
            ..Self::new(source)
        }
    }

    pub(crate) fn names_holder(&self) -> bool {
        self.authority == Authority::Holder
    }

    pub(crate) fn has_derived_name(&self) -> bool {
        self.naming != Naming::Stated
    }

    pub(crate) fn has_incidental_name(&self) -> bool {
        self.naming == Naming::Incidental
    }

    /// Whether the fact is a range that a DHCP server leases. The server counts as the range's holder.
    pub(crate) fn is_dynamic_range(&self) -> bool {
        self.is_dynamic && self.names_holder()
    }

    pub(crate) fn lacks_details(&self) -> bool {
        self.export.as_ref().is_some_and(|it| it.lacks_details)
    }

    pub(crate) fn stamp(&self) -> Option<ExportStamp> {
        self.export.as_ref()?.stamp
    }
}

impl SourceLine {
    pub(crate) fn new(file: &Arc<str>, line: u64) -> Self {
        Self {
            file: Arc::clone(file),
            line,
            unit: "line",
            row: 0,
        }
    }

    pub(crate) fn of(at: &Location, row: usize) -> Self {
        Self {
            row,
            ..Self::new(&at.file, at.line)
        }
    }

    /// Formats the location for messages, such as "hosts.csv, line 7".
    pub(crate) fn at(&self) -> String {
        match self.line {
            0 => self.file.to_string(),
            line => format!("{}, {} {line}", self.file, self.unit),
        }
    }

    /// Like [`Self::at`], but omits the file if it is that of `other`, which the message has already named.
    pub(crate) fn at_beside(&self, other: &Self) -> String {
        if self.file == other.file && self.line > 0 {
            format!("{} {}", self.unit, self.line)
        } else {
            self.at()
        }
    }
}
