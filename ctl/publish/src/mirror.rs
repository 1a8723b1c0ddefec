//! Keeps a local copy of one tenant's pools and hosts (the inventory) current.
//!
//! Events are only hints about what to read again, so a node that lags can delay a change but never undo one. A paged
//! list is not a snapshot: it can miss a claim that is renamed meanwhile. So the mirror also waits for the events of
//! the changes that happened during a read.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use api::problem::Code;
use api::views::{WatchEvent, WatchObject, WatchType};
use client::{Client, Filter, Pager, Watch};
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use tokio::time::{Instant, timeout_at};

use crate::inventory::{Inventory, InventoryHost, InventoryPool};

/// After the first event, further events are gathered for this long.
const DEBOUNCE_TIME: Duration = Duration::from_millis(100);
/// How long the mirror waits for the events of the changes that happened during a read. The wait needs a limit, because
/// a revision that changed only another tenant brings no event.
const WATCH_CATCH_UP_TIMEOUT: Duration = Duration::from_millis(300);
/// The most changed claims that are read one by one. If more have changed, all claims are listed again.
const SINGLE_READS_MAX: usize = 500;
/// The number of rounds of reads after which `refresh` returns a consistent inventory, even if further changes keep
/// arriving.
const REFRESH_ROUNDS_MAX: u32 = 3;

#[derive(Debug)]
pub(crate) struct InventoryMirror {
    client: Client,
    tenant: Name,
    inventory: Inventory,
    /// The watch, with the endpoint that was answering when it was opened.
    watch: Option<(Watch, String)>,
    /// The revision of the last event, or that at which all claims were listed.
    seen_revision: u64,
    /// A new watch starts after this revision. The last event's own revision may have further events.
    resume_revision: u64,
    /// The cluster's revision just before the pools were last read. `None` if the pools must be read again.
    pools_revision: Option<u64>,
    stale: StaleObjects,
}

/// The pools and claims that must be read from the cluster again.
#[derive(Debug, Default)]
struct StaleObjects {
    everything: bool,
    pools: bool,
    claims: BTreeSet<Name>,
}

impl StaleObjects {
    fn is_empty(&self) -> bool {
        !self.everything && !self.pools && self.claims.is_empty()
    }
}

impl InventoryMirror {
    /// Creates an empty mirror. The client's reads must be linearizable. After any method returns an error, the mirror
    /// must be dropped.
    pub(crate) fn new(client: Client, tenant: Name) -> Self {
        Self {
            client,
            tenant,
            inventory: Inventory::default(),
            watch: None,
            seen_revision: 0,
            resume_revision: 0,
            pools_revision: None,
            stale: StaleObjects {
                everything: true,
                ..StaleObjects::default()
            },
        }
    }

    pub(crate) fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    /// Waits until something must be read again, or until the deadline.
    pub(crate) async fn wait_until_stale(&mut self, deadline: Instant) -> Result<(), CliError> {
        self.receive_debounced(deadline, |this| !this.stale.is_empty())
            .await
    }

    /// Reads the stale pools and claims, and returns whether the inventory changed. Asks the cluster for its revision
    /// even if nothing is stale.
    pub(crate) async fn refresh(&mut self) -> Result<bool, CliError> {
        let mut has_changed = false;
        for round in 1.. {
            let stale = take(&mut self.stale);
            let mut may_lack_hosts = stale.everything;
            if stale.everything {
                self.read_everything().await?;
                has_changed = true;
            } else {
                for name in stale.claims {
                    let count = self.inventory.hosts.len();
                    has_changed |= self.read_claim(name).await?;
                    may_lack_hosts |= self.inventory.hosts.len() < count;
                }
            }
            let revision = self.read_revision().await?;
            // Read the pools after every new revision, even without an event: they inherit settings from other tenants'
            // pools, which the watch does not cover.
            if self.pools_revision.replace(revision) != Some(revision) {
                let pools = self.read_pools().await?;
                self.stale.everything |= !stale.everything && self.has_new_pool_around_host(&pools);
                has_changed |= pools != self.inventory.pools;
                self.inventory.pools = pools;
            }
            let is_snapshot = stale.everything && revision == self.seen_revision;
            let is_consistent = !has_changed || is_snapshot || self.inventory.is_consistent();
            // Read everything again if the inventory is inconsistent, or if the revision has gone back, which means
            // that this is another cluster.
            self.stale.everything |= !is_consistent || revision < self.seen_revision;
            if may_lack_hosts {
                let is_caught_up = |this: &Self| this.seen_revision >= revision;
                self.receive_debounced(Instant::now() + WATCH_CATCH_UP_TIMEOUT, is_caught_up)
                    .await?;
            }
            if self.stale.is_empty() || (round >= REFRESH_ROUNDS_MAX && is_consistent) {
                break;
            }
        }
        Ok(has_changed)
    }

    /// Like `receive`, and then also records the events that follow closely. One change can have several events: a
    /// rename is a release and an allocation.
    async fn receive_debounced(
        &mut self,
        deadline: Instant,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), CliError> {
        self.receive(deadline, is_done).await?;
        self.receive(Instant::now() + DEBOUNCE_TIME, |this| this.stale.is_empty())
            .await
    }

