//! The reasons for leaving out a row or an address that later stages act on.

/// Why a row or an address is not imported. If several cells have the same address and different reasons, the variant
/// that is declared last counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SkipReason {
    /// A netmask, or a loopback or multicast address.
    MaskOrSpecial,
    /// The address is in a column of name servers or similar references.
    Reference,
    /// A network in free text, where it may be a route or an access list.
    NetworkInText,
    /// `--column` tells the import to ignore the address's column.
    IgnoredByFlag,
    /// The mapping leaves out the address's table, row or column.
    Unmapped,
    /// The address is in a part of the file that its reader leaves out, such as a route.
    LeftOut,
    /// Free text calls the address a broadcast address.
    Broadcast,
    /// The address is in a comment of the file.
    Comment,
    /// The address is only the target that a network scan was asked to probe.
    ScanTarget,
    /// The address's row does not show that the address is in use.
    Unused,
    /// No pool contains the address.
    NoPool,
    /// An ARP table or a scan shows that the address did not respond.
    NoResponse,
    /// The address is only mentioned in a row or statement about something else.
    Mentioned,
    /// The address only shows where its network begins or ends.
    NetworkBounds,
    /// Other rows hold all of the addresses.
    Covered,
    /// The row is above the first table.
    OutsideTable,
    /// The row has only text.
    NoAddress,
    /// The row has only an address, and nothing that suggests a holder.
    NoHolder,
    /// The pool reserves the address as its gateway.
    PoolGateway,
    /// The pool reserves the address as its network address.
    PoolNetwork,
    /// The pool reserves the address as its broadcast address.
    PoolBroadcast,
}

impl SkipReason {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::MaskOrSpecial => "a mask or a special address",
            Self::Reference => "a name server or another reference",
            Self::NetworkInText => "a network in a text may be a route or an access list",
            Self::IgnoredByFlag => "ignored by --column",
            Self::Unmapped => "left out or replaced by the mapping",
            Self::Covered => "held by other rows",
            Self::LeftOut => "in a route, rule, option or replaced entry",
            Self::Broadcast => "it is a broadcast address",
            Self::Comment => "it is in a comment",
            Self::ScanTarget => "it is the target of a scan",
            Self::Unused => "listed as unused",
            Self::NoPool => "not in any pool",
            Self::NoResponse => "nothing answered at its address",
            Self::Mentioned => "only mentioned",
            Self::NetworkBounds => "the bounds of a network",
            Self::OutsideTable => "it is not under any headings",
            Self::NoAddress => "it has no address",
            Self::NoHolder => "it names no holder",
            Self::PoolGateway => "it is the gateway of its pool",
            Self::PoolNetwork => "it is the network address of its pool",
            Self::PoolBroadcast => "it is the broadcast address of its pool",
        }
    }

    /// Whether the address only describes a network or a range, so that nobody would look for its host.
    pub(crate) fn describes_network(self) -> bool {
        matches!(
            self,
            Self::MaskOrSpecial
                | Self::NetworkInText
                | Self::Broadcast
                | Self::ScanTarget
                | Self::NetworkBounds
                | Self::Covered
        )
    }
}
