//! Chooses the source of a restore: the one whose last entry has the highest term, and then the highest index.
//!
//! This is Raft's rule for an election, so the chosen log has every committed entry of the others. A longer log with a lower term
//! belongs to a leader that was cut off, and its further entries were never acknowledged.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::plural::counted;
use api::scalar::Time;
use ipam_types::recovery::Completeness;
use raft_store::backup::Backup;
use raft_store::env::Env;
use raft_store::format_error_chain;
use raft_store::types::LogId;

use super::error::OfflineCommandError;
use super::report::complete_until;
use super::source::{Loaded, Source, SourceKind, Sources};

/// The state to restore.
pub(super) struct Chosen {
    pub(super) source: Source,
    pub(super) backup: Backup,
    /// Why other backup files in the directories cannot be read, as clauses.
    pub(super) damage: Vec<String>,
    /// The first lines of a report: how far each source reaches, and how the state was built.
    pub(super) report: String,
}

/// How recent the state of one restore source is. The source that reaches furthest is restored.
struct Reach {
    cluster_id: Option<u128>,
    last: Option<LogId>,
    /// The highest log index that the source shows the cluster to have committed. The source's state may lack that
    /// entry.
    committed_index: u64,
    /// The source has every write that was acknowledged before this time. `None` if the source proves no such time,
    /// which is always the case for a node's data directory.
    proven_until_ms: Option<u64>,
    is_damaged: bool,
    /// The source's line in the report, without its path.
    summary: String,
}

/// Loads the source with the most recent state.
///
/// With one path, any damage is an error, so that the operator decides what to do. With several paths, a damaged source
/// counts as far as it can be read.
pub(super) async fn choose_source(
    env: &Arc<dyn Env>,
    paths: &[PathBuf],
    until: Option<Time>,
) -> Result<Chosen, OfflineCommandError> {
    let mut sources = Sources::default();
    for path in paths {
        let first = sources.all.len();
        sources.add(env.as_ref(), path)?;
        if until.is_some() && !sources.all[first..].iter().any(is_continuous) {
            return Err(OfflineCommandError::NotContinuous(path.clone()));
        }
    }
    let (position, loaded, mut report) = match (paths, &sources.all[..]) {
        ([path], []) => return Err(OfflineCommandError::NoBackup(path.clone())),
        ([_], [source]) => {
            let mut loaded = source.load(env, until).await?;
            loaded.damage.take().map_or(Ok(()), Err)?;
            (0, loaded, String::new())
        }
        _ => compare_sources(env, &sources, paths, until).await?,
    };
    report.push_str(&loaded.report);
    let warnings = sources.damage.iter();
    let warnings = warnings.map(|clause| format!("Warning:   {clause}"));
    for line in sources.lines.into_iter().chain(warnings) {
        report.push_str(&(line + "\n"));
    }
    Ok(Chosen {
        source: sources.all.swap_remove(position),
        backup: loaded.backup,
        damage: sources.damage,
        report,
    })
}

