//! Opens the input files of an import. Each is read on a thread: tables completely, streamed formats up to their first claim.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use ctl_core::failure::CliError;
use ctl_core::input::text::total_bytes;
use ctl_core::progress::Progress;
use ipam_types::name::Name;
use serde_json::{Map, Value};
use tokio::sync::mpsc::{Receiver, channel};

use super::formats::kea;
use super::open::{self, ScannedTables};
use super::options::{FreeTextMode, ReadOptions};
use super::parsed_row::ParsedRow;
use super::systems::SourceSystem;
use super::tables::{FileCells, map_tables, read_mapping};
use crate::args::{Import, Source, Task};
use crate::facts::origin::SourceLine;
use crate::facts::servers::ServerFacts;
use crate::mapping::cut::MappedTables;
use crate::scanner::ScannedAddresses;

/// The maximum number of rows that a reader thread buffers.
const READ_AHEAD_ROWS_MAX: usize = 1_024;

/// The input that is read before anything is changed.
pub(crate) struct ImportInputs {
    pub(crate) tables: MappedTables,
    pub(crate) scanned: Vec<ScannedAddresses>,
    pub(crate) servers: ServerFacts,
    /// The rows before the first claim of each streamed file, such as pools.
    pub(crate) leading_rows: Vec<(SourceLine, ParsedRow)>,
    pub(crate) streams: StreamedFileQueue,
    pub(crate) notes: Vec<String>,
    pub(crate) progress: Progress,
}

/// The unread rows of the streamed files, from each file's first claim on.
pub(crate) struct StreamedFileQueue(VecDeque<StreamedFile>);

/// A message from a reader thread.
enum ReaderMessage {
    Row(SourceLine, ParsedRow),
    End(Result<ScannedTables, CliError>),
}

/// A file whose rows are imported while a reader thread is still reading it.
struct StreamedFile {
    /// The file's first claim, which showed that the file is streamed. `None` once the claim has been taken.
    first_claim: Option<(SourceLine, ParsedRow)>,
    receiver: Receiver<ReaderMessage>,
}

impl ImportInputs {
    /// Removes the `ipamd_tenant` resources of Terraform states from `leading_rows`, and returns the fields of the most
    /// recently created tenant.
    pub(crate) fn take_tenant(&mut self) -> Option<Map<String, Value>> {
        let mut tenants = Vec::new();
        self.leading_rows.retain_mut(|(_, parsed)| {
            let ParsedRow::Tenant(record) = parsed else {
                return true;
            };
            let created_at = record.terraform.as_ref().and_then(|it| it.created_at);
            tenants.push((created_at, std::mem::take(&mut record.fields)));
            false
        });
        let newest = tenants.into_iter().max_by(|one, other| one.0.cmp(&other.0));
        newest.map(|(_, fields)| fields)
    }

    /// Reads all tables, and the beginning of every other file.
    pub(crate) async fn new(import: &Import, tenant: &Name, task: Task) -> Result<Self, CliError> {
        let from = import
            .from
            .map(|source| resolve_source_system(source, import.node.as_deref()))
            .transpose()?
            .flatten();
        check_flags(import)?;
        let mut files = import.files.clone();
        if task == Task::Recover {
            // Sort the files. If two hosts have the same name, the first host keeps it, and that must not depend on the
            // order of the arguments.
            files.sort();
            files.dedup();
        }
        let (mut files, mut notes) = with_sibling_lease_files(&files);
        let mapping = import
            .mapping
            .as_ref()
            .map(|it| read_mapping(it, &files, &mut notes));
        let progress = match (&from, total_bytes(files.iter().map(PathBuf::as_path))) {
            (Some(SourceSystem::HostLocal { .. }), _) | (_, None) => Progress::spinner(),
            (_, Some(bytes)) => Progress::for_bytes(bytes),
        };
        progress.set_status("reading the files".to_owned());
        progress.log_without_terminal();
        let options = Arc::new(ReadOptions {
            from,
            text: match import.from {
                Some(Source::Text) => FreeTextMode::Always,
                None if task == Task::Compare => FreeTextMode::Fallback,
                _ => FreeTextMode::Never,
            },
            mapping: mapping.transpose()?,
            checks_all_sheets: task == Task::Recover,
            writes_mapping: import.write_mapping.is_some(),
            columns: import.columns.clone(),
            encoding: import.encoding,
            sheets: import.sheets.clone(),
            origins: import.origins.clone(),
            bytes: progress.counter(),
            ..ReadOptions::new(tenant.clone())
        });
        let (mut cells, mut leading_rows, mut streams) = (Vec::new(), Vec::new(), VecDeque::new());
        let (mut scanned, mut servers) =
            (Vec::new(), open::take_dnsmasq_files(&mut files, &options)?);
        for path in files {
            let mut receiver = spawn_file_reader(path.clone(), Arc::clone(&options));
            loop {
                match receiver.recv().await.ok_or_else(read_interrupted_error)? {
                    ReaderMessage::End(found) => {
                        let found = found?;
                        servers.extend(found.servers);
                        scanned.extend(found.scanned);
                        break cells.push((path, found.cells));
                    }
                    ReaderMessage::Row(location, ParsedRow::Claim(record)) => {
                        cells.push((path.clone(), FileCells::default()));
                        if record.fields.contains_key("generation") && path.is_file() {
                            validate_export_file(path, &options).await?;
                        }
                        let first_claim = Some((location, ParsedRow::Claim(record)));
                        break streams.push_back(StreamedFile {
                            first_claim,
                            receiver,
                        });
                    }
                    ReaderMessage::Row(location, parsed) => leading_rows.push((location, parsed)),
                }
            }
        }
        let streams = StreamedFileQueue(streams);
        progress.set_status("checking the rows".to_owned());
        let mut tables = map_tables(cells, &options).inspect_err(|_| progress.end())?;
        scanned.append(&mut tables.rewritten);
        Ok(Self {
            tables,
            scanned,
            servers,
            leading_rows,
            streams,
            notes,
            progress,
        })
    }
}

