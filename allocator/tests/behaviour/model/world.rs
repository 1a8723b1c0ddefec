//! The tenants, pools and names of the model-based test, and the generators of its random commands.

use std::collections::BTreeMap;

use proptest::prelude::{Just, any, prop, prop_oneof};
use proptest::strategy::Strategy as _;

use crate::prelude::*;

/// A random command; numbers stand for names, blocks and generations that the world chooses.
#[derive(Debug, Clone)]
pub(crate) enum RandomOp {
    Claim {
        name: u8,
        pool: u8,
        length: Option<u8>,
    },
    Exact {
        name: u8,
        pool: u8,
        length: u8,
        bits: u8,
    },
    Within {
        name: u8,
        pool: u8,
        length: Option<u8>,
        bounds: [u8; 2],
    },
    Release {
        name: u8,
        generation: Option<u8>,
    },
    Batch {
        atomic: bool,
        operations: Vec<RandomOp>,
    },
    Carve {
        name: u8,
        parent: u8,
        length: u8,
    },
    PoolDelete {
        name: u8,
    },
    /// A child pool with all that is under it.
    Cascade {
        name: u8,
    },
    Exclude {
        bounds: [u8; 2],
    },
    Drain {
        pool: u8,
        drain: bool,
    },
    Resize {
        grow: bool,
    },
    SetMinLength {
        min: Option<u8>,
    },
    /// Sets a pool's MTU, or unsets it.
    SetMtu {
        pool: u8,
        mtu: Option<u8>,
    },
    Owned {
        name: u8,
        owner: u8,
    },
    /// A claim with a lease and a grace of its own.
    Leased {
        name: u8,
        pool: u8,
        ttl: Option<u8>,
        grace: Option<u8>,
    },
    Confirm {
        name: u8,
        owner: Option<u8>,
        generation: Option<u8>,
    },
    Renew {
        name: u8,
        owner: Option<u8>,
        generation: Option<u8>,
        ttl: Option<u8>,
    },
    Reclaim {
        choice: u8,
    },
    /// Releases an owner's or owner prefix's allocations from before a revision.
    OwnerRelease {
        owner: u8,
        prefix: bool,
        revisions_ago: u8,
        limit: Option<u8>,
    },
    Expire {
        most: u32,
    },
    AdvanceTime {
        seconds: u8,
    },
    Invalid {
        choice: u8,
    },
    /// A claim with `nodeBlock`. The pod's number decides its host and its grace period.
    PodAdd {
        pod: u8,
    },
    PodDelete {
        pod: u8,
    },
    KeepEmpty {
        pool: u8,
        seconds: Option<u32>,
    },
}

fn arbitrary_batch_operation() -> impl proptest::strategy::Strategy<Value = RandomOp> {
    let length = prop_oneof![Just(None), (0_u8..=6).prop_map(Some)];
    prop_oneof![
        4 => (0_u8..24, 0_u8..6, length).prop_map(|(name, pool, length)| RandomOp::Claim { name, pool, length }),
        2 => (0_u8..24, 0_u8..6, 0_u8..=6, any::<u8>()).prop_map(|(name, pool, length, bits)| RandomOp::Exact { name, pool, length, bits }),
        2 => (0_u8..24, 0_u8..6, prop::option::of(0_u8..=6), any::<[u8; 2]>()).prop_map(|(name, pool, length, bounds)| RandomOp::Within { name, pool, length, bounds }),
        4 => (0_u8..24, prop::option::of(any::<u8>())).prop_map(|(name, generation)| RandomOp::Release { name, generation }),
    ]
}

/// Random commands.
pub(crate) fn arbitrary_command_sequence(
    most: usize,
) -> impl proptest::strategy::Strategy<Value = Vec<RandomOp>> {
    prop::collection::vec(arbitrary_command(), 1..most)
}

