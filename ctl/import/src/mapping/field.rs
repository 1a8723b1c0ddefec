//! The fields that a column can have.

use std::fmt;
use std::str::FromStr;

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use ipam_types::name::LABEL_KEY_BYTES_MAX;

/// The meaning of a column in an imported table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) enum ColumnMeaning {
    /// An address, alone or with a length.
    Address,
    /// A network. If the row also has an address, this is its subnet.
    Network,
    /// The larger network that contains the row's network.
    Parent,
    /// The first address of a range.
    First,
    /// The last address of a range.
    Last,
    /// The number of addresses in a range.
    Count,
    /// Addresses or ranges that are in use, though the row is about something else.
    Reserved,
    /// Addresses that only refer to something else, such as DNS servers.
    Reference,
    /// Addresses under a heading that does not say what they are.
    Other,
    /// The prefix length or mask for the address column.
    Mask,
    Name,
    Description,
    Owner,
    /// A status word that says whether the row's address is in use.
    State,
    /// A routing domain.
    Space,
    /// The layer 2 domain of a network.
    VlanDomain,
    Gateway,
    /// When a DHCP lease ends, in seconds since 1970.
    Expires,
    /// When a DHCP lease ends, as a date in the exporting host's locale.
    ExpiresText,
    Label(String),
    /// Data that is not imported.
    Ignored,
    /// The heading is not known.
    #[default]
    Unknown,
}

impl ColumnMeaning {
    /// Whether a row has only one value with this meaning, even if several columns have the meaning.
    pub(crate) fn has_one_value(&self) -> bool {
        matches!(
            self,
            Self::Name
                | Self::Owner
                | Self::Space
                | Self::VlanDomain
                | Self::State
                | Self::Mask
                | Self::Label(_)
        )
    }

    /// Whether the column has free text, which may mention an address.
    pub(crate) fn is_free_text(&self) -> bool {
        matches!(
            self,
            Self::Name | Self::Description | Self::Owner | Self::Label(_)
        )
    }
}

/// What a mapping or `--column` says about a column.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) meaning: ColumnMeaning,
    pub(crate) usage: Usage,
}

/// Distinguishes the fields that share a `ColumnMeaning`, such as `dhcp-range` and `reserved`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Usage {
    #[default]
    Plain,
    /// The cell describes the row's own claim or network.
    Own,
    /// A range that is reserved even if it fills its network.
    Reserved,
    /// A range that a DHCP server leases.
    Dhcp,
    /// Another interface of the host.
    Interface,
    /// A network that may be written as its gateway with a length.
    Gateway,
    /// A column whose addresses may stay free without stopping the import (the field `ignore`).
    Unchecked,
}

/// Every field except labels: its name in a mapping, its meaning and its usage.
const FIELDS: &[(&str, ColumnMeaning, Usage)] = &[
    ("cidr", ColumnMeaning::Address, Usage::Plain),
    ("network", ColumnMeaning::Network, Usage::Plain),
    ("network-gateway", ColumnMeaning::Network, Usage::Gateway),
    ("parent", ColumnMeaning::Parent, Usage::Plain),
    ("mask", ColumnMeaning::Mask, Usage::Plain),
    ("gateway", ColumnMeaning::Gateway, Usage::Plain),
    ("name", ColumnMeaning::Name, Usage::Plain),
    ("owner", ColumnMeaning::Owner, Usage::Plain),
    ("description", ColumnMeaning::Description, Usage::Plain),
    ("state", ColumnMeaning::State, Usage::Plain),
    ("space", ColumnMeaning::Space, Usage::Plain),
    ("vlan-domain", ColumnMeaning::VlanDomain, Usage::Plain),
    ("dhcp-range", ColumnMeaning::Reserved, Usage::Dhcp),
    ("dhcp-first", ColumnMeaning::First, Usage::Dhcp),
    ("dhcp-last", ColumnMeaning::Last, Usage::Dhcp),
    ("reserved", ColumnMeaning::Reserved, Usage::Reserved),
    ("reserved-first", ColumnMeaning::First, Usage::Reserved),
    ("reserved-last", ColumnMeaning::Last, Usage::Reserved),
    ("range", ColumnMeaning::Reserved, Usage::Plain),
    ("first", ColumnMeaning::First, Usage::Plain),
    ("last", ColumnMeaning::Last, Usage::Plain),
    ("cidr-first", ColumnMeaning::First, Usage::Own),
    ("cidr-last", ColumnMeaning::Last, Usage::Own),
    ("count", ColumnMeaning::Count, Usage::Plain),
    ("interface", ColumnMeaning::Other, Usage::Interface),
    ("extra", ColumnMeaning::Other, Usage::Own),
    ("other", ColumnMeaning::Other, Usage::Plain),
    ("reference", ColumnMeaning::Reference, Usage::Plain),
    ("expires", ColumnMeaning::Expires, Usage::Plain),
    ("expires-text", ColumnMeaning::ExpiresText, Usage::Plain),
    ("unknown", ColumnMeaning::Unknown, Usage::Plain),
    ("unused", ColumnMeaning::Ignored, Usage::Plain),
    ("ignore", ColumnMeaning::Ignored, Usage::Unchecked),
];

impl From<ColumnMeaning> for Field {
    fn from(meaning: ColumnMeaning) -> Self {
        Self {
            meaning,
            usage: Usage::Plain,
        }
    }
}

impl FromStr for Field {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let label = |key: &str| ColumnMeaning::Label(key.to_owned());
        let (meaning, usage) = match (name, FIELDS.iter().find(|it| it.0 == name)) {
            (_, Some((_, meaning, usage))) => (meaning.clone(), *usage),
            (MAC_LABEL | DNS_NAME_LABEL, _) => (label(name), Usage::Own),
            (api::vlan::KEY, _) => (label(name), Usage::Plain),
            _ if let Some(key) = name.strip_prefix("label:") => {
                if !(1..=LABEL_KEY_BYTES_MAX).contains(&key.len()) {
                    return Err(format!(
                        "the key in {name:?} must have 1 to {LABEL_KEY_BYTES_MAX} bytes"
                    ));
                }
                (label(key), Usage::Plain)
            }
            _ => {
                let names = FIELDS.iter().map(|it| it.0).collect::<Vec<_>>().join(", ");
                return Err(format!(
                    "there is no field {name:?}; allowed: {names}, vlan, mac, dns-name, label:KEY"
                ));
            }
        };
        Ok(Self { meaning, usage })
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.meaning {
            ColumnMeaning::Label(key)
                if key == MAC_LABEL || key == api::vlan::KEY || self.usage == Usage::Own =>
            {
                f.write_str(key)
            }
            ColumnMeaning::Label(key) => write!(f, "label:{key}"),
            meaning => {
                let found = FIELDS
                    .iter()
                    .find(|it| (&it.1, it.2) == (meaning, self.usage));
                f.write_str(found.expect("every field has a name").0)
            }
        }
    }
}
