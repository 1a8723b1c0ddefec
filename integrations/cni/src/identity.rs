//! Derives the names, owners and labels of an attachment's claims.
//!
//! Claim names are deterministic, so a repeated ADD finds its claims. `ipamctl import --from host-local` derives the
//! same names.

use std::collections::BTreeMap;

use api::fields::Labels;
use ipam_types::manager_keys::CNI_CLAIM_PREFIX;
use sha2::{Digest, Sha256};

use crate::call::Attachment;
use crate::failure::{CniError, CniErrorCode};

/// The label with the host's ID, which distinguishes hosts that have the same name.
pub(crate) const HOST_ID_LABEL: &str = "machine";
pub(crate) const CONTAINER_LABEL: &str = "container";
pub(crate) const INTERFACE_LABEL: &str = "interface";
pub(crate) const CLAIM_NETWORK_LABEL: &str = "network";
/// The first segment of a sticky pod's owner.
pub(crate) const STICKY_OWNER_PREFIX: &str = "pod";

/// An attachment on a host and in a network.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AttachmentIdentity<'a> {
    pub(crate) network: &'a str,
    pub(crate) node: &'a str,
    pub(crate) host_id: &'a str,
    pub(crate) attachment: &'a Attachment,
}

impl AttachmentIdentity<'_> {
    /// The claim name for the attachment's address with this zero-based index.
    pub(crate) fn claim_name(&self, index: usize) -> String {
        let Attachment {
            container,
            interface,
        } = self.attachment;
        let index = index.to_string();
        let identity = [self.network, self.node, container, interface, &index].join("\0");
        format!("{CNI_CLAIM_PREFIX}{}", truncated_sha256_hex(&identity))
    }

    /// The owner of the claims. A sticky pod has the same owner in any container and on any host.
    pub(crate) fn owner(
        &self,
        args: &BTreeMap<&str, &str>,
        sticky: bool,
    ) -> Result<String, CniError> {
        let Attachment {
            container,
            interface,
        } = self.attachment;
        if !sticky {
            return Ok([self.node, self.network, container, interface].join("/"));
        }
        let pod = args.get("K8S_POD_NAMESPACE").zip(args.get("K8S_POD_NAME"));
        let (namespace, name) = pod.ok_or_else(|| {
            let message = "ipam.sticky needs K8S_POD_NAMESPACE and K8S_POD_NAME in CNI_ARGS";
            CniError::new(CniErrorCode::Environment, message)
        })?;
        Ok([
            STICKY_OWNER_PREFIX,
            namespace,
            name,
            self.network,
            interface,
        ]
        .join("/"))
    }

    /// The labels of the claims, which `ipamctl lookup` shows.
    pub(crate) fn labels(&self, args: &BTreeMap<&str, &str>) -> Labels {
        let pod = [
            ("namespace", "K8S_POD_NAMESPACE"),
            ("pod", "K8S_POD_NAME"),
            ("uid", "K8S_POD_UID"),
        ];
        let pod = pod
            .iter()
            .filter_map(|(label, key)| Some((*label, *args.get(key)?)));
        let own = [
            (CLAIM_NETWORK_LABEL, self.network),
            ("node", self.node),
            (HOST_ID_LABEL, self.host_id),
            (CONTAINER_LABEL, &self.attachment.container),
            (INTERFACE_LABEL, &self.attachment.interface),
        ];
        let labels = own.into_iter().chain(pod);
        Labels(
            labels
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect(),
        )
    }
}

/// The first 40 hex digits of the text's SHA-256.
pub(crate) fn truncated_sha256_hex(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..20])
}

#[cfg(test)]
mod tests {
    use ipam_types::manager_keys::is_cni_claim_name;

    use super::*;

    /// Every release has derived the names that the next test pins.
    #[test]
    fn the_server_recognizes_the_name_of_every_pod_claim() {
        let attachment = Attachment {
            container: "C1".repeat(32),
            interface: "net1".to_owned(),
        };
        let holder = AttachmentIdentity {
            network: "Pod.Net",
            node: "node-1",
            host_id: "m",
            attachment: &attachment,
        };
        for name in (0..256).map(|index| holder.claim_name(index)) {
            assert!(is_cni_claim_name(&name), "{name}");
        }
    }

    #[test]
    fn claim_names_and_owners_match_those_of_ipamctl_import() {
        let attachment = Attachment {
            container: "c1".to_owned(),
            interface: "eth0".to_owned(),
        };
        let holder = AttachmentIdentity {
            network: "podnet",
            node: "node-1",
            host_id: "m",
            attachment: &attachment,
        };
        // printf 'podnet\0node-1\0c1\0eth0\0000' | sha256sum
        assert_eq!(
            holder.claim_name(0),
            "cni.628176760eb7246ff22ec581d82febc29bc21d76"
        );
        let args = BTreeMap::from([("K8S_POD_NAMESPACE", "web"), ("K8S_POD_NAME", "db-0")]);
        assert_eq!(holder.owner(&args, false).unwrap(), "node-1/podnet/c1/eth0");
        assert_eq!(
            holder.owner(&args, true).unwrap(),
            "pod/web/db-0/podnet/eth0"
        );
        assert!(holder.owner(&BTreeMap::new(), true).is_err());
    }
}
