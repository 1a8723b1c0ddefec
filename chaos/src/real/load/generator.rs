//! Randomly generates a fault test client's next operation: a claim, release, renewal, batch or read.

use rand::RngExt;
use rand::rngs::StdRng;

use super::known::KnownGenerations;
use super::names::{self, ClaimNameGroup, ClaimTemplate};
use crate::history::{ClientOp, Consistency};

/// Maximum number of private claims per client.
const UNSHARED_CLAIMS_MAX: usize = 20;

/// One client's generator state.
#[derive(Debug)]
pub(super) struct OperationGenerator {
    client: u64,
    random: StdRng,
    /// The client's private names that it has not tried to release, oldest first.
    private_claims: Vec<ClaimTemplate>,
    next_private_number: u64,
}

impl OperationGenerator {
    pub(super) fn new(client: u64, random: StdRng) -> Self {
        Self {
            client,
            random,
            private_claims: Vec::new(),
            next_private_number: 0,
        }
    }

    /// The next operation of a client that has seen a revision.
    pub(super) fn next(&mut self, known: &KnownGenerations, seen: u64) -> ClientOp {
        match self.random.random_range(0..100) {
            0..20 => self.random_op_in_group(ClaimNameGroup::Hot, [45, 20, 0, 25], known, seen),
            20..38 => self.random_op_in_group(ClaimNameGroup::Exact, [45, 25, 0, 15], known, seen),
            38..52 => {
                self.random_op_in_group(ClaimNameGroup::Contended, [60, 12, 0, 14], known, seen)
            }
            52..62 => {
                self.random_op_in_group(ClaimNameGroup::GracePeriod, [45, 25, 0, 15], known, seen)
            }
            62..76 => self.random_op_in_group(ClaimNameGroup::Lease, [35, 5, 40, 20], known, seen),
            76..90 => self.random_unshared_claim_op(known, seen),
            _ => self.random_batch(known),
        }
    }

    /// A random number below `bound`.
    pub(super) fn random_below(&mut self, bound: u64) -> u64 {
        self.random.random_range(0..bound)
    }

    /// An operation on a name of a group. `shares` are the percentages of claims, releases, renewals and reads by name;
    /// the rest are lookups by block.
    fn random_op_in_group(
        &mut self,
        group: ClaimNameGroup,
        shares: [u64; 4],
        known: &KnownGenerations,
        seen: u64,
    ) -> ClientOp {
        let number = self.random_below(group.len());
        let subject = group.nth_claim(number);
        let drawn = self.random_below(100);
        let [claims, releases, renewals, gets] = shares;
        let (to_release, to_renew) = (claims + releases, claims + releases + renewals);
        if drawn < claims {
            return subject.to_claim_op();
        }
        if drawn < to_release {
            return self.release_or_claim_op(&subject, known);
        }
        if drawn < to_renew {
            return renew_or_claim_op(&subject, number, known);
        }
        let block = self.random_below(u64::MAX);
        match subject.possible_block_for_lookup(block) {
            Some(block) if drawn >= to_renew + gets => ClientOp::Lookup {
                block,
                consistency: self.random_consistency(seen),
            },
            _ => self.random_get_op(subject.name, seen),
        }
    }

    fn random_unshared_claim_op(&mut self, known: &KnownGenerations, seen: u64) -> ClientOp {
        let drawn = self.random_below(100);
        if self.private_claims.is_empty()
            || (drawn < 50 && self.private_claims.len() < UNSHARED_CLAIMS_MAX)
        {
            return self.new_unshared_claim().to_claim_op();
        }
        let number = self.random_below(self.private_claims.len() as u64);
        let index = usize::try_from(number).unwrap_or(0);
        match drawn {
            0..20 => self.private_claims[index].to_claim_op(),
            20..60 => self.random_get_op(self.private_claims[index].name.clone(), seen),
            _ => {
                let subject = self.private_claims.remove(index);
                self.release_or_claim_op(&subject, known)
            }
        }
    }

    fn new_unshared_claim(&mut self) -> ClaimTemplate {
        let subject = names::unshared_claim_template(self.client, self.next_private_number);
        self.next_private_number += 1;
        self.private_claims.push(subject.clone());
        subject
    }

    /// Two operations or three; no name twice.
    fn random_batch(&mut self, known: &KnownGenerations) -> ClientOp {
        let (hot, exact) = (
            self.random_claim_in_group(ClaimNameGroup::Hot),
            self.random_claim_in_group(ClaimNameGroup::Exact),
        );
        let operations = match self.random_below(4) {
            0 => vec![
                self.new_unshared_claim().to_claim_op(),
                self.new_unshared_claim().to_claim_op(),
            ],
            1 if !self.private_claims.is_empty() => {
                let left = self.private_claims.remove(0);
                let release = self.release_or_claim_op(&left, known);
                vec![release, self.new_unshared_claim().to_claim_op()]
            }
            2 => vec![hot.to_claim_op(), exact.to_claim_op()],
            _ => {
                let contended = self.random_claim_in_group(ClaimNameGroup::Contended);
                let release = self.release_or_claim_op(&hot, known);
                vec![
                    release,
                    contended.to_claim_op(),
                    self.new_unshared_claim().to_claim_op(),
                ]
            }
        };
        ClientOp::Batch { operations }
    }