impl StreamedFileQueue {
    pub(crate) async fn next(&mut self) -> Result<Option<(SourceLine, ParsedRow)>, CliError> {
        while let Some(stream) = self.0.front_mut() {
            if let Some(first) = stream.first_claim.take() {
                return Ok(Some(first));
            }
            match stream
                .receiver
                .recv()
                .await
                .ok_or_else(read_interrupted_error)?
            {
                ReaderMessage::Row(location, parsed) => return Ok(Some((location, parsed))),
                ReaderMessage::End(outcome) => {
                    self.0.pop_front();
                    outcome?;
                }
            }
        }
        Ok(None)
    }
}

fn check_flags(import: &Import) -> Result<(), CliError> {
    let mut named = import.origins.iter().filter_map(|it| it.file.as_ref());
    let files: BTreeSet<_> = import.origins.iter().map(|it| &it.file).collect();
    Err(CliError::Usage(
        if import.from == Some(Source::Text) && !import.columns.is_empty() {
            "--column does not apply to --from text".to_owned()
        } else if let Some(file) = named.find(|it| !import.files.contains(it)) {
            format!(
                "--origin names {}, which is not among the files",
                file.display()
            )
        } else if files.len() < import.origins.len() {
            "--origin gives a file two names; write FILE=ZONE for each file".to_owned()
        } else {
            return Ok(());
        },
    ))
}

/// Reads a whole export in advance, and fails at the first row that cannot be read. An import without that row would
/// leave the row's block free.
async fn validate_export_file(path: PathBuf, options: &ReadOptions) -> Result<(), CliError> {
    let options = ReadOptions {
        columns: options.columns.clone(),
        encoding: options.encoding,
        ..ReadOptions::new(options.tenant.clone())
    };
    let check = move || {
        let mut stop = None;
        open::read_import_file(&path, &options, |location, parsed| {
            if let ParsedRow::Invalid(reason) = parsed {
                stop = Some(format!("{}: {reason}. Nothing was changed", location.at()));
            }
            stop.is_none()
        })?;
        stop.map_or(Ok(()), |reason| Err(CliError::File(reason)))
    };
    tokio::task::spawn_blocking(check)
        .await
        .map_err(|_| read_interrupted_error())?
}

/// Returns the `named` files plus all other files of any Kea lease log among them, and a note for each added file.
fn with_sibling_lease_files(named: &[PathBuf]) -> (Vec<PathBuf>, Vec<String>) {
    let (mut files, mut notes) = (Vec::new(), Vec::new());
    for path in named {
        let log = kea::list_lease_log_files(path);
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

/// Starts to read a file. The thread ends when the receiver is dropped.
fn spawn_file_reader(path: PathBuf, options: Arc<ReadOptions>) -> Receiver<ReaderMessage> {
    let (to, rows) = channel(READ_AHEAD_ROWS_MAX);
    std::thread::spawn(move || {
        let each = |location, parsed| {
            to.blocking_send(ReaderMessage::Row(location, parsed))
                .is_ok()
        };
        let outcome = open::read_import_file(&path, &options, each);
        to.blocking_send(ReaderMessage::End(outcome)).ok();
    });
    rows
}

fn read_interrupted_error() -> CliError {
    CliError::File("reading a file was interrupted".to_owned())
}

fn resolve_source_system(
    source: Source,
    node: Option<&str>,
) -> Result<Option<SourceSystem>, CliError> {
    Ok(Some(match (source, node) {
        (Source::HostLocal, Some(node)) => SourceSystem::HostLocal {
            node: node.to_owned(),
        },
        (Source::HostLocal, None) => SourceSystem::HostLocal {
            node: read_local_host_name()?,
        },
        (_, Some(_)) => {
            let reason = "--node applies only to --from host-local".to_owned();
            return Err(CliError::Usage(reason));
        }
        (Source::Milo, None) => SourceSystem::Milo,
        (Source::Kubeslice, None) => SourceSystem::Kubeslice,
        (Source::Calico, None) => SourceSystem::Calico,
        (Source::Whereabouts, None) => SourceSystem::Whereabouts,
        (Source::Text, None) => return Ok(None),
    }))
}

/// Reads this host's name from Linux's `/proc`. On other systems it fails, and the user must pass `--node`.
fn read_local_host_name() -> Result<String, CliError> {
    match std::fs::read_to_string("/proc/sys/kernel/hostname") {
        Ok(name) => Ok(name.trim().to_owned()),
        Err(_) => Err(CliError::Usage(
            "cannot determine this host's name: specify --node".to_owned(),
        )),
    }
}
