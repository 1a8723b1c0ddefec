//! Reads the pools of a controller and the state of a recovery, which also show whether its claims may have changed.

use anyhow::{Context, Result};
use api::node_cidrs::node_cidr_cluster;
use api::problem::Code;
use api::scalar::Time;
use api::views::{Pool, TenantRecovery};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::requests::ClusterClient;
use crate::ipamd::ignore_error_code;

#[derive(Debug)]
pub(crate) struct PoolRecords {
    pub(crate) recovery: TenantRecovery,
    /// The pools of `--pools` that exist, in the order of that flag.
    pub(crate) found: Vec<Pool>,
    missing: Vec<Name>,
}

/// How much of a controller's pools has changed in ipamd since the previous read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Nothing,
    Allocations,
    /// A pool was edited, created or deleted, or ipamd's data was replaced, as by a restore.
    Pools,
}

impl PoolRecords {
    pub(crate) async fn read(ipamd: ClusterClient<'_>, names: &[Name]) -> Result<Self> {
        let ClusterClient { client, tenant, .. } = ipamd;
        let recovery = client.tenant_recovery_show(tenant).await;
        let recovery =
            recovery.with_context(|| format!("cannot read tenant {tenant} from ipamd"))?;
        let (mut found, mut missing) = (Vec::new(), Vec::new());
        for name in names {
            let pool = read_pool(ipamd, name).await;
            match pool.with_context(|| format!("cannot read pool {name} from ipamd"))? {
                Some(pool) => found.push(pool),
                None => missing.push(name.clone()),
            }
        }
        Ok(Self {
            recovery: recovery.body,
            found,
            missing,
        })
    }

    pub(crate) fn containing(&self, block: Prefix) -> Option<&Pool> {
        let contains = |pool: &&Pool| pool.allocated_cidrs().any(|cidr| cidr.contains(block));
        self.found.iter().find(contains)
    }

    /// Returns a message for each pool of `--pools` that does not exist. Each counts as a conflict, because the
    /// Kubernetes cluster may be using addresses of that pool.
    pub(crate) fn describe_missing(&self) -> impl Iterator<Item = String> {
        self.missing
            .iter()
            .map(|name| format!("pool {name} does not exist"))
    }

    /// Whether closed pools may wait for this controller's report.
    pub(crate) fn is_recovering(&self) -> bool {
        self.recovery.active || self.found.iter().any(Pool::is_closed)
    }

    pub(crate) fn change_since(&self, previous: &Self) -> Change {
        let settings = |records: &Self| -> (Option<u64>, bool, Vec<(Time, u64)>) {
            let pools = records
                .found
                .iter()
                .map(|it| (it.status.created_at, it.status.revision));
            (
                records.recovery.restore_revision,
                records.recovery.active,
                pools.collect(),
            )
        };
        let mut pairs = self.found.iter().zip(&previous.found);
        if settings(self) != settings(previous) {
            Change::Pools
        } else if pairs.any(|(new, old)| new.status.content_revision != old.status.content_revision)
        {
            Change::Allocations
        } else {
            Change::Nothing
        }
    }
}

/// Returns a problem if the pool's settings could let ipamd give an address that is in use to another holder: the pool
/// has no grace period, or it has claim leases.
pub(crate) fn lifecycle_problem(pool: &Pool) -> Option<String> {
    let name = pool.status.alias_of.first().unwrap_or(&pool.name);
    if pool.grace_seconds.unwrap_or(0) == 0 {
        // Require a grace period. It protects an address that is released just as its Node or Service comes back.
        Some(format!(
            "has no grace period: run `ipamctl pool edit {name} --grace 1h`"
        ))
    } else {
        pool.max_ttl_seconds.map(|_| {
            format!("has leases, which nothing would renew: run `ipamctl pool edit {name} --max-ttl none`")
        })
    }
}

/// Reads a pool, or returns `None` if it does not exist. If `name` is an alias of a single pool that belongs to this
/// cluster, returns that pool, because an alias covers only the addresses that its pool used to have.
async fn read_pool(ipamd: ClusterClient<'_>, name: &Name) -> Result<Option<Pool>> {
    let shown = ipamd.client.pool_show(ipamd.tenant, name).await;
    let Some(pool) = ignore_error_code(shown, Code::PoolNotFound)?.map(|it| it.body) else {
        return Ok(None);
    };
    if let [target] = &pool.status.alias_of[..] {
        let target = ipamd.client.pool_show(ipamd.tenant, target).await?.body;
        let user = node_cidr_cluster(target.manager(), target.owner.as_ref());
        if user == Some(ipamd.cluster.name.as_str()) {
            return Ok(Some(target));
        }
    }
    let name = name.clone();
    Ok(Some(Pool { name, ..pool }))
}