/// The same, among commands that need state version 3.
pub(super) fn arbitrary_node_block_commands(
    most: usize,
) -> impl proptest::strategy::Strategy<Value = Vec<RandomOp>> {
    let one = prop_oneof![
        8 => arbitrary_command(),
        5 => (0_u8..12).prop_map(|pod| RandomOp::PodAdd { pod }),
        3 => (0_u8..12).prop_map(|pod| RandomOp::PodDelete { pod }),
        1 => (2_u8..6, prop::option::of(0_u32..4)).prop_map(|(pool, seconds)| RandomOp::KeepEmpty { pool, seconds }),
        1 => (0_u8..6).prop_map(|seconds| RandomOp::AdvanceTime { seconds }),
        1 => (1_u32..4).prop_map(|most| RandomOp::Expire { most }),
    ];
    prop::collection::vec(one, 1..most)
}

fn arbitrary_command() -> impl proptest::strategy::Strategy<Value = RandomOp> {
    prop_oneof![
        12 => arbitrary_batch_operation(),
        3 => (any::<bool>(), prop::collection::vec(arbitrary_batch_operation(), 0..6)).prop_map(|(atomic, operations)| RandomOp::Batch { atomic, operations }),
        2 => (0_u8..4, 0_u8..6, 1_u8..=4).prop_map(|(name, parent, length)| RandomOp::Carve { name, parent, length }),
        1 => (2_u8..6).prop_map(|name| RandomOp::PoolDelete { name }),
        1 => (2_u8..6).prop_map(|name| RandomOp::Cascade { name }),
        2 => (0_u8..24, 0_u8..6).prop_map(|(name, owner)| RandomOp::Owned { name, owner }),
        4 => (0_u8..24, 0_u8..3, prop::option::of(0_u8..10), prop::option::of(0_u8..9)).prop_map(|(name, pool, ttl, grace)| RandomOp::Leased { name, pool, ttl, grace }),
        2 => (0_u8..24, prop::option::of(0_u8..4), prop::option::of(any::<u8>())).prop_map(|(name, owner, generation)| RandomOp::Confirm { name, owner, generation }),
        2 => (0_u8..24, prop::option::of(0_u8..4), prop::option::of(any::<u8>()), prop::option::of(0_u8..10)).prop_map(|(name, owner, generation, ttl)| RandomOp::Renew { name, owner, generation, ttl }),
        1 => any::<u8>().prop_map(|choice| RandomOp::Reclaim { choice }),
        1 => (0_u8..6, any::<bool>(), 0_u8..12, prop::option::of(1_u8..4)).prop_map(|(owner, prefix, revisions_ago, limit)| RandomOp::OwnerRelease { owner, prefix, revisions_ago, limit }),
        3 => prop_oneof![0_u32..3, Just(2_000)].prop_map(|most| RandomOp::Expire { most }),
        3 => (0_u8..6).prop_map(|seconds| RandomOp::AdvanceTime { seconds }),
        1 => any::<[u8; 2]>().prop_map(|bounds| RandomOp::Exclude { bounds }),
        1 => (0_u8..3, prop::bool::weighted(0.3)).prop_map(|(pool, drain)| RandomOp::Drain { pool, drain }),
        1 => any::<bool>().prop_map(|grow| RandomOp::Resize { grow }),
        1 => prop::option::of(27_u8..=30).prop_map(|min| RandomOp::SetMinLength { min }),
        1 => (0_u8..6, prop::option::of(any::<u8>())).prop_map(|(pool, mtu)| RandomOp::SetMtu { pool, mtu }),
        1 => (0_u8..24, 0_u8..3).prop_map(|(name, owner)| RandomOp::Owned { name, owner }),
        1 => (0_u8..6).prop_map(|choice| RandomOp::Invalid { choice }),
    ]
}

/// All strategies.
pub(crate) fn arbitrary_pool_strategy() -> impl proptest::strategy::Strategy<Value = Strategy> {
    prop::sample::select(&Strategy::ALL)
}

/// Two root pools of 64 addresses, one of each family, and room for four child pools, all of one
/// strategy.
#[derive(Default)]
pub(crate) struct ModelFixture {
    pub(super) strategy: Strategy,
    /// The last generation seen of each claim.
    pub(super) generations: BTreeMap<String, u64>,
    /// The revision of the state.
    pub(super) revision: u64,
    /// The revision of each claim's latest allocation.
    pub(super) claim_revisions: BTreeMap<String, u64>,
    /// Blocks that were released, with their generations.
    pub(super) released_blocks: Vec<(Prefix, u64)>,
}