/// Loads every source to find the most recent state. Returns that source's position in `sources.all`, its state, and
/// the report lines that list all sources.
async fn compare_sources(
    env: &Arc<dyn Env>,
    sources: &Sources,
    paths: &[PathBuf],
    until: Option<Time>,
) -> Result<(usize, Loaded, String), OfflineCommandError> {
    let (mut reaches, mut last_loaded) = (Vec::new(), None);
    for source in &sources.all {
        // Drop the previous state before loading the next, because each state can take most of the memory.
        drop(last_loaded.take());
        reaches.push(match source.load(env, until).await {
            Ok(loaded) => Ok(Reach::of(source, last_loaded.insert(loaded))),
            // Fail rather than skip a source that is only inaccessible, because it may have the most recent state.
            Err(error) if paths.len() > 1 && error.is_access_problem() => return Err(error),
            Err(error) => Err(format_error_chain(&error)),
        });
    }
    let usable = || reaches.iter().flatten();
    let list = |chosen| list_sources(sources, &reaches, chosen);
    if usable().any(|one| usable().any(|other| one.cluster_id != other.cluster_id)) {
        return Err(OfflineCommandError::SeveralClusters(list(None)));
    }
    let is_intact = |reach: &Result<Reach, _>| reach.as_ref().is_ok_and(|it| !it.is_damaged);
    if paths.len() == 1 && !reaches.iter().all(is_intact) {
        return Err(OfflineCommandError::OneUnusable(list(None)));
    }
    // With `until`, consider only continuous backups: a nightly backup in the same directory may be newer than `until`.
    let candidates = reaches.iter().enumerate();
    let candidates =
        candidates.filter(|(at, _)| until.is_none() || is_continuous(&sources.all[*at]));
    let furthest = candidates
        .filter_map(|(at, reach)| Some((at, reach.as_ref().ok()?)))
        .max_by_key(|(_, reach)| (reach.last, reach.proven_until_ms));
    let (position, _) = furthest.ok_or_else(|| OfflineCommandError::NoneUsable(list(None)))?;
    let mut loaded = match last_loaded.filter(|_| position + 1 == reaches.len()) {
        Some(loaded) => loaded,
        None => sources.all[position].load(env, until).await?,
    };
    if paths.len() > 1 {
        // The chosen log has the committed entries of the other sources, so it is complete up to the latest time that
        // any source proves.
        let backup = &mut loaded.backup;
        let last_write_ms = backup.state().clock().wall_ms();
        let own_ms = backup
            .completeness
            .map_or(last_write_ms, |own| own.until_ms);
        let proven_ms = usable().filter_map(|reach| reach.proven_until_ms);
        backup.completeness = Some(Completeness {
            until_ms: proven_ms.fold(own_ms, u64::max),
            omits_entries: usable().any(|reach| reach.committed_index > backup.last_index()),
        });
    }
    let mut report = format!("Sources:\n{}\n", list(Some(position)));
    if !sources.empty.is_empty() || !reaches.iter().all(is_intact) {
        report.push_str("Warning:   not every source could be read whole, and such a source may have had later writes; keep it, and look for another copy\n");
    }
    Ok((position, loaded, report))
}

impl Reach {
    fn of(source: &Source, loaded: &Loaded) -> Self {
        let backup = &loaded.backup;
        let (last, index) = (backup.last_log_id(), backup.last_index());
        let omits_entries = backup.completeness.is_some_and(|it| it.omits_entries);
        let is_disk = matches!(source.kind, SourceKind::DataDir);
        let mut summary = format!(
            "term {}, entry {index}, complete up to {}, {}",
            last.map_or(0, |id| id.leader_id.term),
            complete_until(backup),
            counted(backup.state().claims_total(), "claim")
        );
        if let Some(OfflineCommandError::Damaged(damage, _)) = &loaded.damage {
            write!(summary, "; damaged after that: {}", damage.join("; "))
                .expect("writing to a string does not fail");
        }
        Self {
            cluster_id: backup.state().cluster_id(),
            last,
            committed_index: loaded
                .committed_index
                .max(if omits_entries { index + 1 } else { 0 }),
            proven_until_ms: backup
                .completeness
                .filter(|_| !is_disk)
                .map(|it| it.until_ms),
            is_damaged: loaded.damage.is_some(),
            summary,
        }
    }
}

/// Formats one report line for each source. If no source is `chosen`, the lines also show the cluster IDs.
fn list_sources(
    sources: &Sources,
    reaches: &[Result<Reach, String>],
    chosen: Option<usize>,
) -> String {
    let line = |path: &Path, text: String| format!("  {}  {text}", path.display());
    let loaded = reaches.iter().enumerate().map(|(at, reach)| {
        let text = match reach {
            Err(reason) => format!("cannot be used: {reason}"),
            Ok(reach) if chosen == Some(at) => format!("{} (chosen)", reach.summary),
            Ok(reach) => match reach.cluster_id.filter(|_| chosen.is_none()) {
                Some(id) => format!("cluster {id:032x}, {}", reach.summary),
                None => reach.summary.clone(),
            },
        };
        line(&sources.all[at].path, text)
    });
    let empty = sources.empty.iter();
    let empty = empty.map(|path| line(path, "has no backup and no node's data".to_owned()));
    loaded.chain(empty).collect::<Vec<_>>().join("\n")
}

fn is_continuous(source: &Source) -> bool {
    matches!(source.kind, SourceKind::Continuous)
}
