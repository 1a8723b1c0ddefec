//! The peer handshake: the first message of each connection, and the decision to accept or refuse it.
//!
//! The connecting node sends a hello with its identity, the node that it expects to reach, and the versions that it knows. The
//! other side replies with its own identity, or refuses with a reason that an operator can act on.
//!
//! Invariants:
//! 1. Except for a [`LinkKind::Probe`], a connection is accepted only between two instances of one cluster that each expect the
//!    other.
//! 2. An empty data directory joins a cluster only if a member names that directory's instance id, because it was added or was
//!    present at formation. So a wiped member never rejoins under its old id unnoticed.
//! 3. The encoding of the hello and its replies never changes, because they negotiate the protocol version.
//! 4. An instance that is not in the membership is refused, unless it knows a newer membership: then this node is behind, and
//!    refusing could keep it behind forever.

use std::fmt;

use allocator::planted_bugs::{Bug, planted};
use serde::{Deserialize, Serialize};

/// The lowest and highest peer protocol version that this binary supports: that of the previous release, and its own. A
/// release adds at most one version, and a new request is sent only to peers that support it.
pub(crate) const PROTOCOL_VERSION_RANGE: (u16, u16) = (5, 5);

/// The purpose of a connection to a peer. Each kind has its own socket, so that one kind of traffic cannot delay
/// another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum LinkKind {
    /// Only performs the handshake, to learn the peer's identity.
    Probe,
    /// Carries Raft's votes, appends and heartbeats.
    Raft,
    /// Carries forwarded commands, read indexes, reports and membership changes.
    Calls,
    /// Carries the chunks of a snapshot.
    Snapshot,
}

/// The identity and versions that a node presents in a handshake.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeInfo {
    /// The lowest peer protocol version that the node supports.
    pub(crate) protocol_min: u16,
    /// The highest peer protocol version that the node supports.
    pub(crate) protocol_max: u16,
    /// The state version that is active on the node.
    pub(crate) state_active: u32,
    /// The highest state version that the node's binary supports.
    pub(crate) state_known: u32,
    /// The ID of the node's cluster; `None` if its data directory belongs to no cluster yet.
    pub(crate) cluster: Option<u128>,
    /// The node's id.
    pub(crate) node: u64,
    /// The instance ID of the node's data directory.
    pub(crate) instance: u128,
    /// The log index of the newest membership that the node knows, plus 1; 0 if it knows no membership.
    pub(crate) membership: u64,
    /// The URL at which clients reach the node.
    pub(crate) http_url: String,
    /// The ids of the initial members in the node's configuration.
    pub(crate) named: Vec<u64>,
}

/// The first message from the connecting node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The connecting node.
    #[serde(rename = "card")]
    pub(crate) info: NodeInfo,
    /// The purpose of the connection.
    pub(crate) link: LinkKind,
    /// The id of the node that the sender expects to reach.
    pub(crate) to_node: u64,
    /// The instance ID of the data directory that the sender expects to reach; `None` only in a probe.
    pub(crate) to_instance: Option<u128>,
}

/// The answer to a hello that was accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Welcome {
    /// The responding node.
    #[serde(rename = "card")]
    pub(crate) info: NodeInfo,
    /// The instance id that the responding node has for the connecting node, if that is a member.
    pub(crate) knows_you_as: Option<u128>,
}

