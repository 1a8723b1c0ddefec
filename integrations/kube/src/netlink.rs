//! Routes in the kernel's main table, by rtnetlink(7).
//!
//! Routes are added with their own protocol number, and only those are deleted: `ip route show proto 173`.

use std::io;
use std::net::IpAddr;

use futures::TryStreamExt;
use ipam_types::prefix::Prefix;
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteType,
};
use rtnetlink::{RouteHandle, RouteMessageBuilder};

/// The routing protocol number that marks the routes that this agent adds. It is not assigned in `linux/rtnetlink.h` or
/// iproute2's `rt_protos`.
const OWN_PROTOCOL: RouteProtocol = RouteProtocol::Other(173);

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

/// The routes that [`add_route`] made.
pub(crate) async fn list_routes() -> io::Result<Vec<Route>> {
    let routes = list_main_table().await?;
    let own = routes
        .iter()
        .filter(|it| it.header.protocol == OWN_PROTOCOL);
    let own = own.filter_map(|route| {
        let gateway = route.attributes.iter().find_map(|it| match it {
            RouteAttribute::Gateway(address) => to_ip_address(address),
            _ => None,
        });
        Some(Route {
            destination: destination_of(route)?,
            gateway: gateway?,
        })
    });
    Ok(own.collect())
}

/// Lists the routes of the main table that `add_route` did not make, except default routes.
pub(crate) async fn list_foreign_routes() -> io::Result<Vec<ForeignRoute>> {
    use RouteAttribute::{Gateway, MultiPath, Via};

    let routes = list_main_table().await?;
    let foreign = routes
        .iter()
        .filter(|it| it.header.protocol != OWN_PROTOCOL);
    let foreign = foreign.filter_map(|route| {
        let mut attributes = route.attributes.iter();
        Some(ForeignRoute {
            destination: destination_of(route)?,
            has_gateway: attributes.any(|it| matches!(it, Gateway(_) | MultiPath(_) | Via(_))),
            is_of_interface: route.header.protocol == RouteProtocol::Kernel,
        })
    });
    Ok(foreign.collect())
}

/// Adds a route to the main table. Fails with `AlreadyExists` if the destination has a route, and with
/// `NetworkUnreachable` or `HostUnreachable` if the gateway is not on a link.
pub(crate) async fn add_route(route: Route) -> io::Result<()> {
    let request = connect()?.add(to_message(route));
    request.execute().await.map_err(to_io_error)
}

/// Deletes a route that `add_route` made. The kernel checks the protocol number, so another program's route is never
/// deleted.
pub(crate) async fn delete_route(route: Route) -> io::Result<()> {
    let request = connect()?.del(to_message(route));
    request.execute().await.map_err(to_io_error)
}

/// Opens a netlink socket, which closes when its last request has ended.
fn connect() -> io::Result<RouteHandle> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    tokio::spawn(connection);
    Ok(handle.route())
}

async fn list_main_table() -> io::Result<Vec<RouteMessage>> {
    let routes = connect()?.dump().execute();
    let mut routes: Vec<RouteMessage> = routes.try_collect().await.map_err(to_io_error)?;
    routes.retain(|route| route.header.table == RouteHeader::RT_TABLE_MAIN);
    Ok(routes)
}

fn to_message(
    Route {
        destination,
        gateway,
    }: Route,
) -> RouteMessage {
    RouteMessageBuilder::<IpAddr>::new()
        .destination_prefix(destination.first(), destination.length())
        .gateway(gateway)
        .table_id(RouteHeader::RT_TABLE_MAIN.into())
        .protocol(OWN_PROTOCOL)
        .kind(RouteType::Unicast)
        .build()
}

fn destination_of(route: &RouteMessage) -> Option<Prefix> {
    let address = route.attributes.iter().find_map(|it| match it {
        RouteAttribute::Destination(address) => to_ip_address(address),
        _ => None,
    });
    Prefix::new(address?, route.header.destination_prefix_length).ok()
}

fn to_ip_address(address: &RouteAddress) -> Option<IpAddr> {
    match *address {
        RouteAddress::Inet(address) => Some(address.into()),
        RouteAddress::Inet6(address) => Some(address.into()),
        _ => None,
    }
}

fn to_io_error(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io(),
        error => io::Error::other(error),
    }
}
