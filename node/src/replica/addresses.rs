//! Updates the membership when members have moved to other peer addresses.
//!
//! A member is its id and its data directory; connections try every address known for it (`peers::connection`). The
//! leader stores a new address only if the member answers there and no longer at the stored one, so an outdated
//! `--cluster` flag cannot undo `cluster replace --address`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raft_store::types::Member;
use tokio::time::timeout;

use super::ReplicaInner;
use crate::peers::{LocalIdentity, probe_node_identity};

/// The timeout for committing members' new addresses. After a timeout, the next maintenance round tries again.
const ADDRESS_CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

impl ReplicaInner {
    /// Stores the new addresses of members that have moved, if this node leads.
    pub(super) async fn update_moved_member_addresses(&self) {
        let status = self.consensus.status();
        if !status.leadership.is_me {
            return;
        }
        let members = Arc::clone(&status.members);
        let checks = members.all.iter();
        let checks = checks
            .map(|(id, member)| async { Some((*id, self.member_if_moved(*id, member).await?)) });
        let moved = join_all(checks).await.into_iter().flatten();
        let moved: std::collections::BTreeMap<u64, Member> = moved.collect();
        if moved.is_empty() {
            return;
        }
        let change = async {
            let _guard = self.members.acquire().await;
            if self.consensus.status().members.serial != members.serial {
                return;
            }
            if self
                .consensus
                .update_member_addresses(moved.clone())
                .await
                .is_ok()
            {
                for (node, member) in &moved {
                    tracing::info!(
                        node,
                        address = member.peer_address,
                        "a member has a new address"
                    );
                }
            }
        };
        if timeout(ADDRESS_CHANGE_TIMEOUT, change).await.is_err() {
            tracing::debug!("the new addresses of members are not committed yet");
        }
    }

    /// Returns `member` with its new addresses if it does not answer at its stored address, but does at another known
    /// address. Otherwise returns `None`.
    async fn member_if_moved(&self, id: u64, member: &Member) -> Option<Member> {
        let mut others = self.local.known_node_addresses(id);
        others.retain(|address| *address != member.peer_address);
        if others.is_empty()
            || self
                .probe_member_at(id, member, &member.peer_address)
                .await
                .is_some()
        {
            return None;
        }
        let found = others
            .iter()
            .map(|address| self.probe_member_at(id, member, address));
        join_all(found).await.into_iter().flatten().next()
    }

    async fn probe_member_at(&self, id: u64, member: &Member, address: &str) -> Option<Member> {
        let welcome =
            probe_node_identity(self.peers.net().as_ref(), self.local.as_ref(), id, address).await;
        let info = welcome.ok()?.info;
        (info.instance == member.instance).then(|| Member {
            instance: member.instance,
            peer_address: address.to_owned(),
            http_url: info.http_url,
        })
    }
}