/// Why a hello was not accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Refusal {
    /// The two nodes have no peer protocol version in common.
    Protocol {
        /// The lowest version that the refusing node supports.
        min: u16,
        /// The highest version that the refusing node supports.
        max: u16,
    },
    /// The binary of one of the two nodes does not support the state version that is active on the other node.
    StateVersion {
        /// The higher of the two nodes' active state versions.
        active: u32,
        /// The highest state version that the older binary supports.
        known: u32,
    },
    /// The node at this address is not the node that the hello expected.
    OtherNode {
        /// The node that answers.
        node: u64,
    },
    /// The node has another directory than the membership says: it was wiped or replaced.
    OtherInstance {
        /// The id of the node whose data directory differs.
        node: u64,
        /// The instance ID of the data directory that the node actually has.
        instance: u128,
    },
    /// The two nodes belong to different clusters.
    OtherCluster {
        /// The cluster of the refusing node.
        cluster: u128,
    },
    /// The refusing node has no cluster yet, and this hello cannot make it join one.
    NotFormed,
    /// The connecting node has an empty data directory, and the refusing node's cluster is already formed.
    EmptyDirectory {
        /// The ID of the refusing node's cluster.
        cluster: u128,
        /// The connecting node.
        node: u64,
        /// Whether the connecting node's id belongs to a member, which had another data directory.
        member: bool,
    },
    /// The connecting node is not a member.
    NotAMember {
        /// The connecting node.
        node: u64,
        /// The instance ID that the membership records for the connecting node's id; `None` if no member has that id.
        member_instance: Option<u128>,
    },
    /// The hello came in plaintext, and the refusing node accepts only TLS.
    TlsRequired,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::Protocol { min, max } => write!(
                f,
                "the peer supports peer protocol versions {min} to {max}, and this node {} to {}; run binaries of adjacent releases",
                PROTOCOL_VERSION_RANGE.0, PROTOCOL_VERSION_RANGE.1
            ),
            Refusal::StateVersion { active, known } => write!(
                f,
                "the cluster's state has version {active}, but the older binary supports only up to version {known}; upgrade that node"
            ),
            Refusal::OtherNode { node } => {
                write!(
                    f,
                    "node {node} answers at this address; correct the address"
                )
            }
            Refusal::OtherInstance { node, .. } => write!(
                f,
                "node {node} has a different data directory from the one registered for that member; {}",
                replace_member_hint(*node)
            ),
            Refusal::OtherCluster { cluster } => {
                write!(
                    f,
                    "the peer belongs to the cluster {cluster:032x}, this node to another"
                )
            }
            Refusal::NotFormed => f.write_str("the peer belongs to no cluster yet"),
            Refusal::EmptyDirectory {
                cluster,
                node,
                member: true,
            } => write!(
                f,
                "the cluster {cluster:032x} has node {node} as a member with another data directory, and this one is empty; {}",
                replace_member_hint(*node)
            ),
            Refusal::EmptyDirectory {
                cluster,
                node,
                member: false,
            } => write!(
                f,
                "the cluster {cluster:032x} was formed without node {node}; {}",
                add_member_hint(*node)
            ),
            Refusal::NotAMember {
                node,
                member_instance: Some(_),
            } => write!(
                f,
                "node {node} is a member with another data directory; {}",
                replace_member_hint(*node)
            ),
            Refusal::NotAMember {
                node,
                member_instance: None,
            } => write!(f, "node {node} is not a member; {}", add_member_hint(*node)),
            Refusal::TlsRequired => write!(
                f,
                "the peer requires TLS, and this node has no peer certificate; {TLS_MIGRATION_HINT}"
            ),
        }
    }
}

/// The hint in error messages on how nodes with and without TLS can form one cluster.
pub(crate) const TLS_MIGRATION_HINT: &str =
    "until all nodes have certificates, start those that have one with --allow-plain";

/// The hint in error messages if too few members have data to elect a leader. `ipamctl cluster replace` cannot help
/// then, because it needs a leader.
pub(crate) const MAJORITY_DATA_LOST_HINT: &str = "a majority of the members have empty or replaced data directories, so there can be no \
    leader; keep the remaining data, and follow \"A majority has lost its disks\" in docs/guides/backup.md";

/// The command that restores a member whose data directory is lost.
pub(crate) fn replace_member_hint(node: u64) -> String {
    format!("run `ipamctl cluster replace {node}`")
}

/// The command that adds a node to the cluster.
pub(crate) fn add_member_hint(node: u64) -> String {
    format!("run `ipamctl cluster add {node} --address HOST:PORT --voter`")
}

/// The local state against which a handshake is validated.
#[derive(Debug, Clone)]
pub(crate) struct LocalHandshakeState<'a> {
    /// This node's identity and versions.
    pub(crate) info: &'a NodeInfo,
    /// The instance ID that the membership records for the peer's node id; `None` if the peer is not a member.
    pub(crate) peer_as_member: Option<u128>,
}

/// What to do with a connection that is accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HandshakeAcceptance {
    /// Accept the connection.
    Accept,
    /// Join the cluster with this ID, then accept the connection.
    Adopt(u128),
}

/// Validates the hello of a connecting peer.
pub(crate) fn check_hello(
    ours: &LocalHandshakeState<'_>,
    hello: &Hello,
) -> Result<HandshakeAcceptance, Refusal> {
    let (us, peer) = (ours.info, &hello.info);
    if !shares_protocol_version(us, peer) {
        return Err(protocol_refusal(us));
    }
    if hello.to_node != us.node {
        return Err(Refusal::OtherNode { node: us.node });
    }
    if hello.link == LinkKind::Probe {
        return Ok(HandshakeAcceptance::Accept);
    }
    if hello.to_instance != Some(us.instance) && !planted(Bug::WipedMemberVotes) {
        return Err(Refusal::OtherInstance {
            node: us.node,
            instance: us.instance,
        });
    }
    let verdict = match (us.cluster, peer.cluster) {
        (None, None) => return Err(Refusal::NotFormed),
        (Some(cluster), None) => {
            return Err(Refusal::EmptyDirectory {
                cluster,
                node: peer.node,
                member: ours.peer_as_member.is_some(),
            });
        }
        (None, Some(theirs)) => HandshakeAcceptance::Adopt(theirs),
        (Some(cluster), Some(theirs)) if cluster != theirs => {
            return Err(Refusal::OtherCluster { cluster });
        }
        (Some(_), Some(_)) => HandshakeAcceptance::Accept,
    };
    check_state_versions(us, peer)?;
    if ours.peer_as_member == Some(peer.instance) || peer.membership > us.membership {
        return Ok(verdict);
    }
    Err(Refusal::NotAMember {
        node: peer.node,
        member_instance: ours.peer_as_member,
    })
}

