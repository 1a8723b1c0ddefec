//! Checks that users' annotations and reasons decide nothing.
//!
//! Before each command of a history the state is copied. One copy gets harmless text, and the other text that looks like ipamd's
//! own marks. The edits must change nothing else, and the command must then do the same in both. The history goes on with either.

use allocator::State;
use allocator::rules;
use ipam_types::answer::Rejection;
use ipam_types::command::{Command, Envelope, Exclusion, ExclusionKind, FormerUse};
use ipam_types::edit::{ClaimChange, ClaimEdit, LabelsChange, PoolChange, PoolEdit};
use ipam_types::filter::AllocationFilter;
use ipam_types::manager_keys;
use ipam_types::prefix::Family;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::network_checker::Listing;
use super::requests::{GUEST_TENANT, OWNER_TENANT, parse_name};
use super::single::{COMMANDS_PER_HISTORY, is_known_to, random_command, setup_commands};

/// Runs the history of a seed, and returns the first difference that the text has made.
pub fn check_user_text_decides_nothing(seed: u64, version: u32) -> Result<(), String> {
    let random = &mut StdRng::seed_from_u64(seed);
    let family = if random.random_ratio(1, 5) {
        Family::IPv6
    } else {
        Family::IPv4
    };
    let mut state = State::new();
    let activations =
        (rules::FIRST + 1..=version).map(|version| Command::ActivateVersion { version });
    for command in activations.chain(setup_commands(family)) {
        apply(&mut state, command).map_err(|it| format!("{it:?}"))?;
    }
    for _ in 0..COMMANDS_PER_HISTORY {
        let before = describe(&state);
        // Every text then changes again in both copies, so their revisions and generations stay equal.
        replace_text(&mut state, &mut || ("blank", "blank", "blank"));
        let mut other = State::from_pages(state.snapshot().pages()).expect("a snapshot loads");
        replace_text(&mut state, &mut || ("note", "harmless", "harmless"));
        replace_text(&mut other, &mut || misleading_text(random));
        compare(&before, &describe(&other), "an edit of text")?;
        let Some(command) =
            random_command(random, family, &state).filter(|it| is_comparable(it, &state))
        else {
            continue;
        };
        let [one, two] = [&mut state, &mut other].map(|state| {
            let refusal = apply(state, command.clone())
                .err()
                .map(|it| std::mem::discriminant(&it));
            [vec![format!("{refusal:?}")], describe(state)].concat()
        });
        compare(&one, &two, &format!("{command:?}"))?;
        if random.random() {
            state = other;
        }
    }
    Ok(())
}

/// Text takes memory, and the edits here have no credential.
fn is_comparable(command: &Command, state: &State) -> bool {
    is_known_to(command, state)
        && !matches!(
            command,
            Command::MemoryBudget { .. }
                | Command::AccessBegin { .. }
                | Command::AccessRecover { .. }
                | Command::ActivateVersion { .. }
        )
}

/// An annotation's key and value, and a reason.
type Text = (&'static str, &'static str, &'static str);

fn misleading_text(random: &mut StdRng) -> Text {
    let reasons = [
        &FormerUse::ALL.map(FormerUse::reason)[..],
        &["", "gateway", "network address", "leading reservation"],
    ]
    .concat();
    let keys = [
        manager_keys::MOVED_ANNOTATION.0,
        manager_keys::TAKEN_FROM_ANNOTATION,
        "ipamd/other-tenant",
        "dhcp-range",
    ];
    let mut pick = |texts: &[&'static str]| *texts.choose(random).expect("there are some");
    (
        pick(&keys),
        pick(&["true", "false", "p0", "p1"]),
        pick(&reasons),
    )
}

fn replace_text(state: &mut State, text: &mut impl FnMut() -> Text) {
    let Listing { pools, claims } = Listing::of(state);
    let annotations = |(key, value, _): Text| LabelsChange {
        clear: true,
        entries: vec![(key.into(), Some(value.into()))],
    };
    let mut edits = Vec::new();
    for pool in pools {
        let exclude = pool.spec.exclude.into_iter().map(|it| Exclusion {
            reason: text().2.into(),
            kind: ExclusionKind::Untyped,
            ..it
        });
        let changes = vec![
            PoolChange::Exclude(exclude.collect()),
            PoolChange::Annotations(annotations(text())),
        ];
        edits.push(Command::PoolEdit(Box::new(PoolEdit {
            tenant: pool.spec.tenant,
            pool: pool.spec.name,
            if_revision: None,
            changes,
        })));
    }
    for claim in claims {
        let changes = vec![ClaimChange::Annotations(annotations(text()))];
        edits.push(Command::ClaimEdit(Box::new(ClaimEdit {
            tenant: claim.spec.tenant,
            name: claim.spec.name,
            changes,
        })));
    }
    for edit in edits {
        // A closed pool refuses edits of its claims, in both copies.
        let _result = apply(state, edit);
    }
}

fn apply(state: &mut State, command: Command) -> Result<(), Rejection> {
    state
        .command_apply(&Envelope::of_node(command))
        .result
        .map(drop)
}

/// Who holds which block, and all typed facts, without text, revisions and generations.
fn describe(state: &State) -> Vec<String> {
    let Listing { pools, claims } = Listing::of(state);
    let pools = pools.iter().map(|it| {
        let networks: Vec<_> = it
            .cidrs
            .iter()
            .map(|it| (it.cidr, it.subnet, it.gateway))
            .collect();
        format!(
            "{:?}",
            (
                &it.spec.name,
                networks,
                it.capacity,
                it.out_of_policy,
                it.spec.manager,
                &it.spec.taken_from,
                &it.former_addresses,
                &it.leasable_ranges
            )
        )
    });
    let claims = claims.iter().map(|it| {
        format!(
            "{:?}",
            (
                &it.spec.name,
                it.block,
                it.returned,
                it.spec.manager,
                it.spec.placement,
                it.taken_in
            )
        )
    });
    let pages = [OWNER_TENANT, GUEST_TENANT].map(|it| {
        state
            .lists()
            .allocations(&parse_name(it), &AllocationFilter::default(), None, 1_000)
    });
    // An edit joins the pieces of a reservation. The capacities count them.
    let held = pages
        .into_iter()
        .flatten()
        .flat_map(|page| page.items)
        .filter(|it| it.reserved_as.is_none());
    pools
        .chain(claims)
        .chain(held.map(|it| format!("{:?}", (it.pool, it.cidr, it.phase, it.claim))))
        .collect()
}

fn compare(one: &[String], other: &[String], cause: &str) -> Result<(), String> {
    if one == other {
        return Ok(());
    }
    let first = one.iter().zip(other).find(|(one, other)| one != other);
    Err(format!("{first:#?} after {cause}"))
}
