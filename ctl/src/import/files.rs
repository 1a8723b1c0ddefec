//! Opens the input files of an import. Each is read on a thread: tables completely, streamed formats up to their first claim.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use allocator::name::Name;
use tokio::sync::mpsc::{Receiver, channel};

use super::formats::kea;
use super::grid::Grid;
use super::parsed_row::ParsedRow;
use super::read::{self, ReadOptions};
use super::step::RowRef;
use super::systems::SourceSystem;
use crate::args::{Import, Source};
use crate::failure::Failure;
use crate::input::text::total_bytes;
use crate::progress::Progress;

/// The maximum number of rows that a reader thread buffers.
const ROWS_AHEAD_MAX: usize = 1_024;

/// The input that is read before anything is changed.
pub(super) struct Opened {
    pub(super) grids: Vec<Grid>,
    /// The rows before the first claim of each streamed file, such as pools.
    pub(super) leading: Vec<(RowRef, ParsedRow)>,
    pub(super) streams: Streams,
    pub(super) notes: Vec<String>,
    pub(super) progress: Progress,
}

/// The rest of the files that are streamed.
pub(super) struct Streams(VecDeque<Stream>);

/// What the thread that reads a file sends.
enum Read {
    Row(RowRef, ParsedRow),
    End(Result<Vec<Grid>, Failure>),
}

/// A file that is streamed.
struct Stream {
    /// Its first claim, which identified it as a streamed file.
    first: Option<(RowRef, ParsedRow)>,
    rest: Receiver<Read>,
}

impl Opened {
    pub(super) async fn new(import: &Import, tenant: &Name) -> Result<Self, Failure> {
        let from = import
            .from
            .map(|source| foreign(source, import.node.as_deref()))
            .transpose()?;
        let (files, notes) = with_siblings(&import.files);
        let progress = match (&from, total_bytes(files.iter().map(PathBuf::as_path))) {
            (Some(SourceSystem::HostLocal { .. }), _) | (_, None) => Progress::of_unknown_length(),
            (_, Some(bytes)) => Progress::of_bytes(bytes),
        };
        let reading = Arc::new(ReadOptions {
            from,
            tenant: tenant.clone(),
            columns: import.columns.clone(),
            encoding: import.encoding,
            sheets: import.sheets.clone(),
            bytes: progress.counter(),
        });
        let (mut grids, mut leading, mut streams) = (Vec::new(), Vec::new(), VecDeque::new());
        for path in files {
            let mut rest = start(path, Arc::clone(&reading));
            loop {
                match rest.recv().await.ok_or_else(broke_off)? {
                    Read::End(found) => break grids.extend(found?),
                    Read::Row(place, parsed @ ParsedRow::Claim(_)) => {
                        let first = Some((place, parsed));
                        break streams.push_back(Stream { first, rest });
                    }
                    Read::Row(place, parsed) => leading.push((place, parsed)),
                }
            }
        }
        let streams = Streams(streams);
        Ok(Self {
            grids,
            leading,
            streams,
            notes,
            progress,
        })
    }
}

impl Streams {
    pub(super) async fn next(&mut self) -> Result<Option<(RowRef, ParsedRow)>, Failure> {
        while let Some(stream) = self.0.front_mut() {
            if let Some(first) = stream.first.take() {
                return Ok(Some(first));
            }
            match stream.rest.recv().await.ok_or_else(broke_off)? {
                Read::Row(place, parsed) => return Ok(Some((place, parsed))),
                Read::End(outcome) => {
                    self.0.pop_front();
                    outcome?;
                }
            }
        }
        Ok(None)
    }
}

/// The files with the other files of their logs, and a note for each that was added.
fn with_siblings(named: &[PathBuf]) -> (Vec<PathBuf>, Vec<String>) {
    let (mut files, mut notes) = (Vec::new(), Vec::new());
    for path in named {
        let log = kea::files(path);
        if log.is_empty() {
            files.push(path.clone());
        }
        for file in log {
            if files.contains(&file) {
                continue;
            }
            if !named.contains(&file) {
                notes.push(format!(
                    "{} is read too: it is part of the same lease log",
                    file.display()
                ));
            }
            files.push(file);
        }
    }
    (files, notes)
}

/// Starts to read a file. The thread ends when nobody wants more rows.
fn start(path: PathBuf, reading: Arc<ReadOptions>) -> Receiver<Read> {
    let (to, rows) = channel(ROWS_AHEAD_MAX);
    std::thread::spawn(move || {
        let each = |place, parsed| to.blocking_send(Read::Row(place, parsed)).is_ok();
        let outcome = read::read(&path, &reading, each);
        to.blocking_send(Read::End(outcome)).ok();
    });
    rows
}

fn broke_off() -> Failure {
    Failure::File("reading a file was interrupted".to_owned())
}

fn foreign(source: Source, node: Option<&str>) -> Result<SourceSystem, Failure> {
    Ok(match (source, node) {
        (Source::HostLocal, Some(node)) => SourceSystem::HostLocal {
            node: node.to_owned(),
        },
        (Source::HostLocal, None) => SourceSystem::HostLocal { node: host_name()? },
        (_, Some(_)) => {
            let reason = "--node applies only to --from host-local".to_owned();
            return Err(Failure::Usage(reason));
        }
        (Source::Milo, None) => SourceSystem::Milo,
        (Source::Kubeslice, None) => SourceSystem::Kubeslice,
        (Source::Calico, None) => SourceSystem::Calico,
        (Source::Whereabouts, None) => SourceSystem::Whereabouts,
    })
}

/// The host name on Linux. On other systems, `--node` is required.
fn host_name() -> Result<String, Failure> {
    match std::fs::read_to_string("/proc/sys/kernel/hostname") {
        Ok(name) => Ok(name.trim().to_owned()),
        Err(_) => Err(Failure::Usage(
            "cannot determine this host's name: specify --node".to_owned(),
        )),
    }
}