/// Validates the reply to this node's hello: it must come from the expected node.
pub(crate) fn check_welcome(us: &Hello, peer: &NodeInfo) -> Result<(), Refusal> {
    if !shares_protocol_version(&us.info, peer) {
        // Build the refusal from the peer's protocol versions, not this node's, because those are what the operator
        // needs to see.
        return Err(protocol_refusal(peer));
    }
    if peer.node != us.to_node {
        return Err(Refusal::OtherNode { node: peer.node });
    }
    if us.link == LinkKind::Probe {
        return Ok(());
    }
    if planted(Bug::WipedMemberVotes) {
        return Ok(());
    }
    if us.to_instance != Some(peer.instance) {
        return Err(Refusal::OtherInstance {
            node: peer.node,
            instance: peer.instance,
        });
    }
    match (us.info.cluster, peer.cluster) {
        (Some(ours), Some(theirs)) if ours == theirs => check_state_versions(&us.info, peer),
        (_, Some(cluster)) => Err(Refusal::OtherCluster { cluster }),
        (_, None) => Err(Refusal::NotFormed),
    }
}

fn shares_protocol_version(us: &NodeInfo, peer: &NodeInfo) -> bool {
    us.protocol_min <= peer.protocol_max && peer.protocol_min <= us.protocol_max
}

/// A `Refusal::Protocol` that states the range of protocol versions in `info`.
fn protocol_refusal(info: &NodeInfo) -> Refusal {
    Refusal::Protocol {
        min: info.protocol_min,
        max: info.protocol_max,
    }
}

