//! Routes in the kernel's main table, by rtnetlink(7).
//!
//! Routes are added with their own protocol number, and only those are deleted: `ip route show proto 173`.

use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use ipam_types::prefix::Prefix;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketType};

/// The routing protocol number that marks the routes that this agent adds. It is not assigned in `linux/rtnetlink.h` or
/// iproute2's `rt_protos`.
const ROUTE_PROTOCOL_ID: u8 = 173;

// From `linux/netlink.h` and `linux/rtnetlink.h`.
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const RTM_NEWROUTE: u16 = 24;
const RTM_DELROUTE: u16 = 25;
const RTM_GETROUTE: u16 = 26;
const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
const NLM_F_DUMP: u16 = 0x300;
const NLM_F_EXCL: u16 = 0x200;
const NLM_F_CREATE: u16 = 0x400;
const RTA_DST: u16 = 1;
const RTA_GATEWAY: u16 = 5;
const RTA_MULTIPATH: u16 = 9;
const RTA_VIA: u16 = 18;
const RTPROT_KERNEL: u8 = 2;
const AF_UNSPEC: u8 = 0;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const RT_TABLE_MAIN: u8 = 254;
const RTN_UNICAST: u8 = 1;
const NLMSGHDR_BYTES: u16 = 16;
const RTMSG_BYTES: usize = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) destination: Prefix,
    pub(crate) gateway: IpAddr,
}

/// A route that [`add_route`] did not make.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ForeignRoute {
    pub(crate) destination: Prefix,
    pub(crate) has_gateway: bool,
    /// Whether the kernel added the route for the subnet of an interface's address.
    pub(crate) is_of_interface: bool,
}

enum ListedRoute {
    Own(Route),
    Foreign(ForeignRoute),
}

/// The routes that [`add_route`] made.
pub(crate) fn list_routes() -> io::Result<Vec<Route>> {
    let own = dump_routes()?.filter_map(|route| match route {
        ListedRoute::Own(route) => Some(route),
        ListedRoute::Foreign(_) => None,
    });
    Ok(own.collect())
}

/// Lists the routes of the main table that `add_route` did not make, except default routes.
pub(crate) fn list_foreign_routes() -> io::Result<Vec<ForeignRoute>> {
    let foreign = dump_routes()?.filter_map(|route| match route {
        ListedRoute::Own(_) => None,
        ListedRoute::Foreign(route) => Some(route),
    });
    Ok(foreign.collect())
}

fn dump_routes() -> io::Result<impl Iterator<Item = ListedRoute>> {
    let messages =
        send_netlink_request(RTM_GETROUTE, NLM_F_DUMP, &encode_rtmsg_header(AF_UNSPEC, 0))?;
    Ok(messages.into_iter().filter_map(|body| decode_route(&body)))
}

/// Adds a route to the main table. Fails with `AlreadyExists` if the destination has a route, and with
/// `NetworkUnreachable` or `HostUnreachable` if the gateway is not on a link.
pub(crate) fn add_route(route: Route) -> io::Result<()> {
    let flags = NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL;
    send_netlink_request(RTM_NEWROUTE, flags, &encode_route(route)).map(drop)
}

/// Deletes a route that `add_route` made. The kernel checks the protocol number, so another program's route is never
/// deleted.
pub(crate) fn delete_route(route: Route) -> io::Result<()> {
    send_netlink_request(RTM_DELROUTE, NLM_F_ACK, &encode_route(route)).map(drop)
}

fn encode_rtmsg_header(family: u8, length: u8) -> Vec<u8> {
    let mut body = vec![
        family,
        length,
        0,
        0,
        RT_TABLE_MAIN,
        ROUTE_PROTOCOL_ID,
        0,
        RTN_UNICAST,
    ];
    body.resize(RTMSG_BYTES, 0);
    body
}

