//! The labels, annotations, names and exclusion reasons that ipamd interprets. They exist because the clients and
//! exports of earlier releases have no typed fields for the same facts.
//!
//! No other text decides anything in the state machine, except through a selector.
//!
//! 1. A client declares itself the [`Manager`] of an object by a *legacy key*, or by the CNI plugin's form of name.
//!    Setting such a key, or removing it by name, is an explicit request. Replacing all labels or annotations leaves
//!    the keys in place.
//! 2. The keys stay among the labels and annotations, so responses and selectors see them.
//! 3. A *mark* is an annotation or reason that identifies the old block of a moved claim, a pool that took over claims,
//!    or a former address. Marks are still written for the clients of earlier releases. From state version 6 on, they
//!    are read only when that version is activated, and from old exports.
//! 4. A pool's label or parameter [`vlan`](crate::vlan::VLAN_KEY) is its VLAN ID.

use crate::command::{ClaimSpec, Exclusion, ExclusionKind, FormerUse, Manager, PoolSpec};
use crate::name::Labels;

/// The label with the CNI network of a pool.
pub const CNI_NETWORK_LABEL: &str = "cni.network";
/// The prefix of the CNI plugin's claim names. [`is_cni_claim_name`] has the exact forms.
pub const CNI_CLAIM_PREFIX: &str = "cni.";
/// The name of the claim with which the CNI plugin probes a pool.
pub const CNI_PROBE_CLAIM: &str = "cni.probe";
/// The label of the claims that `ipam-kube` creates for running pods.
pub const POD_IP_LABEL: &str = "from-pod-ip";
/// The annotation with the namespace of an `IPClaim`.
pub const NAMESPACE_ANNOTATION: &str = "ipamd/namespace";
/// The annotation with the fields of a Kubernetes object's `spec`, as they were written.
pub const SPEC_ANNOTATION: &str = "ipamd/spec";
/// The annotation with a Kubernetes object's owner references, managed fields and long annotations.
pub const METADATA_ANNOTATION: &str = "ipamd/metadata";
/// The annotation by which a Terraform resource recognizes its object: `WORKSPACE/RANDOM`.
pub const TERRAFORM_MARKER_ANNOTATION: &str = "terraform.ipamd/marker";
/// The annotation that names the next owner while a Terraform resource hands its claim over.
pub const TERRAFORM_NEXT_OWNER_ANNOTATION: &str = "terraform.ipamd/next-owner";

/// The key and value of the annotation that marks the old block of a claim that has moved.
pub const MOVED_ANNOTATION: (&str, &str) = ("ipamd/moved", "true");
/// The annotation that marks a pool which has taken over claims from another pool. Its value is the name of that other
/// pool.
pub const TAKEN_FROM_ANNOTATION: &str = "ipamd/taken-from";

/// The labels and annotations of claims that declare a manager, or that hold a manager's own records.
pub const CLAIM_KEYS: LegacyKeys = LegacyKeys {
    labels: &[(POD_IP_LABEL, Some(Manager::Kubernetes))],
    annotations: &[
        (NAMESPACE_ANNOTATION, Some(Manager::Kubernetes)),
        (TERRAFORM_MARKER_ANNOTATION, Some(Manager::Terraform)),
        (TERRAFORM_NEXT_OWNER_ANNOTATION, None),
        (SPEC_ANNOTATION, None),
        (METADATA_ANNOTATION, None),
    ],
};

/// The labels and annotations of pools that declare a manager, or that hold a manager's own records.
pub const POOL_KEYS: LegacyKeys = LegacyKeys {
    labels: &[(CNI_NETWORK_LABEL, Some(Manager::Cni))],
    annotations: &[
        (TERRAFORM_MARKER_ANNOTATION, Some(Manager::Terraform)),
        (SPEC_ANNOTATION, None),
        (METADATA_ANNOTATION, None),
    ],
};

/// The number of hexadecimal digits in the name that the CNI plugin gives to a pod's claim.
const CNI_CLAIM_DIGITS: usize = 40;

