//! Finds and deletes what `apply --prune` removes: pools and claims that match the selector and are in no file.
//!
//! Tenants and classes are never pruned: a label match is too weak a reason to delete what others depend on.

use std::collections::{BTreeMap, BTreeSet};

use api::fields::ClaimTarget;
use api::problem::Code;
use client::Filter;
use ctl_core::context::{Context, collect};
use ctl_core::failure::{CliError, is_outage};
use ctl_core::manifest::{Key, Kind};
use ctl_core::output;
use ctl_core::progress::Progress;
use ipam_types::name::Name;

use super::apply_slices::DepartedCluster;
use super::restore::print_undo_hint;
use crate::confirm::confirm;

/// The objects that `--prune` deletes, in order: claims, then pools with children before their parents. Each has its
/// fence: a claim's generation or a pool's revision.
#[derive(Debug, Default)]
pub(super) struct PruneTargets(Vec<(Key, u64)>);

/// Finds the objects that match the selector and are not in `kept`, in the tenants of the files and of `--tenant`. Each is recorded
/// with its generation or revision, so that a later change protects it from deletion.
pub(super) async fn find_prune_targets(
    context: &Context,
    selector: &str,
    kept: BTreeSet<Key>,
) -> Result<PruneTargets, CliError> {
    let stated = context.settings.optional_tenant();
    let tenants: BTreeSet<Name> = kept
        .iter()
        .map(|key| key.tenant.clone())
        .chain(stated.cloned())
        .collect();
    let (mut claims, mut ranges, mut pools) = (Vec::new(), Vec::new(), Vec::new());
    for tenant in &tenants {
        let filter = Filter::new().by("labelSelector", selector);
        let page = |filter: Filter| async move { context.client.claim_list(tenant, &filter).await };
        let found = match collect(filter.clone(), None, page).await {
            Ok((found, _)) => found,
            // A tenant that does not exist yet has nothing to prune.
            Err(failure) if failure.exit_code() == 4 => continue,
            Err(failure) => return Err(failure),
        };
        for claim in found {
            let key = Key {
                kind: Kind::Claim,
                tenant: tenant.clone(),
                name: claim.name,
            };
            let entry = (key, claim.status.generation);
            match claim.target {
                Some(ClaimTarget::ScopeRange) => {
                    ranges.push((claim.status.allocated_cidr.0.length(), entry));
                }
                Some(ClaimTarget::Block) | None => claims.push(entry),
            }
        }
        let page = |filter: Filter| async move { context.client.pool_list(tenant, &filter).await };
        let (found, _) = collect(filter, None, page).await?;
        pools.extend(found.into_iter().map(|pool| {
            let parent = pool.parent.as_ref().and_then(|parent| {
                let of = parent.tenant.as_deref().unwrap_or(tenant.as_str());
                Key::pool(of, &parent.name)
            });
            let key = Key {
                kind: Kind::Pool,
                tenant: tenant.clone(),
                name: pool.name,
            };
            (key, pool.status.revision, parent)
        }));
    }
    let parents: BTreeMap<Key, Key> = pools
        .iter()
        .filter_map(|(key, _, parent)| Some((key.clone(), parent.clone()?)))
        .collect();
    let depth = |key: &Key| {
        std::iter::successors(Some(key), |key| parents.get(*key))
            .take(parents.len() + 1)
            .count()
    };
    pools.sort_by_cached_key(|(key, _, _)| std::cmp::Reverse(depth(key)));
    let pools = pools.into_iter().map(|(key, revision, _)| (key, revision));
    // Release the smallest scope ranges first, and after the ordinary claims: a range can be released only after the
    // blocks and the smaller ranges in it.
    ranges.sort_by_key(|(length, _)| std::cmp::Reverse(*length));
    let ranges = ranges.into_iter().map(|(_, range)| range);
    let all = claims.into_iter().chain(ranges).chain(pools);
    Ok(PruneTargets(
        all.filter(|(key, _)| !kept.contains(key)).collect(),
    ))
}

impl PruneTargets {
    /// Returns the claims of the Kubernetes clusters that have left their `KubeSlice` slices, as the objects to delete.
    pub(super) fn of_clusters(departed: &[DepartedCluster]) -> Self {
        Self(
            departed
                .iter()
                .map(|it| (it.claim.clone(), it.generation))
                .collect(),
        )
    }

    pub(super) fn contains(&self, key: &Key) -> bool {
        self.0.iter().any(|(target, _)| target == key)
    }

    /// The number of objects to delete.
    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// Whether there is nothing to delete.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Lists the objects, and asks the user to confirm by typing their number.
    pub(super) async fn confirm(&self, yes: bool) -> Result<(), CliError> {
        if self.is_empty() || yes {
            return Ok(());
        }
        for (key, _) in &self.0 {
            output::note(&format!("{key} is not in any file"));
        }
        let count = self.0.len().to_string();
        confirm(&format!("{count} will be deleted"), &count, false).await
    }

    /// Deletes the objects one by one, or does a dry run. Stops if the cluster becomes unavailable.
    pub(super) async fn delete(
        self,
        context: &Context,
        dry_run: bool,
    ) -> Vec<(Key, Result<(), client::Error>)> {
        let client = if dry_run {
            context.client.with_dry_run()
        } else {
            context.client.clone()
        };
        let mut outcomes = Vec::new();
        let mut released: BTreeMap<Name, Vec<u64>> = BTreeMap::new();
        let progress = Progress::for_items(self.count());
        for (key, fence) in self.0 {
            progress.done(outcomes.len());
            let outcome = if key.kind == Kind::Claim {
                let claim = client.claim_release(&key.tenant, &key.name, fence).await;
                let revisions = released.entry(key.tenant.clone()).or_default();
                claim.map(|it| revisions.push(it.body.status.revision))
            } else {
                let pool = client.pool_delete(&key.tenant, &key.name, Some(fence));
                pool.await.map(drop)
            };
            // In a dry run, ignore every refusal except a missing permission. Nothing was really deleted, so a pool
            // still holds the objects that a real run would have deleted before it.
            let outcome = match outcome {
                Err(client::Error::Refused(problem))
                    if dry_run && problem.known_code() != Some(Code::Forbidden) =>
                {
                    Ok(())
                }
                other => other,
            };
            let goes_on = !matches!(&outcome, Err(error) if is_outage(error));
            outcomes.push((key, outcome));
            if !goes_on {
                break;
            }
        }
        progress.end();
        for (tenant, revisions) in released.into_iter().filter(|_| !dry_run) {
            print_undo_hint(context, &tenant, revisions);
        }
        outcomes
    }
}
