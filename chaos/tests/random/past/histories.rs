//! Applies random commands and edits, and records lookups after each revision.

use std::collections::BTreeSet;

use allocator::state::RestoreOptions;
use allocator::{State, rules};
use api::requests::{ClaimPatch, PlanTarget, PoolCreate, PoolMove, PoolPatch, PoolSplit};
use chaos::fuzz::commands::{GUEST_TENANT, OWNER_TENANT, random_command, setup_commands};
use ipam_types::access::{Bearer, PresentedCredential, TokenHash};
use ipam_types::command::{Command, Entry, Envelope, PoolSource, Position, Stamp};
use ipam_types::edit::PoolChange;
use ipam_types::filter::{ClaimFilter, PoolFilter};
use ipam_types::name::Name;
use ipam_types::prefix::{Family, Prefix};
use ipam_types::settings::{SettingChange, SettingsEdit};
use ipam_types::view::{ClaimView, EventId, EventKind, LookupView, PoolView};
use raft_store::codec::EncodedCommand;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;

const STEPS: u64 = 400;

/// A lookup of the state at that time.
pub(super) struct Read {
    pub(super) tenant: Name,
    pub(super) space: Name,
    pub(super) revision: u64,
    pub(super) version: u32,
    pub(super) view: LookupView,
}

#[derive(Default)]
pub(super) struct History {
    pub(super) state: State,
    pub(super) reads: Vec<Read>,
    /// The generations whose lease was renewed or about to expire.
    pub(super) renewed: BTreeSet<u64>,
    /// The revision of the upgrade from state version 5; 0 if there was none.
    pub(super) upgraded_at: u64,
    pub(super) had_closed_pool: bool,
    /// The CIDRs that root pools of the guest have had, and whether a tenant has had a child in a pool of the other.
    pub(super) guest_roots: BTreeSet<Prefix>,
    pub(super) had_foreign_child: bool,
    entries: u64,
}

impl std::fmt::Display for Read {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} of {} in {} at {}",
            self.view.query, self.tenant, self.space, self.revision
        )
    }
}

impl History {
    /// Of every five seeds, one has an upgrade, one a short retention, one a restore, and one a busy guest.
    pub(super) fn random(seed: u64) -> Self {
        let (mut history, mut random) = (Self::default(), StdRng::seed_from_u64(seed));
        let family = if seed % 4 == 3 {
            Family::IPv6
        } else {
            Family::IPv4
        };
        let versions = rules::FIRST + 1..=if seed % 5 == 1 { 5 } else { rules::NEWEST };
        for command in versions
            .map(|version| Command::ActivateVersion { version })
            .chain(setup_commands(family))
        {
            history.apply(command);
        }
        for step in 0..STEPS {
            match (seed % 5, step) {
                (1, 150) => {
                    for version in 6..=rules::NEWEST {
                        history.apply(Command::ActivateVersion { version });
                    }
                    history.upgraded_at = history.state.revision();
                }
                (2, 390) => history.apply(Command::SettingsEdit(SettingsEdit {
                    events_max_age_seconds: SettingChange::To(200),
                    ..SettingsEdit::default()
                })),
                (3, 250) => restore(&mut history.state),
                _ => {}
            }
            let command = if random.random_ratio(1, 5) {
                history.random_edit(&mut random)
            } else if seed % 5 == 4 && random.random_ratio(1, 6) {
                history.random_guest_regrouping(&mut random)
            } else {
                random_command(&mut random, family, &history.state)
            };
            let (end, version) = (history.state.events_end(), history.state.version());
            let is_known = |it: &Command| {
                EncodedCommand::encode(&Envelope::of_node(it.clone()))
                    .is_ok_and(|it| it.version() <= version)
            };
            // The log clock keeps its distance from wall time, so that a deadline reads the same at any time.
            if let Some(command) =
                command.filter(|it| is_known(it) && !matches!(it, Command::ClockAdvance { .. }))
            {
                history.apply(command);
            }
            if !history.state.feed(end, 1).items.is_empty() {
                history.read(&mut random);
            }
        }
        history
            .state
            .verify_with_pool_statuses()
            .unwrap_or_else(|failure| panic!("IPAM_SEED={seed}: {failure}"));
        history
    }

    pub(super) fn is_dropped(&self, read: &Read) -> bool {
        self.state
            .events_reach(EventId::end_of(read.revision))
            .is_err()
    }

    pub(super) fn claims(&self) -> Vec<ClaimView> {
        let pages = tenants().filter_map(|it| {
            self.state
                .lists()
                .claims(&it, &ClaimFilter::default(), None, 1_000)
                .ok()
        });
        pages.flat_map(|it| it.items).collect()
    }

    pub(super) fn pools(&self) -> Vec<PoolView> {
        let pages = tenants().filter_map(|it| {
            self.state
                .lists()
                .pools(&it, &PoolFilter::default(), None, 1_000)
                .ok()
        });
        pages.flat_map(|it| it.items).collect()
    }

    fn random_edit(&self, random: &mut StdRng) -> Option<Command> {
        let value = random.random_range(0..4).to_string();
        // An archive has fields with the names of these labels.
        let key = *["host", "allocation", "replaced"].choose(random)?;
        let patches = [
            json!({"labels": {key: value}}),
            json!({"labels": {key: null}, "description": value}),
            json!({"annotations": {key: value}}),
            json!({"mtu": random.random_range(1_400..1_500)}),
            json!({"sharedWith": []}),
            json!({"sharedWith": ["*"]}),
        ];
        if random.random_ratio(1, 3) {
            let (pool, patch) = (
                self.pools().choose(random)?.spec.clone(),
                patches.choose(random)?,
            );
            return PoolPatch::parse(patch.to_string().as_bytes(), &pool.tenant, &pool.name, None)
                .ok();
        }
        let (claim, patch) = (
            self.claims().choose(random)?.spec.clone(),
            patches[..3].choose(random)?,
        );
        ClaimPatch::parse(patch.to_string().as_bytes(), &claim.tenant, &claim.name).ok()
    }

