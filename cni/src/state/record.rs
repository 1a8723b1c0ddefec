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

/// An attachment, and the network namespace in which it holds its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AttachmentRecord {
    pub(crate) container: String,
    pub(crate) interface: String,
    /// The path of its network namespace.
    #[serde(default)]
    pub(crate) namespace: String,
    /// Device and inode of the directory that had the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_folder: Option<(u64, u64)>,
    /// The boot ID at the time of the ADD. No namespace survives a reboot.
    #[serde(default)]
    pub(crate) boot: String,
    /// The owner of its claims.
    pub(crate) owner: String,
    /// The labels of its claims. 0.2.0 did not record them.
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
    /// Its claims. Empty if they are not known on this host.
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
    /// With the prefix length of its pool's subnet.
    #[serde(default)]
    pub(crate) address: String,
    /// 0.2.0 did not record it.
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

/// Device and inode of the directory of a namespace that exists now. The directories in `/proc` end with their processes.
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
    /// An attachment of which only the owner is known.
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

    /// This process sees the directory that ADD saw, and the namespace is no longer in it.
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

    /// Names its pod, or else its container, for a message.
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
