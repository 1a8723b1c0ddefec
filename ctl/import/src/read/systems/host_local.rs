//! Imports the state of the host-local CNI plugin: a host's `/var/lib/cni/networks`, or one network's directory in it. Each address
//! has a file with the container ID and the interface.
//!
//! Claims get the names and owners that `ipam-cni` uses, so that it finds the addresses of existing containers. A name is `cni.`
//! and 40 hex digits of the SHA-256 of network, host, container, interface and the address's index on that interface, separated by
//! NUL.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ctl_core::failure::CliError;
use ctl_core::input::text::unreadable;
use ipam_types::prefix::{Address, Prefix};
use sha2::{Digest, Sha256};

use super::{build_claim_record, join_owner_parts};
use crate::read::parsed_row::ParsedRow;

/// The container and interface that hold an address.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ContainerInterface {
    container: String,
    interface: String,
}

/// Reads the directory, and calls `each` with every file and its parsed row until it returns false.
pub(crate) fn read_host_local_directory(
    folder: &Path,
    node: &str,
    mut each: impl FnMut(Arc<str>, ParsedRow) -> bool,
) -> Result<(), CliError> {
    // "." takes the directory's name as the network name; a symlink keeps its own name.
    let folder = match folder.file_name() {
        Some(_) => folder,
        None => &fs::canonicalize(folder).map_err(|source| unreadable(folder, source))?,
    };
    if folder.file_name().is_none() {
        let reason = format!("{} does not have a valid network name", folder.display());
        return Err(CliError::Usage(reason));
    }
    let mut networks = vec![folder.to_owned()];
    for path in list_directory_sorted(folder)? {
        if path.is_dir() {
            networks.push(path);
        }
    }
    for network in networks {
        if !read_network_directory(&network, node, &mut each)? {
            break;
        }
    }
    Ok(())
}

fn list_directory_sorted(folder: &Path) -> Result<Vec<PathBuf>, CliError> {
    let listed = fs::read_dir(folder).map_err(|source| unreadable(folder, source))?;
    let mut paths = Vec::new();
    for entry in listed {
        paths.push(entry.map_err(|source| unreadable(folder, source))?.path());
    }
    paths.sort();
    Ok(paths)
}

fn read_network_directory(
    folder: &Path,
    node: &str,
    each: &mut impl FnMut(Arc<str>, ParsedRow) -> bool,
) -> Result<bool, CliError> {
    let name_of = |path: &Path| {
        path.file_name()
            .map(|name| name.to_string_lossy().into_owned())
    };
    let network = name_of(folder).unwrap_or_default();
    // Group the addresses by container interface. A claim's name depends on the address's index on its interface, with
    // IPv4 first.
    let mut held: BTreeMap<ContainerInterface, Vec<(Address, Arc<str>)>> = BTreeMap::new();
    for path in list_directory_sorted(folder)? {
        let address = name_of(&path).and_then(|name| name.parse::<Address>().ok());
        // Skip the files that are not named after an address: the lock file, and the records of the last reserved
        // addresses.
        let Some(address) = address.filter(|_| path.is_file()) else {
            continue;
        };
        let text = fs::read_to_string(&path).map_err(|source| unreadable(&path, source))?;
        let file: Arc<str> = path.display().to_string().into();
        let mut words = text.split_whitespace();
        let Some(container) = words.next() else {
            // Report an empty file as skipped instead of failing, because a power failure can leave such a file.
            if each(
                file,
                ParsedRow::Skipped("it is empty, so its holder is unknown".to_owned()),
            ) {
                continue;
            }
            return Ok(false);
        };
        let interface = words.next().unwrap_or_default();
        let holder = ContainerInterface {
            container: container.to_owned(),
            interface: interface.to_owned(),
        };
        held.entry(holder).or_default().push((address, file));
    }
    for (holder, mut addresses) in held {
        let ContainerInterface {
            container,
            interface,
        } = holder;
        addresses.sort();
        for (index, (address, file)) in addresses.into_iter().enumerate() {
            let parsed = ParsedRow::Claim(Box::new(build_claim_record(
                &container_claim_name(&network, node, &container, &interface, index),
                &Prefix::single(address).to_string(),
                &join_owner_parts(&[node, &network, &container, &interface]),
                &[
                    ("network", &network),
                    ("node", node),
                    ("container", &container),
                    ("interface", &interface),
                ],
            )));
            if !each(file, parsed) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

fn container_claim_name(
    network: &str,
    node: &str,
    container: &str,
    interface: &str,
    index: usize,
) -> String {
    let identity = [network, node, container, interface, &index.to_string()].join("\0");
    ipam_types::manager_keys::CNI_CLAIM_PREFIX.to_owned()
        + &hex::encode(&Sha256::digest(identity)[..20])
}