fn encode_route(route: Route) -> Vec<u8> {
    let (family, attribute_bytes) = match route.gateway {
        IpAddr::V4(_) => (AF_INET, 8_u16),
        IpAddr::V6(_) => (AF_INET6, 20),
    };
    let mut body = encode_rtmsg_header(family, route.destination.length());
    let destination = route.destination.first();
    for (kind, address) in [(RTA_DST, destination), (RTA_GATEWAY, route.gateway)] {
        body.extend(attribute_bytes.to_ne_bytes());
        body.extend(kind.to_ne_bytes());
        match address {
            IpAddr::V4(address) => body.extend(address.octets()),
            IpAddr::V6(address) => body.extend(address.octets()),
        }
    }
    body
}

fn decode_route(body: &[u8]) -> Option<ListedRoute> {
    let (header, mut attributes) = body.split_first_chunk::<RTMSG_BYTES>()?;
    let [family, length, _, _, RT_TABLE_MAIN, protocol, ..] = *header else {
        return None;
    };
    let (mut destination, mut gateway, mut has_gateway) = (None, None, false);
    while let Some(size) = bytes_at_offset(attributes, 0).map(u16::from_ne_bytes) {
        let address = match family {
            AF_INET => bytes_at_offset::<4>(attributes, 4).map(IpAddr::from),
            AF_INET6 => bytes_at_offset::<16>(attributes, 4).map(IpAddr::from),
            _ => return None,
        };
        match bytes_at_offset(attributes, 2).map(u16::from_ne_bytes)? {
            RTA_DST => destination = address,
            RTA_GATEWAY => (gateway, has_gateway) = (address, true),
            RTA_MULTIPATH | RTA_VIA => has_gateway = true,
            _ => {}
        }
        attributes = attributes.get(usize::from(size).max(4).next_multiple_of(4)..)?;
    }
    let destination = Prefix::new(destination?, length).ok()?;
    Some(if protocol == ROUTE_PROTOCOL_ID {
        ListedRoute::Own(Route {
            destination,
            gateway: gateway?,
        })
    } else {
        ListedRoute::Foreign(ForeignRoute {
            destination,
            has_gateway,
            is_of_interface: protocol == RTPROT_KERNEL,
        })
    })
}

/// Sends one request on a new socket, and returns the bodies of the answers before the final one.
fn send_netlink_request(kind: u16, flags: u16, body: &[u8]) -> io::Result<Vec<Vec<u8>>> {
    // Pass no protocol and do not connect: the default protocol 0 is NETLINK_ROUTE, and an unconnected socket sends to
    // the kernel.
    let socket: OwnedFd = net::socket(AddressFamily::NETLINK, SocketType::RAW, None)?;
    let header_bytes = usize::from(NLMSGHDR_BYTES);
    let size = u32::try_from(header_bytes + body.len()).map_err(io::Error::other)?;
    let mut request = Vec::from(size.to_ne_bytes());
    request.extend(kind.to_ne_bytes());
    request.extend((flags | NLM_F_REQUEST).to_ne_bytes());
    request.resize(header_bytes, 0);
    request.extend(body);
    net::send(&socket, &request, SendFlags::empty())?;

    let malformed = || io::Error::other("malformed netlink message");
    // A buffer of 64 KiB is enough, because the kernel sends at most 32 KiB at once.
    let (mut bodies, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    loop {
        let (received, _) = net::recv(&socket, &mut buffer[..], RecvFlags::empty())?;
        let mut rest = &buffer[..received];
        while let Some(size) = bytes_at_offset(rest, 0).map(u32::from_ne_bytes) {
            let size = usize::try_from(size).map_err(io::Error::other)?;
            let body = rest.get(header_bytes..size).ok_or_else(malformed)?;
            if let Some(NLMSG_ERROR | NLMSG_DONE) = bytes_at_offset(rest, 4).map(u16::from_ne_bytes)
            {
                return match bytes_at_offset(body, 0).map_or(0, i32::from_ne_bytes) {
                    0 => Ok(bodies),
                    errno => Err(io::Error::from_raw_os_error(-errno)),
                };
            }
            bodies.push(body.to_vec());
            rest = rest.get(size.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

fn bytes_at_offset<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}
