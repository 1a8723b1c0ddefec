//! Converts the allocations of other IPAM systems (`import --from`) into claims for exact blocks.
//!
//! The input is what `kubectl get … -o json` prints, or the directory of host-local. The same object always gets the same name.

mod calico;
pub(crate) mod host_local;
mod kubeslice;
mod milo;
mod whereabouts;

use ctl_core::manifest::milo::GROUP;
use serde_json::{Map, Value, json};

use super::parsed_row::{ParsedRow, Record};
use crate::text::sanitize_names;

/// A system to import from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SourceSystem {
    /// Milo's claims.
    Milo,
    /// `KubeSlice`'s dynamic IPAM.
    Kubeslice,
    /// Calico's blocks.
    Calico,
    /// whereabouts' pools.
    Whereabouts,
    /// The state directory of the host-local CNI plugin on one host.
    HostLocal {
        /// The host that the directory is from.
        node: String,
    },
}

/// Converts one Kubernetes object of the system `from` into rows, usually one row per claim.
pub(crate) fn parse_source_claims(from: &SourceSystem, item: &Value) -> Vec<ParsedRow> {
    // Check the API group first, because several systems have a kind named `IPPool` or `IPClaim`.
    let version = string_at_path(item, &["apiVersion"]);
    if !version.is_empty() && !version.contains(from.api_group()) {
        return vec![skip_other_kind(item)];
    }
    match from {
        SourceSystem::Milo => milo::parse_milo_claims(item),
        SourceSystem::Kubeslice => kubeslice::parse_kubeslice_claims(item),
        SourceSystem::Calico => calico::parse_calico_claims(item),
        SourceSystem::Whereabouts => whereabouts::parse_whereabouts_claims(item),
        // host-local has a directory of files instead of Kubernetes objects, so there is nothing to parse here.
        SourceSystem::HostLocal { .. } => Vec::new(),
    }
}

/// Builds the record of a claim for an exact block. An empty owner and labels with empty values are omitted.
fn build_claim_record(name: &str, cidr: &str, owner: &str, labels: &[(&str, &str)]) -> Record {
    let labels = labels.iter().filter(|(_, value)| !value.is_empty());
    let labels: Map<String, Value> = labels
        .map(|(key, value)| ((*key).to_owned(), (*value).into()))
        .collect();
    let mut fields = Map::from_iter([
        ("name".to_owned(), json!(name)),
        ("cidr".to_owned(), json!(cidr)),
    ]);
    if !owner.is_empty() {
        fields.insert("owner".to_owned(), owner.into());
    }
    if !labels.is_empty() {
        fields.insert("labels".to_owned(), labels.into());
    }
    sanitize_names::sanitize_fields(&mut fields);
    Record {
        fields,
        ..Record::default()
    }
}

/// Returns the row for a Kubernetes object that is skipped because of its kind or API group.
fn skip_other_kind(item: &Value) -> ParsedRow {
    let (kind, version) = (
        string_at_path(item, &["kind"]),
        string_at_path(item, &["apiVersion"]),
    );
    ParsedRow::OfOtherKind(match version {
        "" => format!("it is of kind {kind}"),
        version => format!("it is of kind {kind} of {version}"),
    })
}

impl SourceSystem {
    /// The part of the system's Kubernetes API group that is the same in all of its releases.
    fn api_group(&self) -> &'static str {
        match self {
            Self::Milo => GROUP,
            Self::Kubeslice => "kubeslice.io/",
            Self::Calico => "projectcalico.org/",
            Self::Whereabouts => "whereabouts.cni.cncf.io/",
            // host-local has no Kubernetes objects, and so no API group.
            Self::HostLocal { .. } => "",
        }
    }

    /// The command that produces the input file.
    pub(crate) fn dump_command(&self) -> &'static str {
        match self {
            Self::Milo => "kubectl get ipclaims -A -o json",
            Self::Kubeslice => "kubectl get sliceipams -A -o json",
            Self::Calico => "kubectl get ipamblocks.crd.projectcalico.org -o json",
            Self::Whereabouts => "kubectl get ippools.whereabouts.cni.cncf.io -A -o json",
            Self::HostLocal { .. } => "cp -r /var/lib/cni/networks",
        }
    }
}

/// Returns the string at a path of keys in a JSON value, or an empty string if there is none.
fn string_at_path<'a>(item: &'a Value, path: &[&str]) -> &'a str {
    let at = path.iter().fold(item, |at, field| &at[*field]);
    at.as_str().unwrap_or_default()
}

/// Builds a claim's owner by joining the non-empty parts with `/`, as in `node/network/container`.
fn join_owner_parts(parts: &[&str]) -> String {
    let parts: Vec<&str> = parts
        .iter()
        .copied()
        .filter(|part| !part.is_empty())
        .collect();
    parts.join("/")
}

#[cfg(test)]
mod tests;