impl ModelFixture {
    pub(crate) fn new(strategy: Strategy) -> Self {
        Self {
            strategy,
            ..Self::default()
        }
    }

    /// The lease and grace settings of the two root pools.
    pub(crate) fn root_pool_lifecycles() -> [PoolLifecycle; 2] {
        let first = PoolLifecycle {
            max_grace_seconds: Some(6),
            allow_retain: Some(true),
            ..PoolLifecycle::default()
        };
        let second = PoolLifecycle {
            grace_seconds: Some(3),
            max_ttl_seconds: Some(8),
            ..PoolLifecycle::default()
        };
        [first, second]
    }

    pub(crate) fn setup(&self) -> Vec<Command> {
        let [first, second] = Self::root_pool_lifecycles();
        vec![
            Command::TenantCreate(Box::new(tenant_spec(TENANT))),
            self.pool_create_command(with_lifecycle(
                with_exclusions(
                    root_pool_spec("pool0", "10.0.0.0/27 10.0.9.0/27"),
                    &[("10.0.0.2-10.0.0.4", "edge")],
                ),
                first,
            )),
            self.pool_create_command(with_lifecycle(
                with_prefix_lengths(
                    root_pool_spec("pool1", "2001:db8::ffc0/122"),
                    None,
                    None,
                    Some(127),
                ),
                second,
            )),
        ]
    }

    fn pool_create_command(&self, spec: PoolSpec) -> Command {
        Command::PoolCreate(Box::new(PoolSpec {
            strategy: self.strategy,
            ..spec
        }))
    }

