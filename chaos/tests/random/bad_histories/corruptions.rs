//! Mutations that make a correct history invalid, each paired with the checker that must detect it.
//!
//! A mutation is skipped if the history has nothing that it applies to.

use chaos::history::{ClientOp, Consistency, HistoryEvent, HistoryLine, Reply};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::index::{GrantedClaim, ValidHistoryIndex, flatten_batch};

/// A corruption: its name, the checker that must detect it, and the mutation.
pub(crate) type HistoryCorruption = (
    &'static str,
    &'static str,
    fn(&ValidHistoryIndex<'_>, &mut StdRng) -> Option<Vec<HistoryLine>>,
);

pub(crate) const HISTORY_CORRUPTIONS: &[HistoryCorruption] = &[
    ("a lost claim", "final_lists", inject_lost_claim),
    (
        "a claim lost to a read",
        "linearizable_names",
        inject_read_missing_claim,
    ),
    (
        "a double allocation",
        "no_double_hold",
        inject_double_allocation,
    ),
    (
        "an overlapping allocation",
        "linearizable_blocks",
        inject_overlapping_allocation,
    ),
    ("a stale read", "linearizable_names", inject_stale_read),
    ("an early reuse", "no_early_reuse", inject_early_reuse),
    (
        "an early end of a lease",
        "acknowledged_stays",
        inject_early_lease_expiry,
    ),
    ("a gap in a watch", "watches", inject_watch_gap),
    (
        "a repeat in a watch",
        "watches",
        inject_duplicate_watch_event,
    ),
    (
        "a reused generation",
        "generations",
        inject_reused_generation,
    ),
    (
        "a revision that goes back",
        "revisions",
        inject_revision_regression,
    ),
    (
        "two changes of one revision",
        "revisions",
        inject_duplicate_revision,
    ),
    (
        "a local read behind",
        "local_reads",
        inject_read_below_min_revision,
    ),
    (
        "a local read of another state",
        "agreement",
        inject_wrong_local_read,
    ),
    ("different digests", "digests", inject_digest_mismatch),
    ("a release undone", "final_lists", inject_undone_release),
    ("half a batch", "whole_batches", inject_partial_batch),
    (
        "a failed claim that allocates",
        "nothing_unasked",
        inject_grant_reported_as_failed,
    ),
];

fn get_op(name: &str) -> ClientOp {
    ClientOp::Get {
        name: name.to_owned(),
        consistency: Consistency::Linearizable,
    }
}

/// A claim of `block` under a name that the history does not use.
fn conflicting_claim_op(block: &str) -> ClientOp {
    ClientOp::Claim {
        name: "thief".to_owned(),
        pool: "wide".to_owned(),
        cidr: Some(block.to_owned()),
        ttl_ms: None,
    }
}

fn inject_lost_claim(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let lost = (*history.permanent_allocations().choose(random)?).clone();
    Some(history.with_changed_claim_lists(|claims| claims.retain(|held| held.name != lost.name)))
}

fn inject_read_missing_claim(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let lost = (*history.permanent_allocations().choose(random)?).clone();
    let after = random.random_range(lost.index..=history.last_response_index());
    let revision = history.highest_revision_up_to_line(after);
    Some(history.with_inserted_request(after, get_op(&lost.name), Reply::Nothing { revision }))
}

fn history_with_conflicting_claim(
    history: &ValidHistoryIndex<'_>,
    after: usize,
    block: &str,
) -> Vec<HistoryLine> {
    let reply = Reply::Holds {
        block: block.to_owned(),
        generation: history.generation + 1,
        new: true,
        revision: history.revision + 1,
    };
    history.with_inserted_request(after, conflicting_claim_op(block), reply)
}

fn inject_double_allocation(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let permanent = history.permanent_allocations();
    Some(history_with_conflicting_claim(
        history,
        history.last_response_index(),
        &permanent.choose(random)?.block,
    ))
}

fn inject_overlapping_allocation(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let permanent = history.permanent_allocations();
    let block = &permanent.choose(random)?.block;
    let (network, _) = block.rsplit_once('.')?;
    Some(history_with_conflicting_claim(
        history,
        history.last_response_index(),
        &format!("{network}.0/24"),
    ))
}

fn inject_stale_read(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let (name, generation, index) = *history.acknowledged_releases().choose(random)?;
    let known = history
        .granted
        .iter()
        .find(|one| one.generation == generation)?;
    let after = random.random_range(index..=history.last_response_index());
    let reply = Reply::Found {
        block: known.block.clone(),
        generation,
        revision: history.highest_revision_up_to_line(after),
    };
    Some(history.with_inserted_request(after, get_op(name), reply))
}

fn inject_early_reuse(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let released = history.acknowledged_releases();
    let in_grace: Vec<(&GrantedClaim, usize)> = released
        .iter()
        .filter_map(|(_, generation, index)| {
            let granted = history
                .granted
                .iter()
                .find(|one| one.generation == *generation)?;
            // The first release or renewal of it must be recent.
            let first = history.matching_line_indexes(|what| match what {
                HistoryEvent::Invoke { op, .. } => flatten_batch(op).iter().any(|op| match op {
                    ClientOp::Release {
                        generation: one, ..
                    }
                    | ClientOp::Renew {
                        generation: one, ..
                    } => one == generation,
                    _ => false,
                }),
                _ => false,
            });
            let is_first =
                history.lines[*index].at_us - history.lines[*first.first()?].at_us < 1_000_000;
            let has_grace = granted.block.starts_with("10.1.") && granted.ttl_ms.is_none();
            // The block must not be allocated again later.
            let is_last = history.lines.iter().all(|line| match &line.what {
                HistoryEvent::Watched {
                    change: Some(change),
                    ..
                } => change.block != granted.block || change.generation <= Some(*generation),
                _ => true,
            });
            (is_first && has_grace && is_last).then_some((granted, *index))
        })
        .collect();
    let (granted, index) = *in_grace.choose(random)?;
    Some(history_with_conflicting_claim(
        history,
        index,
        &granted.block,
    ))
}

fn inject_early_lease_expiry(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let leased: Vec<&GrantedClaim> = history
        .granted
        .iter()
        .filter(|one| {
            let invoked = history.matching_line_indexes(
                |what| matches!(what, HistoryEvent::Invoke { id, .. } if *id == one.id),
            );
            let asked_us = history.lines[invoked[0]].at_us;
            let ends_us = one.ttl_ms.map(|ttl| asked_us + ttl * 1_000);
            let is_untouched = !history.released_or_renewed.contains(&one.generation);
            is_untouched && ends_us.is_some_and(|ends| history.lines[one.index].at_us < ends)
        })
        .collect();
    let granted = leased.choose(random)?;
    let revision = history.highest_revision_up_to_line(granted.index);
    Some(history.with_inserted_request(
        granted.index,
        get_op(&granted.name),
        Reply::Nothing { revision },
    ))
}

fn inject_watch_gap(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    // Drop an event after which the watch continues. The other watch still reports it.
    let events = history.matching_line_indexes(|what| {
        matches!(
            what,
            HistoryEvent::Watched {
                change: Some(_),
                ..
            }
        )
    });
    let index = *events.choose(random)?;
    let HistoryEvent::Watched {
        watch, revision, ..
    } = history.lines[index].what
    else {
        return None;
    };
    let continues = history.lines[index + 1..]
        .iter()
        .find_map(|line| match &line.what {
            HistoryEvent::Watching { watch: other, .. } if *other == watch => Some(false),
            HistoryEvent::Watched {
                watch: other,
                revision: next,
                change,
                ..
            } if *other == watch && (*next > revision || change.is_none()) => Some(true),
            _ => None,
        })?;
    let mut lines = history.lines.to_vec();
    lines.remove(index);
    continues.then_some(lines)
}

fn inject_duplicate_watch_event(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let events = history.matching_line_indexes(|what| {
        matches!(
            what,
            HistoryEvent::Watched {
                change: Some(_),
                ..
            }
        )
    });
    let index = *events.choose(random)?;
    let mut lines = history.lines.to_vec();
    lines.insert(index + 1, lines[index].clone());
    Some(lines)
}

fn inject_reused_generation(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let alone: Vec<&GrantedClaim> = history.granted.iter().filter(|one| !one.in_batch).collect();
    let (one, other) = (alone.choose(random)?, alone.choose(random)?);
    let is_other = one.name != other.name;
    is_other.then(|| {
        history.with_changed_line(one.index, |what| {
            if let HistoryEvent::Ok {
                reply: Reply::Holds { generation, .. },
                ..
            } = what
            {
                *generation = other.generation;
            }
        })
    })
}

fn inject_revision_regression(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let after = random.random_range(1..=history.last_response_index());
    let revision = history.highest_revision_up_to_line(after).checked_sub(1)?;
    let reply = Reply::Nothing { revision };
    Some(history.with_inserted_request(after, get_op("nobody"), reply))
}

fn inject_duplicate_revision(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let alone: Vec<&GrantedClaim> = history.granted.iter().filter(|one| !one.in_batch).collect();
    let (one, other) = (alone.choose(random)?, alone.choose(random)?);
    let HistoryEvent::Ok { reply, .. } = &history.lines[other.index].what else {
        return None;
    };
    let taken = reply.revision();
    (one.index != other.index).then(|| {
        history.with_changed_line(one.index, |what| {
            if let HistoryEvent::Ok {
                reply: Reply::Holds { revision, .. },
                ..
            } = what
            {
                *revision = taken;
            }
        })
    })
}

fn inject_read_below_min_revision(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let reads = history.matching_line_indexes(|what| match what {
        HistoryEvent::Ok { id, .. } => history
            .local_read_min_revision(*id)
            .is_some_and(|least| least > 0),
        _ => false,
    });
    let index = *reads.choose(random)?;
    Some(history.with_changed_line(index, |what| {
        if let HistoryEvent::Ok { id, reply } = what {
            let least = history.local_read_min_revision(*id).unwrap_or(1);
            *reply = super::world::with_revision(reply.clone(), least - 1);
        }
    }))
}

fn inject_wrong_local_read(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let permanent = history.permanent_allocations();
    let granted = *permanent.choose(random)?;
    let get = ClientOp::Get {
        name: granted.name.clone(),
        consistency: Consistency::Local { min_revision: 0 },
    };
    let reply = Reply::Nothing {
        revision: history.revision,
    };
    Some(history.with_inserted_request(history.last_response_index(), get, reply))
}

fn inject_digest_mismatch(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let digests = history.matching_line_indexes(|what| matches!(what, HistoryEvent::Digest { .. }));
    let index = *digests.choose(random)?;
    Some(history.with_changed_line(index, |what| {
        if let HistoryEvent::Digest { digest, .. } = what {
            "another".clone_into(digest);
        }
    }))
}

fn inject_undone_release(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let released = history.acknowledged_releases();
    let (name, generation, _) = *released.choose(random)?;
    let known = history
        .granted
        .iter()
        .find(|one| one.generation == generation)?;
    let held = chaos::history::ClaimedBlock {
        name: name.to_owned(),
        block: known.block.clone(),
        generation,
    };
    Some(history.with_changed_claim_lists(|claims| {
        claims.retain(|other| other.name != held.name);
        claims.push(held.clone());
    }))
}

fn inject_partial_batch(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let permanent = history.permanent_allocations();
    let batched: Vec<&&GrantedClaim> = permanent.iter().filter(|one| one.in_batch).collect();
    let lost = (**batched.choose(random)?).clone();
    Some(history.with_changed_claim_lists(|claims| claims.retain(|held| held.name != lost.name)))
}

fn inject_grant_reported_as_failed(
    history: &ValidHistoryIndex<'_>,
    random: &mut StdRng,
) -> Option<Vec<HistoryLine>> {
    let permanent = history.permanent_allocations();
    let granted = *permanent
        .iter()
        .filter(|one| !one.in_batch)
        .collect::<Vec<_>>()
        .choose(random)?;
    // No claim of that name with an unknown outcome may explain the allocation.
    let is_open = |id: u64| {
        !history.lines.iter().any(|line| {
            matches!(&line.what, HistoryEvent::Ok { id: one, .. } | HistoryEvent::Fail { id: one, .. } if *one == id)
        })
    };
    let may_be_another = history.ops.iter().any(|(id, op)| {
        let claims = flatten_batch(op).iter();
        let mut same =
            claims.filter(|op| matches!(op, ClientOp::Claim { name, .. } if *name == granted.name));
        same.next().is_some() && is_open(*id)
    });
    (!may_be_another).then(|| {
        history.with_changed_line(granted.index, |what| {
            *what = HistoryEvent::Fail {
                id: granted.id,
                code: "no_leader".to_owned(),
            };
        })
    })
}