    fn random_claim_in_group(&mut self, group: ClaimNameGroup) -> ClaimTemplate {
        let number = self.random_below(group.len());
        group.nth_claim(number)
    }

    /// A release of the latest known allocation, or occasionally an older one. A claim if none is known.
    fn release_or_claim_op(
        &mut self,
        subject: &ClaimTemplate,
        known: &KnownGenerations,
    ) -> ClientOp {
        let generation = if self.random_below(10) == 0 {
            known.oldest(&subject.name)
        } else {
            known.latest(&subject.name)
        };
        match generation {
            Some(generation) => ClientOp::Release {
                name: subject.name.clone(),
                generation,
            },
            None => subject.to_claim_op(),
        }
    }

    fn random_get_op(&mut self, name: String, seen: u64) -> ClientOp {
        ClientOp::Get {
            name,
            consistency: self.random_consistency(seen),
        }
    }

    fn random_consistency(&mut self, seen: u64) -> Consistency {
        match self.random_below(4) {
            0..2 => Consistency::Linearizable,
            2 => Consistency::Local { min_revision: seen },
            _ => Consistency::Local { min_revision: 0 },
        }
    }
}

/// A renewal, for a lease that gets renewed. A claim if no allocation is known.
fn renew_or_claim_op(subject: &ClaimTemplate, number: u64, known: &KnownGenerations) -> ClientOp {
    match (known.latest(&subject.name), subject.ttl_ms) {
        (Some(generation), Some(ttl_ms)) if names::should_renew_lease(number) => ClientOp::Renew {
            name: subject.name.clone(),
            generation,
            ttl_ms,
        },
        _ => subject.to_claim_op(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use rand::SeedableRng;

    use super::*;
    use crate::history::Reply;

    const GENERATED_OP_COUNT: usize = 20_000;

    /// The operations that a client generates if all its claims succeed.
    fn generate_ops() -> Vec<ClientOp> {
        let known = KnownGenerations::default();
        let mut draw = OperationGenerator::new(1, StdRng::seed_from_u64(1));
        (0..GENERATED_OP_COUNT)
            .map(|number| {
                let op = draw.next(&known, 77);
                let generation = number as u64 + 1;
                let held = Reply::Found {
                    block: String::new(),
                    generation,
                    revision: 1,
                };
                known.record_reply(&op, &held);
                op
            })
            .collect()
    }

    fn flatten_batch(op: &ClientOp) -> Vec<&ClientOp> {
        match op {
            ClientOp::Batch { operations } => operations.iter().collect(),
            one => vec![one],
        }
    }

    #[test]
    fn at_least_a_third_of_operations_is_contended() {
        let contended = generate_ops()
            .iter()
            .filter(|op| names::targets_contended_name_or_block(op))
            .count();
        assert!(
            contended * 100 / GENERATED_OP_COUNT > 33,
            "{contended} of {GENERATED_OP_COUNT}"
        );
    }

    #[test]
    fn generator_produces_every_kind_of_operation() {
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        for op in &generate_ops() {
            let word = match op {
                ClientOp::Claim { cidr: Some(_), .. } => "exact claim",
                ClientOp::Claim {
                    ttl_ms: Some(_), ..
                } => "leased claim",
                ClientOp::Claim { .. } => "claim",
                ClientOp::Release { .. } => "release",
                ClientOp::Renew { .. } => "renew",
                ClientOp::Batch { .. } => "batch",
                ClientOp::Get { consistency, .. } | ClientOp::Lookup { consistency, .. } => {
                    match consistency {
                        Consistency::Linearizable => "linearizable read",
                        Consistency::Local { min_revision: 0 } => "local read",
                        Consistency::Local { .. } => "local read of a revision",
                    }
                }
            };
            *seen.entry(word).or_default() += 1;
        }
        assert_eq!(seen.len(), 9, "{seen:?}");
        assert!(
            seen.values().all(|count| *count > GENERATED_OP_COUNT / 100),
            "{seen:?}"
        );
    }

    #[test]
    fn claims_of_one_name_are_identical_and_batch_names_unique() {
        let mut asked: BTreeMap<String, ClientOp> = BTreeMap::new();
        for op in &generate_ops() {
            let mut names = BTreeSet::new();
            for one in flatten_batch(op) {
                let (ClientOp::Claim { name, .. } | ClientOp::Release { name, .. }) = one else {
                    continue;
                };
                assert!(names.insert(name.clone()), "{op:?}");
                if matches!(one, ClientOp::Claim { .. }) {
                    let before = asked.insert(name.clone(), one.clone());
                    assert!(before.is_none_or(|before| before == *one), "{one:?}");
                }
            }
        }
    }
}