    /// The command; none where it is one of the parts of a batch only.
    pub(crate) fn command(&self, op: &RandomOp) -> Option<Command> {
        Some(match op {
            RandomOp::Claim { .. } | RandomOp::Exact { .. } | RandomOp::Within { .. } => {
                match self.operation(op)? {
                    Operation::CreateClaim(spec) => Command::ClaimCreate(spec),
                    Operation::ReleaseClaim(release) => Command::ClaimRelease(release),
                }
            }
            RandomOp::Release { .. } => match self.operation(op)? {
                Operation::ReleaseClaim(release) => Command::ClaimRelease(release),
                Operation::CreateClaim(spec) => Command::ClaimCreate(spec),
            },
            RandomOp::Batch { atomic, operations } => batch_command(
                *atomic,
                operations
                    .iter()
                    .filter_map(|part| self.operation(part))
                    .collect(),
            ),
            RandomOp::Carve {
                name,
                parent,
                length,
            } => {
                let length = length + if parent % 2 == 0 { 26 } else { 122 };
                self.pool_create_command(child_pool_spec(
                    &format!("pool{}", name + 2),
                    &format!("pool{parent}"),
                    &length.to_string(),
                ))
            }
            RandomOp::Exclude { bounds } => {
                let run = format!(
                    "10.0.0.{}-10.0.0.{}",
                    bounds[0].min(bounds[1]) % 32,
                    bounds[0].min(bounds[1]) % 32
                        + bounds[1] % (32 - bounds[0].min(bounds[1]) % 32)
                );
                pool_edit_command("pool0", vec![exclusions_change(&[(&run, "edge")])])
            }
            RandomOp::Drain { pool, drain } => {
                pool_edit_command(&format!("pool{pool}"), vec![PoolChange::Drain(*drain)])
            }
            RandomOp::Resize { grow } => {
                let blocks = if *grow {
                    "10.0.0.0/27 10.0.9.0/27"
                } else {
                    "10.0.0.0/27"
                };
                pool_edit_command("pool0", vec![cidrs_change(blocks)])
            }
            RandomOp::SetMinLength { min } => {
                pool_edit_command("pool0", vec![PoolChange::MinPrefixLength(*min)])
            }
            RandomOp::SetMtu { pool, mtu } => {
                let mtu = mtu.map(|more| 1_280 + u32::from(more));
                pool_edit_command(&format!("pool{pool}"), vec![PoolChange::Mtu(mtu)])
            }
            RandomOp::PoolDelete { name } => pool_delete_command(&format!("pool{name}")),
            RandomOp::Cascade { name } => {
                crate::cascade::cascade_command(&format!("pool{name}"), self.revision, None)
            }
            RandomOp::Owned {
                name,
                owner: number,
            } => {
                let mut spec = claim_request(&format!("claim{name}"), "pool0", "");
                spec.owner = pick_node_owner(Some(*number));
                spec.labels = labels(&[("node", "n")]);
                spec.lifecycle.grace_seconds = Some(u32::from(number % 3) * 2);
                Command::ClaimCreate(Box::new(spec))
            }
            RandomOp::Leased {
                name,
                pool,
                ttl,
                grace,
            } => {
                let mut spec = claim_request(&format!("claim{name}"), &format!("pool{pool}"), "");
                spec.lifecycle.ttl_seconds = ttl.map(u32::from);
                match grace {
                    Some(8) => spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain),
                    grace => spec.lifecycle.grace_seconds = grace.map(u32::from),
                }
                Command::ClaimCreate(Box::new(spec))
            }
            RandomOp::Confirm {
                name,
                owner,
                generation,
            } => Command::ClaimConfirm(ClaimConfirm {
                tenant: crate::prelude::name(TENANT),
                name: crate::prelude::name(&format!("claim{name}")),
                owner: pick_node_owner(*owner),
                generation: self.pick_generation(&format!("claim{name}"), *generation),
            }),
            RandomOp::Renew {
                name,
                owner,
                generation,
                ttl,
            } => Command::ClaimRenew(ClaimRenew {
                tenant: crate::prelude::name(TENANT),
                name: crate::prelude::name(&format!("claim{name}")),
                owner: pick_node_owner(*owner),
                generation: self.pick_generation(&format!("claim{name}"), *generation),
                ttl_seconds: ttl.map(u32::from),
            }),
            RandomOp::Reclaim { choice } => {
                let position = usize::from(*choice).checked_rem(self.released_blocks.len())?;
                let (cidr, generation) = *self.released_blocks.get(position)?;
                Command::AllocationReclaim(AllocationReclaim {
                    tenant: name(TENANT),
                    space: name("default"),
                    cidr,
                    generation,
                })
            }
            RandomOp::OwnerRelease {
                owner,
                prefix,
                revisions_ago,
                limit,
            } => {
                let owner = pick_node_owner(Some(*owner))?;
                let newest = self.claim_revisions.values().max().copied().unwrap_or(0);
                let what = OwnedBefore {
                    owners: if *prefix {
                        OwnerMatch::Prefix(owner)
                    } else {
                        OwnerMatch::Exact(owner)
                    },
                    as_of_revision: newest.saturating_sub(u64::from(*revisions_ago)),
                    limit: limit.map(u32::from),
                    pools: vec![],
                };
                Command::OwnerRelease(Box::new(OwnerRelease {
                    tenant: name(TENANT),
                    what: OwnerHoldings::Owned(what),
                }))
            }
            RandomOp::Expire { most } => Command::Expire { holds_max: *most },
            RandomOp::AdvanceTime { seconds } => Command::ClockAdvance {
                ms: u64::from(*seconds) * 1_000,
            },
            RandomOp::Invalid { choice } => always_rejected_command(*choice),
            RandomOp::PodAdd { pod } => {
                let mut spec = claim_request(&format!("pod{pod}"), "pool0", "");
                spec.lifecycle.grace_seconds = Some(u32::from(pod % 3));
                spec.node_block = Some(Box::new(ipam_types::command::NodeBlock {
                    node: name(&format!("host{}", pod % 2)),
                    prefix_length: 31,
                    blocks_max: 2,
                    keep_empty_seconds: u32::from(pod % 2) * 3,
                }));
                Command::ClaimCreate(Box::new(spec))
            }
            RandomOp::PodDelete { pod } => {
                Command::ClaimRelease(release_request(&format!("pod{pod}"), None))
            }
            RandomOp::KeepEmpty { pool, seconds } => pool_edit_command(
                &format!("pool{pool}"),
                vec![PoolChange::KeepEmptySeconds(*seconds)],
            ),
        })
    }

    /// A generation of a claim: one in four is that of another allocation.
    fn pick_generation(&self, text: &str, given: Option<u8>) -> Option<u64> {
        let known = self.generations.get(text).copied().unwrap_or(0);
        given.map(|number| {
            if number % 4 == 0 {
                u64::from(number)
            } else {
                known
            }
        })
    }

    fn operation(&self, op: &RandomOp) -> Option<Operation> {
        Some(match op {
            RandomOp::Claim { name, pool, length } => {
                let bits = if pool % 2 == 0 { 26 } else { 122 };
                let wanted = length.map_or_else(String::new, |length| (bits + length).to_string());
                claim_operation(&format!("claim{name}"), &format!("pool{pool}"), &wanted)
            }
            RandomOp::Exact {
                name,
                pool,
                length,
                bits,
            } => {
                let (base, least) = if pool % 2 == 0 {
                    ("10.0.0.0", 26)
                } else {
                    ("2001:db8::ffc0", 122)
                };
                let base: Address = base.parse().unwrap();
                let number = address_number(base) + u128::from(bits % 64);
                let address = address_of_number(Family::of(base), number).unwrap();
                let cidr = Prefix::around(address, least + length).unwrap();
                claim_operation(
                    &format!("claim{name}"),
                    &format!("pool{pool}"),
                    &cidr.to_string(),
                )
            }
            RandomOp::Within {
                name,
                pool,
                length,
                bounds,
            } => {
                let (base, bits) = if pool % 2 == 0 {
                    ("10.0.0.0", 26)
                } else {
                    ("2001:db8::ffc0", 122)
                };
                let base: Address = base.parse().unwrap();
                let end = |bits: u8| {
                    let number = address_number(base) + u128::from(bits % 64);
                    address_of_number(Family::of(base), number).unwrap()
                };
                let wanted = length.map_or_else(String::new, |length| (bits + length).to_string());
                let mut spec =
                    claim_request(&format!("claim{name}"), &format!("pool{pool}"), &wanted);
                spec.within = vec![Range {
                    first: end(bounds[0]).min(end(bounds[1])),
                    last: end(bounds[0]).max(end(bounds[1])),
                }];
                Operation::CreateClaim(Box::new(spec))
            }
            RandomOp::Release { name, generation } => {
                let text = format!("claim{name}");
                release_operation(&text, self.pick_generation(&text, *generation))
            }
            RandomOp::Batch { .. }
            | RandomOp::Carve { .. }
            | RandomOp::Exclude { .. }
            | RandomOp::Drain { .. }
            | RandomOp::SetMtu { .. }
            | RandomOp::Resize { .. }
            | RandomOp::SetMinLength { .. }
            | RandomOp::PoolDelete { .. }
            | RandomOp::Cascade { .. }
            | RandomOp::Owned { .. }
            | RandomOp::Leased { .. }
            | RandomOp::Confirm { .. }
            | RandomOp::Renew { .. }
            | RandomOp::Reclaim { .. }
            | RandomOp::OwnerRelease { .. }
            | RandomOp::Expire { .. }
            | RandomOp::AdvanceTime { .. }
            | RandomOp::PodAdd { .. }
            | RandomOp::PodDelete { .. }
            | RandomOp::KeepEmpty { .. }
            | RandomOp::Invalid { .. } => return None,
        })
    }
}

/// The holder of a claim: a node, a part of one, or one whose name begins like another's.
fn pick_node_owner(number: Option<u8>) -> Option<Owner> {
    number.map(|number| match number {
        4 => parse_owner("node-1/eth0"),
        5 => parse_owner("node-10"),
        number => parse_owner(&format!("node-{number}")),
    })
}

/// Commands that are refused whatever the state is.
fn always_rejected_command(which: u8) -> Command {
    match which {
        0 => Command::TenantDelete {
            tenant: name(TENANT),
        },
        1 => Command::PoolCreate(Box::new(root_pool_spec("other", "10.0.0.0/8"))),
        2 => Command::ClaimCreate(Box::new(claim_request("claim99", "pool0", "99"))),
        3 => Command::ActivateVersion { version: u32::MAX },
        4 => Command::PoolCreate(Box::new(with_exclusions(
            root_pool_spec("other", "10.1.0.0/24"),
            &[("10.2.0.0", "")],
        ))),
        _ => Command::ClaimCreate(Box::new(claim_request("claim99", "nothing", ""))),
    }
}
