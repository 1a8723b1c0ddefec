//! Names, owners and labels of what an attachment holds.
//!
//! A claim's name follows from what identifies the attachment, so that a repeated ADD finds it. `ipamctl import --from
//! host-local` makes the same names.

use std::collections::BTreeMap;
use std::fmt::Write;

use api::fields::Labels;
use sha2::{Digest, Sha256};

use crate::call::Attachment;
use crate::failure::{Code, Failure};

/// The label with the id of the machine: two machines may have one name.
pub(crate) const HOST_ID: &str = "machine";
pub(crate) const CONTAINER: &str = "container";
pub(crate) const INTERFACE: &str = "interface";
pub(crate) const NETWORK: &str = "network";
/// The start of every claim name.
pub(crate) const CLAIM_PREFIX: &str = "cni.";
/// The first part of the owner of pods that keep their addresses.
pub(crate) const POD_OWNER: &str = "pod";

/// Who holds something: an attachment of a machine to a network.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Holder<'a> {
    pub(crate) network: &'a str,
    pub(crate) node: &'a str,
    pub(crate) host_id: &'a str,
    pub(crate) attachment: &'a Attachment,
}

impl Holder<'_> {
    /// The name of its claim for the address with that number, from 0.
    pub(crate) fn claim_name(&self, index: usize) -> String {
        let Attachment {
            container,
            interface,
        } = self.attachment;
        let index = index.to_string();
        let identity = [self.network, self.node, container, interface, &index].join("\0");
        format!("{CLAIM_PREFIX}{}", digest(&identity))
    }

    /// The key of the owner. A pod that keeps its address is the same one in any container, on any node.
    pub(crate) fn owner(
        &self,
        args: &BTreeMap<&str, &str>,
        sticky: bool,
    ) -> Result<String, Failure> {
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
            Failure::new(Code::Environment, message)
        })?;
        Ok([POD_OWNER, namespace, name, self.network, interface].join("/"))
    }

    /// What `ipamctl lookup` shows of an address.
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
            (NETWORK, self.network),
            ("node", self.node),
            (HOST_ID, self.host_id),
            (CONTAINER, &self.attachment.container),
            (INTERFACE, &self.attachment.interface),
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
pub(crate) fn digest(text: &str) -> String {
    let mut digits = String::new();
    for byte in &Sha256::digest(text.as_bytes())[..20] {
        write!(digits, "{byte:02x}").expect("a string takes what is written");
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_owners_are_those_that_an_import_makes() {
        let attachment = Attachment {
            container: "c1".to_owned(),
            interface: "eth0".to_owned(),
        };
        let holder = Holder {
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
