//! In random histories, every view of the past equals what a client read at that time. The environment variables of `commands`
//! apply here too.

mod archive;
mod histories;

use allocator::State;
use anyhow::{Context, Result, bail, ensure};
use api::views::ObjectChange;
use cluster_tests::quick_or_full;
use ipam_types::answer::Outcome;
use ipam_types::command::{ClaimFrom, Command};
use ipam_types::history::{HistoryFilter, HoldingView, Moment, PastError};
use ipam_types::view::{ClaimView, EventKind, LookupView, Purpose};
use ipam_types::watch::WatchedObject;
use serde_json::json;

use crate::commands::seed_range;
use histories::{History, Read, envelope, restore};

/// Runs a check on each history, and returns the sum of its counts.
fn check_histories(check: impl Fn(&mut History) -> Result<usize>) -> usize {
    let (mut count, mut failed) = (0, Vec::new());
    for seed in seed_range(quick_or_full(5, 20)) {
        match check(&mut History::random(seed)) {
            Ok(checked) => count += checked,
            Err(error) => failed.push(format!("IPAM_SEED={seed}: {error:#}")),
        }
    }
    assert!(
        failed.is_empty(),
        "{} failed:\n{}",
        failed.len(),
        failed[..failed.len().min(10)].join("\n")
    );
    count
}

/// The lines in which two lookups begin to differ.
fn difference(read: &LookupView, past: &LookupView) -> String {
    let [read, past] = [read, past].map(|it| format!("{it:#?}"));
    let same = read
        .lines()
        .zip(past.lines())
        .take_while(|(one, other)| one == other)
        .count();
    let [read, past] = [read, past].map(|it| {
        it.lines()
            .skip(same.saturating_sub(2))
            .take(12)
            .map(str::trim)
            .collect::<String>()
    });
    format!("was {read}, not {past}")
}

#[test]
fn past_lookups_equal_the_reads_live_after_a_restart_and_from_a_backup() {
    let checked = check_histories(|history| {
        let count = check_lookups(history, &history.state).context("live")?;
        let mut copy = State::from_pages(history.state.snapshot().pages())?;
        check_lookups(history, &copy).context("after a restart")?;
        restore(&mut copy);
        copy.verify()?;
        check_lookups(history, &copy).context("from a backup")?;
        Ok(count)
    });
    assert!(checked > 0);
}

fn check_lookups(history: &History, state: &State) -> Result<usize> {
    let mut count = 0;
    for read in history
        .reads
        .iter()
        .filter(|it| state.tenant_is_known(&it.tenant))
    {
        let past = match state.lookup_at(
            &read.tenant,
            &read.space,
            read.view.query,
            Moment::Revision(read.revision),
        ) {
            Err(PastError::Compacted(_)) if history.is_dropped(read) => continue,
            Err(error) => bail!("{read}: {error:?}"),
            Ok(past) => past,
        };
        count += 1;
        let is_unknown = past.values_unknown_before_ms.is_some();
        if read.version < 6 {
            let [then, shown] = [&read.view, &past.lookup].map(|it| {
                it.claim
                    .as_ref()
                    .map(|it| (it.generation, &it.spec.labels, &it.spec.description))
            });
            ensure!(
                is_unknown
                    || then
                        .zip(shown)
                        .is_none_or(|(then, shown)| then.0 != shown.0 || then == shown),
                "{read}: other values, and no warning"
            );
            continue;
        }
        ensure!(!is_unknown, "{read}: a needless warning");
        let expected = without_unrecorded_fields(history, read, &past.lookup);
        ensure!(
            expected == past.lookup,
            "{read}: {}",
            difference(&expected, &past.lookup)
        );
    }
    Ok(count)
}

/// A read, with the past lookup's values in the fields that the manual exempts.
fn without_unrecorded_fields(history: &History, read: &Read, past: &LookupView) -> LookupView {
    let mut view = read.view.clone();
    let Some((then, shown)) = view.allocation.as_mut().zip(past.allocation.as_ref()) else {
        return view;
    };
    let is_renewed = history.renewed.contains(&then.generation);
    let is_start_dropped = history.state.history_reach().dropped.is_some();
    // A closed pool postpones deadlines.
    let was_closed = history.had_closed_pool;
    if is_renewed || was_closed || shown.expires_at_ms.is_none() {
        then.expires_at_ms = shown.expires_at_ms;
    }
    if was_closed {
        then.reclaim_at_ms = shown.reclaim_at_ms;
    }
    if is_renewed || is_start_dropped {
        then.revision = shown.revision;
    }
    view.by.take_if(|_| is_start_dropped && past.by.is_none());
    if let Some((claim, shown)) = view.claim.as_mut().zip(past.claim.as_ref()) {
        (claim.revision, claim.expires_at_ms) = (then.revision, then.expires_at_ms);
        if is_renewed || was_closed {
            claim.expiring_since_ms = shown.expiring_since_ms;
        }
        claim.taken_in.take_if(|_| shown.taken_in.is_none());
    }
    view
}

fn all_holdings(state: &State, filter: &HistoryFilter) -> Vec<HoldingView> {
    let mut page = state.lists().history(filter, None, 100);
    let mut all = std::mem::take(&mut page.items);
    while let Some(after) = page.next {
        page = state.lists().history(filter, Some(&after), 100);
        all.append(&mut page.items);
    }
    all
}

