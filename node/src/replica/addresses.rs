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

use super::Inner;
use crate::peers::{Local, probe};

/// How long the change may take. It is tried again in the next round.
const CHANGE_MAX: Duration = Duration::from_secs(2);

impl Inner {
    /// Stores the new addresses of members that have moved, if this node leads.
    pub(super) async fn store_new_addresses(&self) {
        let standing = self.consensus.standing();
        if !standing.leadership.is_me {
            return;
        }
        let members = Arc::clone(&standing.members);
        let checks = members.all.iter();
        let checks =
            checks.map(|(id, member)| async { Some((*id, self.moved(*id, member).await?)) });
        let moved = join_all(checks).await.into_iter().flatten();
        let moved: std::collections::BTreeMap<u64, Member> = moved.collect();
        if moved.is_empty() {
            return;
        }
        let change = async {
            let _turn = self.members.turn().await;
            if self.consensus.standing().members.serial != members.serial {
                return;
            }
            if self.consensus.members_update(moved.clone()).await.is_ok() {
                for (node, member) in &moved {
                    tracing::info!(
                        node,
                        address = member.peer_address,
                        "a member has a new address"
                    );
                }
            }
        };
        if timeout(CHANGE_MAX, change).await.is_err() {
            tracing::debug!("the new addresses of members are not committed yet");
        }
    }

    /// The member with its new addresses, if it has moved.
    async fn moved(&self, id: u64, member: &Member) -> Option<Member> {
        let mut others = self.local.addresses_of(id);
        others.retain(|address| *address != member.peer_address);
        if others.is_empty()
            || self
                .found_at(id, member, &member.peer_address)
                .await
                .is_some()
        {
            return None;
        }
        let found = others
            .iter()
            .map(|address| self.found_at(id, member, address));
        join_all(found).await.into_iter().flatten().next()
    }

    async fn found_at(&self, id: u64, member: &Member, address: &str) -> Option<Member> {
        let welcome = probe(self.peers.net().as_ref(), self.local.as_ref(), id, address).await;
        let card = welcome.ok()?.card;
        (card.instance == member.instance).then(|| Member {
            instance: member.instance,
            peer_address: address.to_owned(),
            http_url: card.http_url,
        })
    }
}
