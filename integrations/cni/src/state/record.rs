//! The attachment record: the JSON file in which a host stores an attachment's claims and network namespace.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use api::network_config::Route;
use ipam_types::prefix::{Address, Prefix};
use serde::{Deserialize, Serialize};

use crate::call::Attachment;
use crate::config::addresses::AddressOrigin;
use crate::result::subnet_of;

/// What a host stores about one attachment: its network namespace, its claims, and the routes that ADD returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AttachmentRecord {
    pub(crate) container: String,
    pub(crate) interface: String,
    /// The path of the attachment's network namespace.
    #[serde(default)]
    pub(crate) namespace: String,
    /// The device and inode number of the directory in which ADD saw the network namespace. `None` if they are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_folder: Option<(u64, u64)>,
    /// The boot ID at the time of the ADD. No namespace survives a reboot.
    #[serde(default)]
    pub(crate) boot: String,
    /// The owner of the attachment's claims.
    pub(crate) owner: String,
    /// The labels of the attachment's claims. Empty in a record from 0.2.0, which did not store them.
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
    /// The attachment's claims. Empty if they are not known on this host.
    #[serde(default)]
    pub(crate) claims: Vec<ClaimRecord>,
    /// The routes in the result of ADD. 0.5.0 did not record them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) routes: Vec<Route>,
}

/// A claim, with the generation that a release must name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClaimRecord {
    pub(crate) name: String,
    pub(crate) generation: u64,
    /// The claim's address, with the prefix length of its pool's subnet, such as `10.0.0.5/24`.
    #[serde(default)]
    pub(crate) address: String,
    /// The pool or range that the address came from. `None` if it is unknown, as in a record from 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<AddressOrigin>,
    /// The gateway in the result of ADD. 0.4.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gateway: Option<Address>,
}

impl ClaimRecord {
    /// The subnet of the pod's interface.
    pub(crate) fn subnet(&self) -> Option<Prefix> {
        subnet_of(&self.address)
    }

    /// The address without its prefix length.
    pub(crate) fn ip(&self) -> Option<Address> {
        self.address.split('/').next()?.parse().ok()
    }
}

/// Returns the device and inode number of the directory that contains a network namespace. Returns `None` if the
/// namespace does not exist, or is under `/proc`, whose directories disappear with their processes.
pub(crate) fn namespace_dir_inode(namespace: &str) -> Option<(u64, u64)> {
    let path = Path::new(namespace);
    if path.starts_with("/proc") || !path.exists() {
        return None;
    }
    parent_dir_inode(path)
}

fn parent_dir_inode(path: &Path) -> Option<(u64, u64)> {
    let dir = fs::metadata(path.parent()?).ok()?;
    Some((dir.dev(), dir.ino()))
}

impl AttachmentRecord {
    /// Creates a record that has only the attachment and the owner of its claims.
    pub(crate) fn new(attachment: &Attachment, owner: String) -> Self {
        Self {
            container: attachment.container.clone(),
            interface: attachment.interface.clone(),
            namespace: String::new(),
            namespace_folder: None,
            boot: String::new(),
            owner,
            labels: BTreeMap::new(),
            claims: Vec::new(),
            routes: Vec::new(),
        }
    }

    /// The origin that this record has for a claim, if the claim still has the recorded address.
    pub(crate) fn origin_of(&self, claim: &ClaimRecord) -> Option<AddressOrigin> {
        let is_same = |known: &&ClaimRecord| known.name == claim.name && known.ip() == claim.ip();
        self.claims.iter().find(is_same)?.origin.clone()
    }

    /// Whether the network namespace is certainly gone: this process sees the same directory that ADD saw, and the
    /// namespace is no longer in it.
    pub(crate) fn is_namespace_removed(&self) -> bool {
        let path = Path::new(&self.namespace);
        self.namespace_folder.is_some()
            && self.namespace_folder == parent_dir_inode(path)
            && fs::symlink_metadata(path)
                .is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
    }

    /// Reads a record. `None` if the file is missing or corrupt.
    pub(super) fn read(path: &Path) -> Option<Self> {
        let text = fs::read(path).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// Names the attachment's pod for a message, or its container if the pod is unknown.
    pub(crate) fn describe_pod(&self) -> String {
        match (self.labels.get("namespace"), self.labels.get("pod")) {
            (Some(namespace), Some(pod)) => format!("pod {namespace}/{pod}"),
            _ => format!("container {:.12}", self.container),
        }
    }

    pub(crate) fn attachment(&self) -> Attachment {
        Attachment {
            container: self.container.clone(),
            interface: self.interface.clone(),
        }
    }
}
