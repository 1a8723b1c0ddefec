//! Draws the commands that `requests` does not: those of nodes and administrators, and those that need a revision or generation.

use allocator::State;
use ipam_types::access::{Bearer, CredentialKind, CredentialSpec, Grant, Role, TokenHash};
use ipam_types::cascade::PoolCascade;
use ipam_types::command::{AllocationReclaim, Command, Operation};
use ipam_types::edit::{TenantChange, TenantEdit};
use ipam_types::filter::AllocationFilter;
use ipam_types::name::{Name, Owner};
use ipam_types::owners::{OwnedBefore, OwnerHoldings, OwnerMatch, OwnerRelease};
use ipam_types::prefix::Prefix;
use ipam_types::reconcile::{Live, Reconcile, Scope};
use ipam_types::recovery::{HostDetails, RecoveryReport};
use ipam_types::settings::{SettingChange, SettingsEdit};
use ipam_types::view::{Phase, ReservedAs};

use super::choices::FuzzChoices;
use super::requests::{self, GUEST_TENANT, OWNER_TENANT, list_tenant_pools, parse_name};
use super::slice_writes::random_slice_write;

/// The token of all commands, once access control is on.
pub(crate) const ADMIN_TOKEN: TokenHash = TokenHash([1; 32]);

pub(super) fn random_node_or_admin_command(
    choices: &mut FuzzChoices<'_>,
    state: &State,
) -> Command {
    let (tenant, revision) = (parse_name(OWNER_TENANT), state.revision());
    let pools = list_tenant_pools(state, OWNER_TENANT);
    let pool = choices
        .one_of(&pools)
        .map_or_else(|| parse_name("p0"), |it| it.spec.name.clone());
    let owner = Owner::new("r").expect("a valid owner");
    let kind = if state.is_recovering() && choices.one_in(2) {
        20 + choices.below(4)
    } else {
        choices.below(28)
    };
    match kind {
        // With a copy of the choices, so that recorded seeds keep their other commands.
        0 | 18 | 19 if state.version() >= 7 && !revision.is_multiple_of(3) => Command::SliceWrite(
            Box::new(random_slice_write(&mut choices.clone(), state, pool)),
        ),
        0 => Command::Tick,
        1 => Command::Form { cluster_id: 1 },
        2 => Command::TenantDelete {
            tenant: parse_name(GUEST_TENANT),
        },
        3 => {
            let changes = vec![TenantChange::QuotaClaims(choices.one_in(4).then_some(8))];
            let edit = Command::TenantEdit(Box::new(TenantEdit {
                tenant: tenant.clone(),
                changes,
            }));
            edit.if_revision(
                state
                    .tenant(&tenant)
                    .ok()
                    .map(|it| it.revision)
                    .filter(|_| choices.one_in(2)),
            )
        }
        4 | 5 => Command::PoolCascade(PoolCascade {
            tenant,
            pool,
            if_revision: None,
            as_of_revision: revision.saturating_sub(choices.below(4).into()),
            limit: choices.one_in(3).then_some(2),
        }),
        6 => random_reclaim_command(choices, state),
        7 => Command::OwnerRelease(Box::new(OwnerRelease {
            tenant,
            what: OwnerHoldings::Owned(OwnedBefore {
                owners: OwnerMatch::Prefix(owner),
                as_of_revision: revision,
                limit: choices.one_in(3).then_some(1),
                pools: Vec::new(),
            }),
        })),
        8 => Command::OwnersReconcile(Box::new(Reconcile {
            tenant,
            scope: Scope::OwnerPrefix(owner),
            live: Live::Claims(vec![parse_name(&choices.random_name("c", 40))]),
            epoch: revision,
            grace_seconds: 1,
            sightings: 2,
            release_at_most: None,
            as_of_revision: Some(revision),
        })),
        9 => Command::ClockAdvance {
            ms: u64::from(choices.next_byte()) * 200,
        },
        10 => Command::SettingsEdit(SettingsEdit {
            events_max_age_seconds: SettingChange::To(86_400 + u64::from(choices.next_byte())),
            events_max_count: SettingChange::Keep,
            events_max_bytes: SettingChange::Keep,
        }),
        11 | 12 => Command::Batch {
            tenant,
            atomic: choices.one_in(2),
            operations: random_batch_operations(choices, state),
        },
        13 => Command::CredentialCreate(Box::new(CredentialSpec {
            name: parse_name("ci"),
            bearer: Bearer::Token(TokenHash([2; 32])),
            grants: vec![Grant::Role {
                role: Role::Admin,
                tenant: None,
            }],
            ends_at_ms: None,
        })),
        14 => Command::CredentialDelete {
            kind: CredentialKind::Token,
            name: parse_name("ci"),
        },
        15 => Command::AccessBegin { hash: ADMIN_TOKEN },
        16 => Command::AccessRecover { hash: ADMIN_TOKEN },
        17 => Command::CredentialsUsed {
            uses: vec![(choices.below(6).into(), 1)],
        },
        18 => Command::TimeCorrect,
        19 => Command::MemoryBudget {
            node: 1,
            bytes: Some(1 << 30),
        },
        20 => Command::RecoveryEnd,
        21 => Command::PoolOpen { tenant, pool },
        22 => Command::RecoveryReport(Box::new(host_report(state, pool))),
        23 => {
            let mut commands = (0..8)
                .filter_map(|_| requests::next_random_request(choices, state, false).to_command());
            let spec = commands.find_map(|it| {
                if let Command::PoolCreate(spec) = it {
                    Some(spec)
                } else {
                    None
                }
            });
            spec.map_or(Command::Tick, Command::PoolRecover)
        }
        _ => Command::Expire {
            holds_max: choices.below(8).into(),
        },
    }
}