#[test]
fn history_and_change_logs_have_the_values_that_were_read() {
    let checked = check_histories(|history| {
        let (state, mut count) = (&history.state, 0);
        let reads = history
            .reads
            .iter()
            .filter(|it| it.version >= 6 && !history.is_dropped(it));
        for (read, claim) in reads
            .filter_map(|it| Some((it, it.view.claim.as_ref()?)))
            .step_by(5)
        {
            let (spec, since) = (&claim.spec, Some(Moment::Revision(read.revision + 1)));
            let filter = HistoryFilter {
                claim: Some(spec.name.clone()),
                since,
                ..HistoryFilter::default()
            };
            let rows = all_holdings(state, &filter);
            let row = rows
                .iter()
                .find(|it| it.generation == claim.generation)
                .with_context(|| format!("{read}: no row"))?;
            let shown = row
                .earlier
                .first()
                .map_or((&row.labels, &row.description), |it| {
                    (&it.labels, &it.description)
                });
            ensure!(
                shown == (&spec.labels, &spec.description),
                "{read}: {row:?}"
            );
            count += 1;
        }
        for claim in history.claims() {
            check_claim_log(history, &claim).with_context(|| claim.spec.name.to_string())?;
        }
        for pool in history.pools() {
            let log = state
                .pool_changes(&pool.spec.tenant, &pool.spec.name, None, 1_000)
                .expect("it exists");
            let mut spec = &pool.spec;
            for change in log.items.iter().take_while(|it| !it.values_unknown) {
                ensure!(
                    matches!(&change.after, WatchedObject::Pool(it) if it.spec == *spec),
                    "{:?} does not lead to {spec:?}",
                    ObjectChange::from(change)
                );
                let WatchedObject::Pool(before) = &change.before else {
                    break;
                };
                spec = &before.spec;
            }
        }
        Ok(count)
    });
    assert!(checked > 0);
}

/// Each change of a claim starts from the result of the one before, back to its creation, whatever the size of a page.
fn check_claim_log(history: &History, claim: &ClaimView) -> Result<()> {
    let page = |after: Option<&_>, limit| {
        history
            .state
            .claim_changes(&claim.spec.tenant, &claim.spec.name, after, limit)
            .expect("it exists")
    };
    let pages = std::iter::successors(Some(page(None, 1)), |last| {
        Some(page(Some(last.next.as_ref()?), 1))
    });
    let log: Vec<_> = pages.flat_map(|it| it.items).collect();
    ensure!(log.starts_with(&page(None, 1_000).items), "pages differ");
    let values = |it: &ClaimView| {
        json!([
            it.block.to_string(),
            it.spec.name,
            it.pool,
            it.spec.owner,
            it.spec.labels,
            it.spec.description,
            it.spec.lifecycle
        ])
    };
    let mut later = claim;
    for change in log
        .iter()
        .take_while(|it| it.change.id.revision > history.upgraded_at)
    {
        if change.change.generation != Some(later.generation) {
            continue;
        }
        let shown = ObjectChange::from(change);
        ensure!(
            matches!(&change.after, WatchedObject::Claim(it) if values(it) == values(later)),
            "{shown:?} does not lead to {later:?}"
        );
        match (&change.before, change.change.kind) {
            (WatchedObject::Claim(before), _) => later = before,
            (_, EventKind::Allocated | EventKind::Returned) if change.change.part_of.is_none() => {
                return Ok(());
            }
            _ => {}
        }
    }
    ensure!(
        history.upgraded_at > 0 || history.state.history_reach().dropped.is_some(),
        "the log lacks the creation"
    );
    Ok(())
}

#[test]
fn a_restore_gives_a_claim_its_own_block_and_values_or_nothing() {
    let restored = check_histories(|history| {
        let (state, mut count) = (&mut history.state, 0);
        let rows = all_holdings(state, &HistoryFilter::default());
        for row in rows.iter().filter(|it| it.purpose != Purpose::Child) {
            let Ok(request) =
                state.claim_to_restore((&row.holder.0, &row.holder.1), Some(row.generation), false)
            else {
                continue;
            };
            ensure!(
                row.end.as_ref().is_some_and(|it| !it.moved),
                "{row:?} was not released"
            );
            ensure!(!matches!(request.spec.from, ClaimFrom::Selector(_)));
            let command = envelope(state, Command::ClaimCreate(Box::new(request.spec)));
            let Ok(Outcome::ClaimCreated(claim)) = state.dry_run(&command).result else {
                continue;
            };
            let spec = &claim.spec;
            ensure!(
                (claim.block, &spec.owner, &spec.labels, &spec.description)
                    == (row.cidr, &row.owner, &row.labels, &row.description),
                "{row:?} became {claim:?}"
            );
            let is_own_block = |it: &HoldingView| {
                (it.cidr, &it.holder) == (row.cidr, &row.holder)
                    && it
                        .end
                        .as_ref()
                        .is_some_and(|end| end.gone_revision.is_none())
            };
            ensure!(
                !claim.returned || rows.iter().any(is_own_block),
                "{row:?} took another claim's block"
            );
            count += 1;
        }
        Ok(count)
    });
    assert!(restored > 0);
}

#[test]
fn lookups_in_an_archive_that_was_written_afterwards_equal_the_reads() {
    let checked = check_histories(|history| {
        let rows = all_holdings(&history.state, &HistoryFilter::default());
        archive::check_lookups(history, &rows)
    });
    assert!(checked > 0);
}