/// A label or annotation key, and the manager that the key declares. A key whose manager is `None` only holds a
/// client's own records.
pub type LegacyKey = (&'static str, Option<Manager>);

/// The label and annotation keys by which one kind of object declares its manager. If an object declares several
/// managers, the first in these lists applies.
#[derive(Debug, Clone, Copy)]
pub struct LegacyKeys {
    /// The label keys, each with the manager that it declares.
    pub labels: &'static [LegacyKey],
    /// The annotation keys, each with the manager that it declares.
    pub annotations: &'static [LegacyKey],
}

impl LegacyKeys {
    /// Returns the manager that an object declares by a label or annotation. The two closures report whether the object
    /// has a given key.
    pub fn declared_manager(
        self,
        has_label: impl Fn(&str) -> bool,
        has_annotation: impl Fn(&str) -> bool,
    ) -> Option<Manager> {
        let labels = self.labels.iter().filter(|(key, _)| has_label(key));
        let annotations = self
            .annotations
            .iter()
            .filter(|(key, _)| has_annotation(key));
        labels.chain(annotations).find_map(|(_, manager)| *manager)
    }

    /// The manager that these labels and annotations declare.
    pub fn manager_in(self, labels: &Labels, annotations: &Labels) -> Option<Manager> {
        self.declared_manager(
            |key| labels.contains_key(key),
            |key| annotations.contains_key(key),
        )
    }
}

/// Returns a pool's manager: its `manager` field, or else the manager that its labels or annotations declare.
pub fn pool_manager(spec: &PoolSpec) -> Option<Manager> {
    spec.manager
        .or_else(|| POOL_KEYS.manager_in(&spec.labels, &spec.annotations))
}

/// Returns a claim's manager: its `manager` field, or else the manager that its name, labels or annotations declare.
pub fn claim_manager(spec: &ClaimSpec) -> Option<Manager> {
    spec.manager.or_else(|| {
        declared_claim_manager(
            spec.name.as_str(),
            |key| spec.labels.contains_key(key),
            |key| spec.annotations.contains_key(key),
        )
    })
}

/// The manager that a claim's name or keys declare.
pub fn declared_claim_manager(
    name: &str,
    has_label: impl Fn(&str) -> bool,
    has_annotation: impl Fn(&str) -> bool,
) -> Option<Manager> {
    if is_cni_claim_name(name) {
        return Some(Manager::Cni);
    }
    CLAIM_KEYS.declared_manager(has_label, has_annotation)
}

/// Whether the CNI plugin gives this name to a claim: `cni.` and 40 hexadecimal digits in lower case for a pod, the same with
/// `.NUMBER` for a probe on its behalf, or [`CNI_PROBE_CLAIM`].
pub fn is_cni_claim_name(name: &str) -> bool {
    let Some(rest) = name.strip_prefix(CNI_CLAIM_PREFIX) else {
        return false;
    };
    let (digest, number) = rest.split_once('.').unwrap_or((rest, "0"));
    let is_digest = digest.len() == CNI_CLAIM_DIGITS
        && digest
            .bytes()
            .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    name == CNI_PROBE_CLAIM || (is_digest && number.parse::<u32>().is_ok())
}

/// Returns the former use, such as a gateway, that an exclusion with this `reason` stood for before state version 6.
/// `None` for any other reason.
pub fn former_use_of_reason(reason: &str) -> Option<FormerUse> {
    FormerUse::ALL
        .into_iter()
        .find(|was| *was != FormerUse::DhcpRange && was.reason() == reason)
}

/// Returns what a stored exclusion's address was formerly used for, in any state version. `None` if the exclusion is
/// not a former address.
pub fn former_use(exclusion: &Exclusion) -> Option<FormerUse> {
    match exclusion.kind {
        ExclusionKind::Untyped => former_use_of_reason(&exclusion.reason),
        ExclusionKind::Former(was) => Some(was),
        ExclusionKind::Listed | ExclusionKind::CidrEnd => None,
    }
}