fn random_reclaim_command(choices: &mut FuzzChoices<'_>, state: &State) -> Command {
    let tenant = parse_name(if choices.one_in(4) {
        GUEST_TENANT
    } else {
        OWNER_TENANT
    });
    let all = state
        .lists()
        .allocations(&tenant, &AllocationFilter::default(), None, 1_000);
    let mut kept = all.map_or_default(|page| page.items);
    kept.retain(|it| {
        it.phase == Phase::Released
            || matches!(
                it.reserved_as,
                Some(ReservedAs::FormerDhcpRange | ReservedAs::FormerGateway)
            )
    });
    choices.one_of(&kept).map_or(Command::Tick, |it| {
        Command::AllocationReclaim(AllocationReclaim {
            tenant,
            space: it.space.clone(),
            cidr: it.cidr,
            generation: it.generation,
        })
    })
}

fn random_batch_operations(choices: &mut FuzzChoices<'_>, state: &State) -> Vec<Operation> {
    let commands =
        (0..8).filter_map(|_| requests::next_random_request(choices, state, false).to_command());
    let is_own = |command: &Command| {
        command
            .tenant()
            .is_some_and(|it| it.as_str() == OWNER_TENANT)
    };
    let operations = commands.filter(is_own).filter_map(|command| match command {
        Command::ClaimCreate(spec) => Some(Operation::CreateClaim(spec)),
        Command::ClaimRelease(release) => Some(Operation::ReleaseClaim(release)),
        _ => None,
    });
    operations.collect()
}

/// A report that may also start or end a roll call. The revision decides, so that recorded seeds keep their other commands.
fn host_report(state: &State, pool: Name) -> RecoveryReport {
    let mut report = RecoveryReport {
        tenant: parse_name(OWNER_TENANT),
        node: parse_name(requests::REPORTER),
        restore_revision: state.restores().last().map_or(0, |it| it.revision),
        recovered: 1,
        conflicts: Vec::new(),
        details: HostDetails::default(),
        roll_call: None,
    };
    match state.revision() % 3 {
        _ if state.version() < 6 => {}
        0 => {
            let gateway = [10, 0, 0, 1].into();
            report.details = HostDetails {
                gateways: vec![(
                    pool,
                    Prefix::around(gateway, 29).expect("a valid length"),
                    gateway,
                )],
                other_host_ids: vec![parse_name("earlier")],
                first_install: true,
            };
        }
        _ if state.has_roll_call(&report.tenant) => report.roll_call = Some(Vec::new()),
        _ => report.roll_call = Some(vec![parse_name("n0"), parse_name("n1")]),
    }
    report
}
