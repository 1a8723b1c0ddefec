//! Decides which claims of a host's earlier installation are released. It does no I/O.
//!
//! The host's agent reports the other host IDs under its name. A claim with such an ID is released only if:
//!
//! 1. The Node's UID or boot ID has changed, and that installation has claimed nothing since.
//! 2. No Pod reports the address on any network.
//! 3. Its Pod has left the host, or has another claim for that interface. Not every network is reported in a Pod.
//! 4. It is not sticky.

use std::collections::BTreeMap;

use api::views::Claim;
use ipam_types::name::Name;

use crate::kubernetes::{Node, PodSightings};

/// Maps each Node's name to its `UID/BOOT_ID`, and to ipamd's revision when that value was last seen to change. The
/// revision is 0 if no change has been seen.
pub(crate) type NodeBoots = BTreeMap<String, (String, u64)>;

pub(crate) fn record_boots<'a>(
    boots: &mut NodeBoots,
    nodes: impl IntoIterator<Item = &'a Node>,
    revision: u64,
) {
    for node in nodes {
        let now = format!("{}/{}", node.uid, node.boot_id);
        let known = boots.entry(node.name.clone());
        let known = known.or_insert_with(|| (now.clone(), 0));
        if known.0 != now {
            *known = (now, revision);
        }
    }
}

/// Returns the claims of the host's other installations, each with the reason to keep it, or `None` if it can be
/// released. `fence` is the Node's revision in [`NodeBoots`].
pub(crate) fn judge_claims<'a>(
    node: &str,
    other_ids: &[Name],
    fence: u64,
    claims: &'a [Claim],
    pods: &PodSightings,
) -> Vec<(&'a Claim, Option<&'static str>)> {
    let label = |claim: &'a Claim, key: &str| claim.labels.0.get(key).map_or("", String::as_str);
    let agree =
        |one, other, keys: &[&str]| keys.iter().all(|key| label(one, key) == label(other, key));
    let (earlier, current): (Vec<&Claim>, Vec<&Claim>) = claims
        .iter()
        .filter(|claim| label(claim, "node") == node)
        .partition(|claim| {
            other_ids
                .iter()
                .any(|id| id.as_str() == label(claim, "machine"))
        });
    let reason_to_keep = |claim: &'a Claim| {
        let pod = [node, label(claim, "namespace"), label(claim, "pod")].map(str::to_owned);
        let interface = ["namespace", "pod", "network", "interface"];
        if claim
            .owner
            .as_ref()
            .is_none_or(|owner| owner.as_str().starts_with("pod/"))
        {
            Some("they are sticky")
        } else if earlier
            .iter()
            .any(|one| agree(one, claim, &["machine"]) && one.status.revision > fence)
        {
            Some("the Node's UID and boot ID were not seen to change since")
        } else if pods
            .addresses
            .contains(&claim.status.allocated_cidr.0.first())
        {
            Some("a Pod reports the address")
        } else if pods.running.contains(&pod)
            && !current.iter().any(|one| agree(one, claim, &interface))
        {
            Some("their Pods still run on this host")
        } else {
            None
        }
    };
    earlier
        .iter()
        .map(|claim| (*claim, reason_to_keep(claim)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deleted_nodes::tests::sample_claim;

    #[test]
    fn the_fence_moves_only_with_the_uid_or_the_boot_id() {
        let mut boots = NodeBoots::new();
        for (revision, uid, boot, fence) in [
            (1, "u", "b", 0),
            (2, "u", "b", 0),
            (3, "u", "c", 3),
            (4, "u", "c", 3),
            (5, "v", "c", 5),
        ] {
            let node = Node {
                name: "n".to_owned(),
                uid: uid.to_owned(),
                boot_id: boot.to_owned(),
                ..Node::default()
            };
            record_boots(&mut boots, [&node], revision);
            assert_eq!(boots["n"].1, fence);
        }
    }

    #[test]
    fn a_claim_of_an_earlier_installation_is_kept_in_any_doubt() {
        let claim = |owner, id: &str, revision| {
            sample_claim(
                owner,
                &format!("node=n machine={id} namespace=ns pod=web"),
                revision,
            )
        };
        let released = |claims: &[Claim], pods: &PodSightings| {
            let judged = judge_claims("n", &[Name::new("old").unwrap()], 5, claims, pods);
            judged.iter().filter(|(_, reason)| reason.is_none()).count()
        };
        let (old, mut pods) = (|| claim("n/net", "old", 5), PodSightings::default());
        assert_eq!(released(&[old(), claim("n/net", "new", 1)], &pods), 1);
        assert_eq!(released(&[old(), claim("n/net", "old", 6)], &pods), 0);
        assert_eq!(released(&[claim("pod/ns/web", "old", 1)], &pods), 0);
        pods.running.insert(["n", "ns", "web"].map(str::to_owned));
        assert_eq!(released(&[old()], &pods), 0);
        assert_eq!(released(&[old(), claim("n/net", "new", 9)], &pods), 1);
        pods.addresses.insert([10, 0, 0, 2].into());
        assert_eq!(released(&[old(), claim("n/net", "new", 9)], &pods), 0);
    }
}