    /// Records watch events until `is_done` returns true, the deadline passes, or an event requires reading everything
    /// again.
    async fn receive(
        &mut self,
        deadline: Instant,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), CliError> {
        while !self.stale.everything && !is_done(self) && Instant::now() < deadline {
            // Reopen the watch if the client's reads have moved to another endpoint. A node without a quorum fails
            // reads, but keeps its watches open.
            let endpoint = self.client.endpoint_answering();
            self.watch.take_if(|(_, opened_at)| opened_at != endpoint);
            let (watch, _) = self.watch.get_or_insert_with(|| {
                let (tenant, from) = (Some(&self.tenant), Some(self.resume_revision));
                let watch = self.client.event_watch(tenant, &Filter::new(), from);
                (watch, endpoint.to_owned())
            });
            if let Ok(event) = timeout_at(deadline, watch.next()).await {
                self.record_event(event?);
            }
        }
        Ok(())
    }

    fn record_event(&mut self, event: WatchEvent) {
        use WatchType as Type;
        let is_whole_revision = event.kind == Type::Bookmark;
        self.seen_revision = event.revision;
        self.resume_revision = event.revision.saturating_sub(u64::from(!is_whole_revision));
        // Read the pools again after an event of a claim in a DHCP range. That claim changes its pool's leasable
        // ranges, but the pool gets no event.
        if let Some(WatchObject::Claim(claim)) = &event.object {
            self.stale.pools |= self.inventory.is_in_dhcp_range(claim);
            match event.kind {
                Type::Allocated | Type::Returned => self.inventory.note_claimed(claim),
                Type::Released | Type::Expired => self.inventory.note_released(claim),
                _ => {}
            }
        }
        match (event.kind, event.object) {
            (
                Type::Bookmark | Type::Confirmed | Type::Renewed | Type::Expiring | Type::Reclaimed,
                _,
            ) => {}
            (Type::PoolCreated | Type::PoolChanged | Type::PoolDeleted, _) => {
                self.stale.pools = true;
            }
            (
                Type::Allocated
                | Type::Returned
                | Type::ClaimChanged
                | Type::Released
                | Type::Expired,
                Some(WatchObject::Claim(claim)),
            ) => {
                if InventoryHost::new(&claim).is_some()
                    || self.inventory.hosts.contains_key(&claim.name)
                {
                    self.stale.claims.insert(claim.name);
                }
                self.stale.everything |= self.stale.claims.len() > SINGLE_READS_MAX;
            }
            // Read everything again after any other event. A change of the address plan gives its claims no events, and
            // a newer server has events that this client does not know.
            _ => self.stale.everything = true,
        }
    }

    async fn read_everything(&mut self) -> Result<(), CliError> {
        let revision = self.read_revision().await?;
        (self.seen_revision, self.resume_revision, self.watch) = (revision, revision, None);
        self.pools_revision = None;
        let recovery = self.client.tenant_recovery_show(&self.tenant).await?;
        self.inventory.cluster_id = recovery.body.cluster_id;
        self.inventory.hosts.clear();
        self.inventory.claimed.clear();
        let mut pager = Pager::new(Filter::new());
        // A restart needs no care, because the watch from `revision` corrects every entry that has changed since.
        while let Some(page) = pager
            .next_or_restart(|it| self.client.claim_list(&self.tenant, it))
            .await?
        {
            let hosts = page.items.iter().filter_map(InventoryHost::new);
            let entries = hosts.map(|host| (host.claim.clone(), host));
            self.inventory.hosts.extend(entries);
            for claim in &page.items {
                self.inventory.note_claimed(claim);
            }
        }
        Ok(())
    }

    /// Reads one claim from the cluster, and returns whether its entry in the inventory's hosts changed.
    async fn read_claim(&mut self, name: Name) -> Result<bool, CliError> {
        let host = match self.client.claim_show(&self.tenant, &name).await {
            Ok(answer) => InventoryHost::new(&answer.body),
            Err(client::Error::Refused(problem))
                if problem.known_code() == Some(Code::ClaimNotFound) =>
            {
                None
            }
            Err(error) => return Err(error.into()),
        };
        let has_changed = self.inventory.hosts.remove(&name) != host;
        self.inventory.hosts.extend(host.map(|host| (name, host)));
        Ok(has_changed)
    }

    async fn read_revision(&self) -> Result<u64, CliError> {
        let filter = Filter::new().limit(1);
        Ok(self
            .client
            .pool_list(&self.tenant, &filter)
            .await?
            .body
            .revision)
    }

    async fn read_pools(&self) -> Result<BTreeMap<String, InventoryPool>, CliError> {
        let page = |filter| async move { self.client.pool_list(&self.tenant, &filter).await };
        let (pools, _) = collect(Filter::new(), None, page).await?;
        let pools = pools.into_iter().map(InventoryPool::new);
        Ok(pools.map(|pool| (pool.name.to_string(), pool)).collect())
    }

    /// Whether `pools` has a new pool that contains a host of another pool, and so may have taken that host over.
    fn has_new_pool_around_host(&self, pools: &BTreeMap<String, InventoryPool>) -> bool {
        let Inventory {
            pools: known,
            hosts,
            ..
        } = &self.inventory;
        let mut new = pools.iter().filter(|(name, _)| !known.contains_key(*name));
        new.any(|(name, pool)| {
            let is_taken_in = |host: &InventoryHost| {
                pool.cidr_containing(host.block).is_some() && host.pool != *name
            };
            hosts.values().any(is_taken_in)
        })
    }
}