    /// The guest carves a child from a shared pool, splits it, or moves one part into another.
    fn random_guest_regrouping(&self, random: &mut StdRng) -> Option<Command> {
        let (pools, guest) = (self.pools(), Name::new(GUEST_TENANT).ok()?);
        let is_carved = |it: &&PoolView| {
            it.spec.tenant == guest
                && matches!(&it.spec.source, PoolSource::Child { parent, .. } if parent.tenant.is_some())
        };
        let carved: Vec<&PoolView> = pools.iter().filter(is_carved).collect();
        let Some(pool) = carved.choose(random) else {
            let parent = pools.choose(random)?;
            let reference = json!({"tenant": parent.spec.tenant, "name": parent.spec.name});
            let body = json!({"name": format!("g{}", self.entries), "parent": reference, "prefixLength": parent.family.bits() - 4});
            return PoolCreate::parse(body.to_string().as_bytes(), &guest).ok();
        };
        let (tenant, other) = (guest.clone(), &carved.choose(random)?.spec.name);
        let target = PlanTarget {
            tenant,
            pool: pool.spec.name.clone(),
            dry_run: false,
        };
        if *other == pool.spec.name {
            let body = json!({"prefixLength": pool.cidrs[0].cidr.length() + 1});
            return PoolSplit::parse(body.to_string().as_bytes(), target).ok();
        }
        let body = json!({"parent": other, "resizeParents": true});
        PoolMove::parse(body.to_string().as_bytes(), target).ok()
    }

    fn apply(&mut self, command: Command) {
        self.entries += 1;
        self.had_closed_pool |= self.state.is_recovering()
            || match &command {
                Command::PoolOpen { .. } => true,
                Command::PoolEdit(edit) => {
                    self.state.has_roll_call(&edit.tenant)
                        && edit.changes.contains(&PoolChange::Drain(false))
                }
                _ => false,
            };
        let (mono_ms, end) = (self.entries * 1_000, self.state.events_end());
        let stamp = Stamp {
            clock_term: 1,
            clock_node: 1,
            mono_ms,
            wall_ms: Some(mono_ms),
        };
        let commands = vec![envelope(&self.state, command)];
        self.state.apply(
            Position {
                term: 1,
                node: 1,
                index: self.entries,
            },
            &Entry { stamp, commands },
        );
        let changes = self
            .state
            .feed(end, 1_000)
            .items
            .into_iter()
            .map(|it| it.change);
        let renewals =
            changes.filter(|it| matches!(it.kind, EventKind::Renewed | EventKind::Expiring));
        self.renewed.extend(renewals.filter_map(|it| it.generation));
    }

    /// Both tenants look up some claims, pools, addresses at the ends of pools, blocks around those, and earlier queries.
    fn read(&mut self, random: &mut StdRng) {
        for pool in self.pools() {
            self.had_closed_pool |= pool.closed_since_ms.is_some();
            match pool.spec.source {
                PoolSource::Child { parent, .. } => {
                    self.had_foreign_child |= parent.tenant.is_some();
                }
                PoolSource::Root { .. } if pool.spec.tenant.as_str() == GUEST_TENANT => {
                    self.guest_roots.extend(pool.cidrs.iter().map(|it| it.cidr));
                }
                PoolSource::Root { .. } => {}
            }
        }
        let mut queries = Vec::new();
        for claim in self.claims().sample(random, 2) {
            let pool = self
                .state
                .pool(&claim.pool_tenant, &claim.pool)
                .expect("it exists");
            queries.push((pool.space, claim.block));
        }
        for pool in self.pools().sample(random, 1) {
            let cidr = pool.cidrs.choose(random).expect("a pool has a CIDR");
            let single = Prefix::single(cidr.gateway.unwrap_or(cidr.cidr.last()));
            let around =
                Prefix::around(single.first(), single.length() - random.random_range(1..9));
            queries.extend(
                [cidr.cidr, single]
                    .into_iter()
                    .chain(around)
                    .map(|it| (pool.space.clone(), it)),
            );
        }
        queries.extend(
            self.reads
                .sample(random, 1)
                .map(|it| (it.space.clone(), it.view.query)),
        );
        let (revision, version) = (self.state.revision(), self.state.version());
        for (space, block) in queries {
            for tenant in tenants() {
                let (view, space) = (self.state.lookup(&tenant, &space, block), space.clone());
                self.reads.extend(view.map(|view| Read {
                    tenant,
                    space,
                    revision,
                    version,
                    view,
                }));
            }
        }
    }
}

fn tenants() -> impl Iterator<Item = Name> {
    [OWNER_TENANT, GUEST_TENANT].into_iter().flat_map(Name::new)
}

/// The command with the administrator's token, if the history has enabled access control.
pub(super) fn envelope(state: &State, command: Command) -> Envelope {
    let admin = state.credential_of(&Bearer::Token(TokenHash([1; 32])));
    Envelope {
        credential: admin.map(|it| PresentedCredential::new(it.id)),
        ..Envelope::of_node(command)
    }
}

pub(super) fn restore(state: &mut State) {
    state.restore(RestoreOptions {
        keep_tokens: true,
        random: 0,
        wall_ms: state.clock().wall_ms(),
    });
}
