//! Derives the status record of a pool: whether the pool is exhausted, violates its policy or is empty, and since when.
//!
//! A command that changes a pool's allocations or settings must call `mark_allocations_changed` (invariant 26). The store
//! does not call it by itself, because the order of writes is part of the digest that all releases must agree on.

use crate::record::{Content, Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::unusable_addresses;
use crate::types::{Address, Count, DNS_ENTRIES_MAX, Family, Prefix, Strategy, len_to_u64};

use super::Store;
use super::index::gateways::pool_and_ancestors;
use super::journal::UndoEntry;
use super::txn::Txn;

impl Txn<'_> {
    /// Records that the pool's allocations changed at the current revision, and recomputes the pool's status.
    pub(crate) fn mark_allocations_changed(&mut self, pool: PoolId) {
        self.refresh_pool_status(pool, None);
    }

    /// Like `mark_allocations_changed`, after the pool's strategy chose `block`. `NextFit` continues after that block.
    pub(crate) fn advance_pool_cursor(&mut self, pool: PoolId, block: Prefix) {
        self.refresh_pool_status(pool, Some(block));
    }

    fn refresh_pool_status(&mut self, pool: PoolId, chosen: Option<Prefix>) {
        let revision = self.ensure_command_revision();
        let before = self.store.tables.pool_statuses.get(pool).copied();
        let wall_ms = self.store.meta.clock.wall_ms();
        let (record, index) = (self.store.tables.pool(pool), self.store.pool_index(pool));
        let was_exhausted_ms = before.and_then(|content| content.exhausted_since_ms);
        let exhausted_since_ms = self
            .store
            .is_exhausted(pool)
            .then(|| was_exhausted_ms.unwrap_or(wall_ms));
        let out_of_policy_since_ms = if index.policy_violation_count(record) == 0 {
            None
        } else {
            before
                .and_then(|content| content.out_of_policy_since_ms)
                .or(Some(wall_ms))
        };
        let cursor = match record.spec.strategy {
            Strategy::NextFit => chosen
                .map(Prefix::last)
                .or(before.and_then(|content| content.cursor)),
            Strategy::FirstFit | Strategy::BestFit | Strategy::LeastUtilized => None,
        };
        let is_due_for_deletion = record.spec.keep_empty_seconds.is_some() && index.is_unused();
        let since_ms = before.and_then(|content| content.empty_since_ms);
        let content = Content {
            revision,
            exhausted_since_ms,
            out_of_policy_since_ms,
            cursor,
            empty_since_ms: is_due_for_deletion
                .then(|| since_ms.unwrap_or(self.store.meta.clock.now_ms())),
            changed_at_ms: self
                .store
                .is_rule_active(VersionedRule::PoolContentIsDated)
                .then_some(wall_ms),
        };
        if before != Some(content) {
            self.store.set_pool_status(pool, before, Some(content));
        }
    }

    /// Delays the deletion of a pool that is deleted when it stays empty.
    pub(crate) fn postpone_empty_pool_deletion(&mut self, pool: PoolId, by_ms: u64) {
        let before = self.store.tables.pool_statuses.get(pool).copied();
        let after = before.map(|content| Content {
            empty_since_ms: content
                .empty_since_ms
                .map(|since_ms| since_ms.saturating_add(by_ms)),
            ..content
        });
        self.store.set_pool_status(pool, before, after);
    }

    /// Removes the status record of a pool that is about to be removed.
    pub(crate) fn remove_pool_status(&mut self, pool: PoolId) {
        self.store.set_pool_status(
            pool,
            self.store.tables.pool_statuses.get(pool).copied(),
            None,
        );
    }
}

impl Store {
    /// Whether a claim of the pool's default length would find no block.
    pub(crate) fn is_exhausted(&self, pool: PoolId) -> bool {
        !self
            .pool_index(pool)
            .has_free_default_block(self.tables.pool(pool))
            || self.are_all_free_addresses_skipped(pool)
    }

    pub(super) fn set_pool_status(
        &mut self,
        pool: PoolId,
        before: Option<Content>,
        content: Option<Content>,
    ) {
        let record = self.tables.pool(pool);
        let step = (
            record.delete_at_ms(before.as_ref()),
            record.delete_at_ms(content.as_ref()),
        );
        self.index.update_empty_pool_deadline(pool, step);
        self.exchange_record(pool, content);
        self.record_undo(UndoEntry::PoolContentSet(pool, before));
    }

    /// Whether a pool of single addresses still has free addresses, but only ones that it never chooses for a host,
    /// such as a name server's.
    pub(crate) fn are_all_free_addresses_skipped(&self, id: PoolId) -> bool {
        let (pool, free) = (
            self.tables.pool(id),
            self.pool_index(id).available_address_count(),
        );
        let size = |addresses: usize| Count::new(len_to_u64(addresses).into());
        let ends = pool.blocks.len().saturating_mul(2);
        pool.defaults_to_single_address()
            && free != Count::ZERO
            && free <= size(ends.saturating_add(DNS_ENTRIES_MAX))
            && free == size(self.skipped_special_addresses(id).count())
    }

    /// The free addresses that the pool does not choose for a host, each once: the network, broadcast and anycast addresses
    /// of its subnets that have a gateway, and its name servers.
    pub(crate) fn skipped_special_addresses(&self, id: PoolId) -> impl Iterator<Item = Address> {
        let pool = self.tables.pool(id);
        let ends = self.blocks_with_skipped_ends(pool).flat_map(|block| {
            let addresses = unusable_addresses(block.subnet).map(|(address, _)| address);
            addresses.filter(|address| block.cidr.contains_address(*address))
        });
        let dns = pool_and_ancestors(&self.tables, pool)
            .find_map(|above| above.spec.network_config.dns.as_deref());
        let dns = dns.filter(|_| self.is_rule_active(VersionedRule::NameServersAreSkipped));
        let servers = dns.map_or(&[][..], |dns| &dns.nameservers);
        let distinct = servers
            .iter()
            .enumerate()
            .filter_map(move |(index, server)| {
                let is_first = !servers.iter().take(index).any(|earlier| earlier == server);
                (is_first && Family::of(*server) == pool.family).then_some(*server)
            });
        let all = ends.filter(|end| !servers.contains(end)).chain(distinct);
        all.filter(move |address| {
            let single = Prefix::single(*address);
            let trie = self.pool_index(id).trie_containing(single);
            trie.is_some_and(|trie| {
                trie.covering_allocation(&self.index.nodes, single)
                    .is_none()
            })
        })
    }

    /// The pool's blocks in which it does not choose the subnet's network, broadcast or anycast address.
    pub(crate) fn blocks_with_skipped_ends<'p>(
        &self,
        pool: &'p Pool,
    ) -> impl Iterator<Item = &'p PoolBlock> + use<'p> {
        let skips = self.is_rule_active(VersionedRule::UnusableAddressesAreSkipped)
            && !pool.spec.all_addresses;
        pool.blocks
            .iter()
            .filter(move |block| skips && block.gateway.is_some())
    }
}
