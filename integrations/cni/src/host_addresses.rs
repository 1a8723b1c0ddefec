//! Looks up the addresses of this host's own interfaces, such as the bridge of a former CNI plugin. ipamd does not know
//! these addresses, so it might allocate one to a pod.

use std::io::ErrorKind;
use std::net::UdpSocket;

use ipam_types::prefix::Address;

use crate::failure::{CniError, CniErrorCode};

/// The interface of this host that has the address.
pub(crate) fn interface_with_address(address: Address) -> Result<Option<String>, CniError> {
    // Try a bind first, because listing the interfaces gets slower with every pod. A failed bind proves that an IPv4
    // address is not local, but a successful bind proves nothing (`ip_nonlocal_bind`). The shortcut is not used for
    // IPv6, where a bind also fails for a local address that is still tentative, as on a bridge without ports.
    if address.is_ipv4()
        && UdpSocket::bind((address, 0)).is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable)
    {
        return Ok(None);
    }
    let interfaces = if_addrs::get_if_addrs().map_err(|error| {
        let message = format!("failed to list the host's addresses: {error}");
        CniError::new(CniErrorCode::TryAgain, message)
    })?;
    let found = interfaces.into_iter().find(|it| it.ip() == address);
    Ok(found.map(|it| it.name))
}
