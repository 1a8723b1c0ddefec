//! An operator who changes the address plan under the simulated hosts.
//!
//! A change may be refused. The hosts go on naming the original pools, and their ledger checks that no pod is refused,
//! renumbered or given another pod's address.

use anyhow::Result;
use ipam_types::answer::Outcome;
use ipam_types::command::Command;
use ipam_types::filter::PoolFilter;
use ipam_types::plan::{PlanAction, PlanChange, PoolPlace};
use ipam_types::prefix::Prefix;
use ipam_types::view::PoolView;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::pools::{parse_name, parse_prefix};
use super::{SimClient, hosts};

/// The addresses of the pool that the hosts share, and of everything that it becomes.
const SHARED_POOL_CIDR: &str = "10.3.0.0/29";

impl SimClient {
    pub(super) async fn change_address_plan(&mut self) -> Result<()> {
        let Some(command) = self.random_shared_pool_change()? else {
            return Ok(());
        };
        let result = self
            .send_as_admin(command)
            .await?
            .map(|answer| answer.result);
        if matches!(result, Some(Ok(Outcome::PlanChanged(changed))) if !changed.after.is_empty()) {
            self.oracle.lock().plan_changes += 1;
        }
        Ok(())
    }

    fn random_shared_pool_change(&mut self) -> Result<Option<Command>> {
        let (tenant, shared) = (
            parse_name(hosts::POD_TENANT)?,
            parse_prefix(SHARED_POOL_CIDR)?,
        );
        let filter = PoolFilter::default();
        let applied = self.replica.applied();
        let page = applied.read(|state| state.lists().pools(&tenant, &filter, None, 1_000));
        let mut pools = page.map_or_default(|page| page.items);
        pools.retain(|pool| pool_cidrs(pool).any(|cidr| cidr.overlaps(shared)));
        let (Some(pool), Some(other)) = (
            pools.choose(&mut self.random),
            pools.choose(&mut self.random),
        ) else {
            return Ok(None);
        };
        let fresh =
            |part: u8| parse_name(&format!("p{}-{}-{part}", self.config.number, self.commands));
        let mut target = pool.spec.name.clone();
        let action = match self.random.random_range(0..12) {
            0..2 => PlanAction::Split {
                length: pool_cidrs(pool).map(Prefix::length).min().unwrap_or(0) + 1,
                routed: false,
                names: vec![fresh(1)?, fresh(2)?],
            },
            2..5 => PlanAction::Merge(vec![other.spec.name.clone()]),
            5 => PlanAction::Rename(fresh(0)?),
            // Under its own name, hosts would get addresses that an earlier backup does not know.
            6 if target.as_str() != "shared" => {
                let extra = format!("10.3.{}.0/29", self.random.random_range(1..4));
                let own = pool_cidrs(pool).filter(|cidr| cidr.overlaps(shared));
                let extra = self
                    .random
                    .random_bool(0.5)
                    .then_some(parse_prefix(&extra)?);
                PlanAction::Resize(own.chain(extra).collect())
            }
            7 => {
                target = fresh(0)?;
                PlanAction::Insert {
                    at: PoolPlace::Top(Some(pool.space.clone())),
                    cidrs: vec![parse_prefix("10.3.0.0/22")?],
                }
            }
            8 => PlanAction::Move {
                to: PoolPlace::Below(other.spec.name.clone()),
                resize_parents: true,
            },
            9 | 10 => {
                let space = if self.random.random_ratio(1, 4) {
                    "red"
                } else {
                    "default"
                };
                PlanAction::Move {
                    to: PoolPlace::Top(Some(parse_name(space)?)),
                    resize_parents: true,
                }
            }
            _ => return Ok(None),
        };
        Ok(Some(Command::PlanChange(Box::new(PlanChange {
            tenant,
            pool: target,
            action,
            at_revision: None,
            preview: false,
        }))))
    }
}

fn pool_cidrs(pool: &PoolView) -> impl Iterator<Item = Prefix> {
    pool.cidrs.iter().map(|one| one.cidr)
}
