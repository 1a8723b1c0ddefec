//! Why a host is not published.

use ctl_servers::DHCP_RANGE_LABEL;
use ctl_servers::source::Location;
use ipam_types::prefix::Address;

#[derive(Debug, thiserror::Error)]
pub(crate) enum LeftOut<'a> {
    #[error("{0}")]
    InvalidLabel(&'a str),
    #[error("its block is not a single address")]
    NotSingle,
    #[error("its block is not in its pool's subnet")]
    OutsideSubnet,
    #[error("only a reservation can be a {DHCP_RANGE_LABEL}")]
    NotReservation,
    #[error("{holder} has the name {name}; edit or release one of the two")]
    NameTaken { holder: String, name: &'a str },
    #[error("{holder} has the MAC address {mac}; edit or release one of the two")]
    MacTaken { holder: String, mac: &'a str },
    #[error("{0} is served with an address that stays as it is")]
    NameHeld(&'a str),
    #[error("{0} is the name of an address")]
    ReverseName(&'a str),
    #[error("no zone takes {0} or {1}")]
    NoZone(&'a str, Address),
    #[error(
        "a static record answers for {1}; correct or remove that record, or give the claim another name"
    )]
    StaticRecord(&'a Location, &'a str),
    #[error("the static file turns off the reservations of its subnet; set reservations-in-subnet")]
    ReservationsOff(&'a Location),
    #[error("another reservation gives {1} the address {2}; correct or remove that reservation")]
    MacReserved(Option<&'a Location>, &'a str, Address),
    #[error("a static reservation has {1}; correct or remove that reservation")]
    AddressReserved(&'a Location, Address),
}

impl LeftOut<'_> {
    /// The line of the static entry that keeps the host from being published, if a static entry is the cause.
    pub(crate) fn location(&self) -> Option<&Location> {
        match self {
            Self::StaticRecord(at, _)
            | Self::ReservationsOff(at)
            | Self::AddressReserved(at, _) => Some(at),
            Self::MacReserved(at, ..) => *at,
            _ => None,
        }
    }
}
