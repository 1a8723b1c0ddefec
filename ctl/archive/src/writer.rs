//! Appends records to an event archive, under a lock that excludes other writers.

use std::collections::BTreeSet;
use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use api::scalar::Time;
use ctl_core::failure::CliError;
use ctl_core::output;

use crate::checkpoint::Checkpoint;
use crate::files::{self, io_failure, strip_compression_suffix};
use crate::record::{ArchiveMarker, ArchiveRecord};

/// An archive that is open and locked for writing. Drop the writer after any error.
#[derive(Debug)]
pub(crate) struct ArchiveWriter {
    directory: PathBuf,
    pub(crate) checkpoint: Checkpoint,
    _lock: File,
}

impl ArchiveWriter {
    /// Creates the directory if necessary, locks it, and finds where the last writer stopped.
    pub(crate) fn open(directory: &Path) -> Result<Self, CliError> {
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o750)
            .create(directory);
        created.map_err(|source| io_failure("create", directory, source))?;
        let path = directory.join(".lock");
        let lock = open_append(&path).map_err(|source| io_failure("open", &path, source))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => CliError::Partial(format!(
                "another archiver is writing to {}",
                directory.display()
            )),
            TryLockError::Error(source) => io_failure("lock", &path, source),
        })?;
        let mut writer = Self {
            directory: directory.to_owned(),
            checkpoint: Checkpoint::default(),
            _lock: lock,
        };
        writer.roll_checkpoint_forward()?;
        Ok(writer)
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Appends the records and syncs them. An event goes to the file for the event's day, and a marker to the file for
    /// the day of `now`.
    pub(crate) fn append(&mut self, records: &[ArchiveRecord], now: Time) -> Result<(), CliError> {
        const DAY_MS: u64 = 86_400_000;
        let day = |record: &ArchiveRecord| match record {
            ArchiveRecord::Event(event) => event.at.0 / DAY_MS,
            ArchiveRecord::Marker(_) => now.0 / DAY_MS,
        };
        for records in records.chunk_by(|one, next| day(one) == day(next)) {
            let name = self.file_name_for_day(Time(day(&records[0]) * DAY_MS))?;
            let mut bytes = Vec::new();
            for (seq, record) in (self.checkpoint.seq + 1..).zip(records) {
                record.append_line(seq, &mut bytes);
            }
            let path = self.directory.join(&name);
            let size = self.append_bytes(&path, &bytes);
            let size = size.map_err(|source| io_failure("write", &path, source))?;
            for record in records {
                self.checkpoint
                    .apply(self.checkpoint.seq + 1, record, &name);
            }
            self.checkpoint.sizes.insert(name, size);
        }
        Ok(())
    }

    pub(crate) fn save_checkpoint(&self) -> Result<(), CliError> {
        self.checkpoint.save(&self.directory)
    }

    /// Whether the last segment has a baseline (the cluster's first event or a complete snapshot), and no file written
    /// since the baseline began has been deleted.
    pub(crate) fn has_baseline(&self) -> Result<bool, CliError> {
        let files = files::list_archive_files(&self.directory)?;
        let present: BTreeSet<&str> = files
            .keys()
            .map(|name| strip_compression_suffix(name))
            .collect();
        let mut needed = self.checkpoint.baseline_files.iter().flatten();
        Ok(self.checkpoint.has_baseline && needed.all(|name| present.contains(name.as_str())))
    }

    /// Returns the name of the file to which a day's records are appended. If the day's file was compressed or deleted,
    /// the name gets a new part number, so that compressing again overwrites nothing.
    fn file_name_for_day(&self, day: Time) -> Result<String, CliError> {
        let files = files::list_archive_files(&self.directory)?;
        let date = &day.to_string()[..10];
        let is_closed = |name: &String| {
            let mut known = files.keys().chain(self.checkpoint.sizes.keys());
            known.any(|other| {
                strip_compression_suffix(other) == name
                    && (other != name || !files.contains_key(name))
            })
        };
        let mut name = format!("{date}.jsonl");
        let mut part = 0;
        while is_closed(&name) {
            part += 1;
            name = format!("{date}.{part}.jsonl");
        }
        Ok(name)
    }

    /// Appends `bytes` to a file, syncs it, and returns its new size. The file is opened for each call, because an
    /// operator may have compressed or moved it.
    fn append_bytes(&self, path: &Path, bytes: &[u8]) -> io::Result<u64> {
        let mut file = open_append(path)?;
        let size = file.metadata()?.len();
        if let Err(error) = file.write_all(bytes).and_then(|()| file.sync_data()) {
            // Cut off the partial write. If that fails too, the next start removes the torn line.
            file.set_len(size).ok();
            return Err(error);
        }
        if size == 0 {
            File::open(&self.directory)?.sync_all()?;
        }
        Ok(size + bytes.len() as u64)
    }

    /// Rolls the checkpoint forward over everything that was written after it was saved.
    fn roll_checkpoint_forward(&mut self) -> Result<(), CliError> {
        let present = files::list_archive_files(&self.directory)?;
        let saved = Checkpoint::load(&self.directory)?;
        let is_truncated = |saved: &Checkpoint| {
            let sizes = present
                .get(&saved.last_file)
                .zip(saved.sizes.get(&saved.last_file));
            sizes.is_some_and(|(now, then)| now < then)
        };
        let is_rebuilt = saved.as_ref().is_none_or(is_truncated);
        match saved {
            Some(saved) if is_rebuilt => self.checkpoint.cluster_ids = saved.cluster_ids,
            Some(saved) => self.checkpoint = saved,
            None => {}
        }
        let mut later = Vec::new();
        for (name, size) in &present {
            let known = self.checkpoint.sizes.get(name).copied();
            if known != Some(*size) {
                let offset =
                    known.filter(|known| known < size && strip_compression_suffix(name) == name);
                let records = self.repair_tail_and_read_records(name, offset.unwrap_or(0))?;
                later.extend(records.into_iter().map(|(seq, record)| (seq, record, name)));
            }
        }
        later.sort_by_key(|(seq, ..)| *seq);
        for (seq, record, name) in later {
            if seq > self.checkpoint.seq {
                self.checkpoint.apply(seq, &record, name);
            }
        }
        // A rebuilt checkpoint does not know whether files were deleted, so distrust its baseline unless the archive
        // has only one file.
        self.checkpoint.has_baseline &= !is_rebuilt || present.len() <= 1;
        let last_file = self.checkpoint.last_file.clone();
        self.checkpoint.sizes.retain(|name, _| *name == last_file);
        self.checkpoint
            .sizes
            .extend(files::list_archive_files(&self.directory)?);
        if self.checkpoint.cluster_ids.is_empty() && !self.is_empty()? {
            return Err(CliError::File(format!(
                "{} has no checkpoint, and its files name no cluster: restore checkpoint.json, or use another directory",
                self.directory.display()
            )));
        }
        Ok(())
    }

    fn is_empty(&self) -> Result<bool, CliError> {
        Ok(files::list_archive_files(&self.directory)?
            .values()
            .all(|size| *size == 0))
    }

    /// Reads a file from `offset` on, and returns the records that a checkpoint depends on: the markers, the last event
    /// and the last snapshot row. Also repairs an incomplete last line, unless the file is compressed.
    fn repair_tail_and_read_records(
        &self,
        name: &str,
        offset: u64,
    ) -> Result<Vec<(u64, ArchiveRecord)>, CliError> {
        let path = self.directory.join(name);
        let (mut records, mut last_event, mut last_row) = (Vec::new(), None, None);
        let (mut position, mut unterminated) = (offset, None);
        files::for_each_line_from_offset(&path, offset, &mut |line, is_terminated| {
            let parsed = ArchiveRecord::parse(line);
            let is_torn = parsed.is_none() && is_torn_record(line);
            unterminated = (!is_terminated).then_some((position, is_torn));
            position += line.len() as u64 + u64::from(is_terminated);
            match &parsed {
                Some((_, ArchiveRecord::Event(_))) => last_event = parsed,
                Some((_, ArchiveRecord::Marker(marker)))
                    if matches!(**marker, ArchiveMarker::Held { .. }) =>
                {
                    last_row = parsed;
                }
                Some(_) | None => records.extend(parsed),
            }
            Ok(())
        })?;
        if strip_compression_suffix(name) == name {
            let repair = || {
                let mut file = open_append(&path)?;
                match unterminated {
                    // Leave the file alone if its size differs from the number of bytes read, which happens if it is
                    // compressed in spite of its name.
                    Some(_) if file.metadata()?.len() != position => {}
                    Some((start, true)) => {
                        output::note(&format!(
                            "removed the incomplete last line of {}",
                            path.display()
                        ));
                        file.set_len(start)?;
                    }
                    Some((_, false)) => file.write_all(b"\n")?,
                    None => {}
                }
                // Sync even without a repair, because a writer that was killed may not have synced what it wrote.
                file.sync_data()
            };
            let is_writable =
                std::fs::metadata(&path).is_ok_and(|found| !found.permissions().readonly());
            if is_writable {
                repair().map_err(|source| io_failure("repair", &path, source))?;
            }
        }
        records.extend(last_event.into_iter().chain(last_row));
        Ok(records)
    }
}

/// Whether an unparsable line is the remainder of an interrupted write: the start of a record, or the zeros that a
/// power loss leaves. The repair must not remove any other text.
fn is_torn_record(line: &[u8]) -> bool {
    line.first().is_none_or(|first| matches!(first, b'{' | 0))
}

fn open_append(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)
}
