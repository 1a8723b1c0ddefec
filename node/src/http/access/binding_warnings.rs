//! Warns of a role binding that will not match the callers for whom it is meant.

use api::kube::FRONT_PROXY_ISSUER;
use ipam_types::access::{Bearer, Identity};

use super::AccessControl;
use super::issuer::{Issuer, SUBJECT_CLAIM};

impl AccessControl {
    /// A warning if this node cannot authenticate the intended callers for a binding.
    pub(in crate::http) fn unusable_binding_warning(&self, bearer: &Bearer) -> Option<String> {
        let node = self.replica.status().node_id;
        match bearer {
            Bearer::Subject(identity) | Bearer::Group(identity) => {
                let entries: Vec<&Issuer> = self.issuers.entries_of(&identity.issuer).collect();
                let is_group = matches!(bearer, Bearer::Group(_));
                unknown_issuer_warning(node, identity, &entries)
                    .or_else(|| jwt_claim_warning(node, identity, &entries, is_group))
                    .or_else(|| wildcard_warning(&identity.name))
            }
            Bearer::Certificate(_)
                if !self.certificates.iter().any(|keys| keys.verifies_clients()) =>
            {
                Some(format!(
                    "node {node} accepts no client certificates; start every node with --client-ca"
                ))
            }
            Bearer::Certificate(_) | Bearer::Token(_) => None,
        }
    }
}

fn unknown_issuer_warning(node: u64, identity: &Identity, entries: &[&Issuer]) -> Option<String> {
    let issuer = &*identity.issuer;
    (entries.is_empty() && issuer != FRONT_PROXY_ISSUER).then(|| {
        format!(
            "node {node} does not know the issuer {issuer} and refuses its tokens; check the spelling, or start every node with --jwt-issuer {issuer},audience=AUDIENCE"
        )
    })
}

fn jwt_claim_warning(
    node: u64,
    identity: &Identity,
    entries: &[&Issuer],
    is_group: bool,
) -> Option<String> {
    let issuer = &identity.issuer;
    let (part, mut claims): (_, Vec<&str>) = if is_group {
        ("groups", entries.iter().map(|it| &*it.groups).collect())
    } else {
        ("subject", entries.iter().map(|it| &*it.subject).collect())
    };
    claims.sort_unstable();
    claims.dedup();
    let listed = claims.join(" or ");
    match identity.jwt_claim.as_deref() {
        Some(SUBJECT_CLAIM) if !is_group => None,
        Some(claim) if claims.contains(&claim) => None,
        Some(claim) => Some(format!(
            "no --jwt-issuer entry for {issuer} on node {node} has {part}={claim}, so this binding matches nobody"
        )),
        None if claims.len() < 2 => None,
        None if is_group => Some(format!(
            "the issuer {issuer} has its groups in {listed}, and this binding matches each; name one with jwtClaim (--jwt-claim)"
        )),
        None => Some(format!(
            "the issuer {issuer} has its subject in {listed}, so this binding matches only {SUBJECT_CLAIM}; name the claim with jwtClaim (--jwt-claim)"
        )),
    }
}

fn wildcard_warning(name: &str) -> Option<String> {
    name.contains('*').then(|| {
        format!(
            "`*` is not a wildcard, so this binding matches only the exact text {name}; to match many subjects, bind a group"
        )
    })
}