fn check_state_versions(us: &NodeInfo, peer: &NodeInfo) -> Result<(), Refusal> {
    if peer.state_known < us.state_active {
        return Err(Refusal::StateVersion {
            active: us.state_active,
            known: peer.state_known,
        });
    }
    if us.state_known < peer.state_active {
        return Err(Refusal::StateVersion {
            active: peer.state_active,
            known: us.state_known,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_CLUSTER_ID: u128 = 0xC1;

    fn test_node_info(node: u64, instance: u128, cluster: Option<u128>) -> NodeInfo {
        NodeInfo {
            protocol_min: 1,
            protocol_max: 1,
            state_active: 1,
            state_known: 1,
            cluster,
            node,
            instance,
            membership: u64::from(cluster.is_some()),
            http_url: String::new(),
            named: vec![1, 2, 3],
        }
    }

    /// Node 2 of a formed cluster says hello to node 1 of it, on the link for Raft.
    struct HandshakeCase {
        local: NodeInfo,
        peer_as_member: Option<u128>,
        hello: Hello,
    }

    fn valid_handshake_case() -> HandshakeCase {
        HandshakeCase {
            local: test_node_info(1, 11, Some(TEST_CLUSTER_ID)),
            peer_as_member: Some(22),
            hello: Hello {
                info: test_node_info(2, 22, Some(TEST_CLUSTER_ID)),
                link: LinkKind::Raft,
                to_node: 1,
                to_instance: Some(11),
            },
        }
    }

    fn check_modified_hello(
        change: impl FnOnce(&mut HandshakeCase),
    ) -> Result<HandshakeAcceptance, Refusal> {
        let mut case = valid_handshake_case();
        change(&mut case);
        let ours = LocalHandshakeState {
            info: &case.local,
            peer_as_member: case.peer_as_member,
        };
        check_hello(&ours, &case.hello)
    }

    #[test]
    fn handshake_within_one_cluster_succeeds() {
        assert_eq!(
            check_modified_hello(|_| {}),
            Ok(HandshakeAcceptance::Accept)
        );
    }

    #[test]
    fn each_handshake_mismatch_is_refused_with_its_reason() {
        type HandshakeCaseMutator = fn(&mut HandshakeCase);
        let cases: [(&str, HandshakeCaseMutator, Refusal); 9] = [
            (
                "newer messages",
                |c| {
                    c.hello.info.protocol_min = 2;
                    c.hello.info.protocol_max = 2;
                },
                Refusal::Protocol { min: 1, max: 1 },
            ),
            (
                "wrong address",
                |c| c.hello.to_node = 3,
                Refusal::OtherNode { node: 1 },
            ),
            (
                "we were wiped",
                |c| c.hello.to_instance = Some(99),
                Refusal::OtherInstance {
                    node: 1,
                    instance: 11,
                },
            ),
            (
                "other cluster",
                |c| c.hello.info.cluster = Some(0xC2),
                Refusal::OtherCluster {
                    cluster: TEST_CLUSTER_ID,
                },
            ),
            (
                "wiped member",
                |c| {
                    c.hello.info = test_node_info(2, 77, None);
                },
                Refusal::EmptyDirectory {
                    cluster: TEST_CLUSTER_ID,
                    node: 2,
                    member: true,
                },
            ),
            (
                "stranger, empty",
                |c| {
                    c.hello.info = test_node_info(9, 77, None);
                    c.peer_as_member = None;
                },
                Refusal::EmptyDirectory {
                    cluster: TEST_CLUSTER_ID,
                    node: 9,
                    member: false,
                },
            ),
            (
                "old directory put back",
                |c| c.hello.info.instance = 77,
                Refusal::NotAMember {
                    node: 2,
                    member_instance: Some(22),
                },
            ),
            (
                "removed member",
                |c| c.peer_as_member = None,
                Refusal::NotAMember {
                    node: 2,
                    member_instance: None,
                },
            ),
            (
                "older binary",
                |c| {
                    c.local.state_active = 2;
                    c.local.state_known = 2;
                },
                Refusal::StateVersion {
                    active: 2,
                    known: 1,
                },
            ),
        ];
        for (name, change, refusal) in cases {
            assert_eq!(check_modified_hello(change), Err(refusal.clone()), "{name}");
            assert_ne!(refusal.to_string(), "");
        }
    }

    #[test]
    fn unknown_peer_with_a_newer_membership_is_accepted() {
        let newer = check_modified_hello(|c| {
            c.peer_as_member = None;
            c.hello.info.membership = 2;
        });
        assert_eq!(newer, Ok(HandshakeAcceptance::Accept));
        let replaced = check_modified_hello(|c| {
            c.hello.info.instance = 77;
            c.hello.info.membership = 2;
        });
        assert_eq!(replaced, Ok(HandshakeAcceptance::Accept));
    }

    #[test]
    fn empty_node_joins_only_a_cluster_that_lists_it() {
        let named = check_modified_hello(|c| {
            c.local = test_node_info(1, 11, None);
            c.peer_as_member = None;
        });
        assert_eq!(named, Ok(HandshakeAcceptance::Adopt(TEST_CLUSTER_ID)));
        let under_its_old_instance = check_modified_hello(|c| {
            c.local = test_node_info(1, 99, None);
            c.peer_as_member = None;
        });
        assert_eq!(
            under_its_old_instance,
            Err(Refusal::OtherInstance {
                node: 1,
                instance: 99
            })
        );
        let by_another_empty_one = check_modified_hello(|c| {
            c.local = test_node_info(1, 11, None);
            c.hello.info = test_node_info(2, 22, None);
        });
        assert_eq!(by_another_empty_one, Err(Refusal::NotFormed));
    }

    #[test]
    fn probe_is_answered_by_the_addressed_node() {
        let probe = |to: u64| {
            check_modified_hello(move |c| {
                c.hello.link = LinkKind::Probe;
                c.hello.info = test_node_info(2, 77, None);
                c.hello.to_node = to;
                c.hello.to_instance = None;
            })
        };
        assert_eq!(probe(1), Ok(HandshakeAcceptance::Accept));
        assert_eq!(probe(5), Err(Refusal::OtherNode { node: 1 }));
    }

    #[test]
    fn handshake_reply_from_an_unexpected_node_is_rejected() {
        let hello = valid_handshake_case().hello;
        assert_eq!(
            check_welcome(&hello, &test_node_info(1, 11, Some(TEST_CLUSTER_ID))),
            Ok(())
        );
        assert_eq!(
            check_welcome(&hello, &test_node_info(3, 11, Some(TEST_CLUSTER_ID))),
            Err(Refusal::OtherNode { node: 3 })
        );
        assert_eq!(
            check_welcome(&hello, &test_node_info(1, 99, Some(TEST_CLUSTER_ID))),
            Err(Refusal::OtherInstance {
                node: 1,
                instance: 99
            })
        );
        assert_eq!(
            check_welcome(&hello, &test_node_info(1, 11, Some(0xC2))),
            Err(Refusal::OtherCluster { cluster: 0xC2 })
        );
        assert_eq!(
            check_welcome(&hello, &test_node_info(1, 11, None)),
            Err(Refusal::NotFormed)
        );
    }
}
