//! Sends the commands that the simulation's main workload does not use, at random and in a separate tenant.
//!
//! Any result is accepted. The purpose is to test replication: all nodes must reach the same state despite crashes,
//! checkpoints and snapshots, and that state must be consistent.

use allocator::cascade::PoolCascade;
use allocator::command::{
    AllocationReclaim, ChildBlock, ClaimConfirm, ClaimRelease, ClaimSpec, Command, PoolRef,
    PoolSource, PoolSpec, SPACE_DEFAULT,
};
use allocator::edit::{ClaimChange, ClaimEdit, TenantChange, TenantEdit};
use allocator::name::Owner;
use allocator::owners::{OwnedBefore, OwnerHoldings, OwnerMatch, OwnerRelease};
use allocator::reconcile::{Live, Reconcile, Scope};
use allocator::settings::{SettingChange, SettingsEdit};
use anyhow::{Result, anyhow};
use rand::Rng;

use super::SimClient;
use super::pools::{self, parse_name};

pub(super) const MISC_COMMANDS_TENANT: &str = "chores";

/// The commands that create the tenant and its pool.
pub(super) fn setup_commands() -> Result<Vec<Command>> {
    let pool = pools::root_pool_spec(parse_name(MISC_COMMANDS_TENANT)?, "root", "10.4.0.0/24", 2)?;
    let pool = Command::PoolCreate(Box::new(pool));
    Ok(vec![
        pools::tenant_create_command(MISC_COMMANDS_TENANT)?,
        pool,
    ])
}

impl SimClient {
    pub(super) async fn send_misc_command(&mut self) -> Result<()> {
        let command = self.random_misc_command()?;
        self.send_as_admin(command).await.map(drop)
    }

    fn random_misc_command(&mut self) -> Result<Command> {
        let tenant = parse_name(MISC_COMMANDS_TENANT)?;
        let number = self.random.random_range(0..4_u8);
        let (claim, child) = (parse_name(&format!("c{number}"))?, parse_name("child")?);
        let pool = |name| PoolRef { tenant: None, name };
        let team = Owner::new("team").map_err(|error| anyhow!("{error}"))?;
        let text = Box::from(format!("{}", self.commands));
        let (revision, held) = self.replica.applied().read(|state| {
            let held = state.claim(&tenant, &claim).ok();
            (
                state.revision(),
                held.map(|held| (held.block, held.generation, held.revision)),
            )
        });
        Ok(match (self.random.random_range(0..17), held) {
            (0, _) => pools::tenant_create_command("spare")?,
            (1, _) => Command::TenantDelete {
                tenant: parse_name("spare")?,
            },
            (2, _) => Command::TenantEdit(Box::new(TenantEdit {
                tenant,
                changes: vec![TenantChange::Description(text)],
            })),
            (3, _) => {
                let source = PoolSource::Child {
                    parent: pool(parse_name("root")?),
                    block: ChildBlock::Length(28),
                };
                Command::PoolCreate(Box::new(PoolSpec::new(tenant, child, source)))
            }
            (4, _) => Command::PoolDelete {
                tenant,
                pool: child,
                if_revision: None,
            },
            (5, _) => Command::PoolCascade(PoolCascade {
                tenant,
                pool: child,
                if_revision: None,
                as_of_revision: revision,
                limit: None,
            }),
            (6, _) => Command::SettingsEdit(SettingsEdit {
                events_max_age_seconds: SettingChange::To(86_400 + u64::from(number)),
                events_max_count: SettingChange::Keep,
                events_max_bytes: SettingChange::Keep,
            }),
            (7, _) => Command::OwnerRelease(Box::new(OwnerRelease {
                tenant,
                what: OwnerHoldings::Owned(OwnedBefore {
                    owners: OwnerMatch::Exact(team),
                    as_of_revision: revision,
                    limit: Some(1),
                    pools: Vec::new(),
                }),
            })),
            (8, _) => Command::OwnersReconcile(Box::new(Reconcile {
                tenant,
                scope: Scope::OwnerPrefix(team),
                live: Live::Claims(vec![claim]),
                epoch: revision,
                grace_seconds: 1,
                sightings: 2,
                release_at_most: None,
                as_of_revision: Some(revision),
            })),
            (9, Some(_)) => Command::ClaimEdit(Box::new(ClaimEdit {
                tenant,
                name: claim,
                changes: vec![ClaimChange::Description(text)],
            })),
            (10, Some(_)) => Command::ClaimConfirm(ClaimConfirm {
                tenant,
                name: claim,
                owner: Some(team),
                generation: None,
            }),
            (11, Some((_, _, seen))) => {
                let release = ClaimRelease {
                    tenant,
                    name: claim,
                    generation: None,
                };
                Command::ClaimRelease(release).if_revision(Some(seen))
            }
            (12, Some((cidr, generation, _))) => Command::AllocationReclaim(AllocationReclaim {
                tenant,
                space: parse_name(SPACE_DEFAULT)?,
                cidr,
                generation,
            }),
            _ => {
                let from = if number == 0 {
                    child
                } else {
                    parse_name("root")?
                };
                Command::ClaimCreate(Box::new(ClaimSpec {
                    owner: Some(team),
                    ..ClaimSpec::new(tenant, claim, pool(from))
                }))
            }
        })
    }
}
