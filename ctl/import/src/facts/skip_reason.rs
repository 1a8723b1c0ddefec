//! The reasons for leaving out a row or an address that later stages act on.

/// Why a row or an address is not imported. If several cells have one address, the last of their variants counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SkipReason {
    /// A netmask, or a loopback or multicast address.
    MaskOrSpecial,
    /// It is in a column of name servers or the like.
    Reference,
    /// A network in any text.
    NetworkInText,
    /// `--column` says that its column has no addresses.
    IgnoredByFlag,
    /// The mapping leaves out its table, row or column.
    Unmapped,
    /// A reader leaves out that part of its file.
    LeftOut,
    /// A text calls it a broadcast address.
    Broadcast,
    /// It is in a comment of the file.
    Comment,
    /// A scan was asked to probe it.
    ScanTarget,
    /// Its row does not show it in use.
    Unused,
    /// No pool has it.
    NoPool,
    /// An ARP table or a scan has no answer from it.
    NoResponse,
    /// Its row or statement is about something else.
    Mentioned,
    /// It only shows where its network begins or ends.
    NetworkBounds,
    /// Other rows hold all its addresses.
    Covered,
    /// The row is above the first table.
    OutsideTable,
    /// The row has only text.
    NoAddress,
    /// The row has only an address.
    NoHolder,
    /// Its pool reserves it as the gateway.
    PoolGateway,
    /// Its pool reserves it as the network address.
    PoolNetwork,
    /// Its pool reserves it as the broadcast address.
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
