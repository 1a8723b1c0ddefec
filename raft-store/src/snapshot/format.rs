//! The binary format of a snapshot file, with its writer and reader. Sizes are in bytes; integers are little-endian.
//!
//! ```text
//! magic 8 | header size 4 | header | pages | 0xFFFF_FFFF 4 | pages 8 | checksum of all before 4
//! page    size 4 | record
//! ```

use std::io;
use std::path::Path;
use std::sync::Arc;

use allocator::snapshot::{Page, PageKey};
use ipam_types::recovery::Completeness;
use serde::{Deserialize, Serialize};

use super::{SnapshotError, SnapshotFile};
use crate::applied::{DigestMark, LoadedState};
use crate::codec::{self, DecodeError, PageRecord, Record, SnapshotMetaRecord};
use crate::env::File;
use crate::state_loader::{PageError, decode_pages};
use crate::types::SnapshotMeta;
use crate::zeros::resize_with_zeros;

const SNAPSHOT_MAGIC: [u8; 8] = *b"IPAMsnp\x02";
/// The first bytes of compressed files, with the format's name and the command that unpacks it.
const COMPRESSION_SIGNATURES: [(&[u8], &str, &str); 6] = [
    (b"\x1f\x8b", "gzip", "gzip -d"),
    (b"\xfd7zXZ\0", "xz", "xz -d"),
    (b"\x28\xb5\x2f\xfd", "zstd", "zstd -d"),
    (b"BZh", "bzip2", "bzip2 -d"),
    (b"\x04\x22\x4d\x18", "lz4", "lz4 -d"),
    (b"PK\x03\x04", "zip", "unzip"),
];
/// The marker that follows the last page, in the place where the next page's size would be.
const END_OF_PAGES_MARKER: u32 = u32::MAX;
/// The minimum number of bytes that one read requests from a snapshot file.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// The cluster and the age of a snapshot or backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// The id of the cluster that the snapshot is from; `None` if the cluster had not formed yet.
    pub cluster_id: Option<u128>,
    /// The index of the last log entry in the snapshot.
    pub last_index: u64,
    /// The wall time of the snapshot's last entry, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
}

/// A snapshot's header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HeaderRecord {
    pub(super) meta: SnapshotMetaRecord,
    /// The index and digest of the log entry that first reached the state's revision; `None` if that entry is unknown.
    pub(super) mark: Option<DigestMark>,
    /// Digest of the state.
    pub(super) digest: u128,
    /// Up to what time the state has every acknowledged write. `None` unless the file is a backup that was made from a
    /// continuous backup.
    #[serde(with = "ipam_types::versioned::v7")]
    pub(super) completeness: Option<Completeness>,
}

impl Record for HeaderRecord {
    const VERSION: u8 = 7;
    const SIZE_MAX: usize = 2 << 20;
}

/// Encodes a snapshot, page by page.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotEncoder {
    pages: u64,
    /// The checksum of the encoded bytes that the caller has taken so far.
    checksum: u32,
    buffer: Vec<u8>,
}

impl SnapshotEncoder {
    /// Starts a snapshot by encoding its magic bytes and header.
    pub(crate) fn begin(
        meta: &SnapshotMeta,
        mark: Option<DigestMark>,
        digest: u128,
        completeness: Option<Completeness>,
    ) -> io::Result<Self> {
        let header = HeaderRecord {
            meta: meta.clone().into(),
            mark,
            digest,
            completeness,
        };
        let mut encoder = Self {
            pages: 0,
            checksum: 0,
            buffer: SNAPSHOT_MAGIC.to_vec(),
        };
        encoder.append_length_prefixed(&codec::encode(&header).map_err(io::Error::other)?);
        Ok(encoder)
    }

    /// Encodes a page.
    pub(crate) fn encode_page(&mut self, key: PageKey, page: Page) -> io::Result<()> {
        self.append_length_prefixed(&PageRecord { key, page }.encode()?);
        self.pages += 1;
        Ok(())
    }

    /// The number of bytes that were encoded and not taken yet.
    pub(crate) fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Removes and returns the bytes that were encoded since the last call.
    pub(crate) fn take_encoded_bytes(&mut self) -> Vec<u8> {
        self.checksum = crc32c::crc32c_append(self.checksum, &self.buffer);
        std::mem::take(&mut self.buffer)
    }

    /// Returns the remaining encoded bytes, followed by the snapshot's trailer: the end marker, the page count and the
    /// checksum.
    pub(crate) fn finish(&mut self) -> Vec<u8> {
        self.buffer
            .extend_from_slice(&END_OF_PAGES_MARKER.to_le_bytes());
        self.buffer.extend_from_slice(&self.pages.to_le_bytes());
        let mut bytes = self.take_encoded_bytes();
        bytes.extend_from_slice(&self.checksum.to_le_bytes());
        bytes
    }

    fn append_length_prefixed(&mut self, record: &[u8]) {
        let size = u32::try_from(record.len()).expect("a record is smaller than 4 GiB");
        self.buffer.extend_from_slice(&size.to_le_bytes());
        self.buffer.extend_from_slice(record);
    }
}

/// Writes a snapshot's file, page by page.
#[derive(Debug)]
pub(crate) struct SnapshotWriter {
    file: Arc<dyn File>,
    offset: u64,
    encoder: SnapshotEncoder,
}

impl SnapshotWriter {
    /// Starts a snapshot in an empty file by writing its header.
    pub(crate) fn begin(
        file: Arc<dyn File>,
        meta: &SnapshotMeta,
        mark: Option<DigestMark>,
        digest: u128,
        completeness: Option<Completeness>,
    ) -> io::Result<Self> {
        let mut writer = Self {
            file,
            offset: 0,
            encoder: SnapshotEncoder::begin(meta, mark, digest, completeness)?,
        };
        writer.flush()?;
        Ok(writer)
    }

    /// Adds a page, which the next [`SnapshotWriter::flush`] writes.
    pub(crate) fn add_page(&mut self, key: PageKey, page: Page) -> io::Result<()> {
        self.encoder.encode_page(key, page)
    }

    /// The estimated file size after `more` further pages of average size.
    pub(crate) fn estimated_size(&self, more: usize) -> u64 {
        extrapolate_size(
            self.offset + self.buffered_bytes() as u64,
            self.encoder.pages,
            more,
        )
    }

    /// The number of bytes written to the file so far.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.offset
    }

    /// The number of encoded bytes that the next flush will write.
    pub(crate) fn buffered_bytes(&self) -> usize {
        self.encoder.buffered_bytes()
    }

    /// Writes and syncs the buffered bytes. Each flush syncs, because one large sync at the end would delay the log's
    /// syncs, and thus every client's write.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        let bytes = self.encoder.take_encoded_bytes();
        self.write_and_sync(&bytes)
    }

    /// Writes the trailer, and syncs the file's data.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        let bytes = self.encoder.finish();
        self.write_and_sync(&bytes)
    }

    fn write_and_sync(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(self.offset, bytes)?;
        self.file.sync_data()?;
        self.offset += bytes.len() as u64;
        Ok(())
    }
}

/// Estimates the total size of `pages + more` pages, given that the first `pages` pages take `bytes`.
pub(crate) fn extrapolate_size(bytes: u64, pages: u64, more: usize) -> u64 {
    bytes + bytes / pages.max(1) * more as u64
}

/// Reads a file sequentially, and computes its checksum.
struct SnapshotReader<'a> {
    file: &'a dyn File,
    path: &'a Path,
    offset: u64,
    buffer: Vec<u8>,
    start: usize,
    checksum: u32,
}

impl<'a> SnapshotReader<'a> {
    fn new(snapshot: &'a SnapshotFile) -> Self {
        Self {
            file: snapshot.file(),
            path: snapshot.path(),
            offset: 0,
            buffer: Vec::new(),
            start: 0,
            checksum: 0,
        }
    }

    /// Reads the next `size` bytes, and adds them to the checksum.
    fn read_bytes(&mut self, size: usize) -> Result<&[u8], SnapshotError> {
        if self.buffer.len() - self.start < size {
            self.buffer.drain(..self.start);
            self.start = 0;
            let have = self.buffer.len();
            // The size comes from the file and may be corrupt, so compare a large one with the file before allocating.
            if size > READ_CHUNK_BYTES {
                let file_size = self.file.size().map_err(|source| self.read_error(source))?;
                if self.offset + (size - have) as u64 > file_size {
                    return Err(self.corruption_error("it is cut short"));
                }
            }
            resize_with_zeros(&mut self.buffer, have + READ_CHUNK_BYTES.max(size));
            let read = self.file.read_at(self.offset, &mut self.buffer[have..]);
            let read = read.map_err(|source| self.read_error(source))?;
            self.offset += read as u64;
            self.buffer.truncate(have + read);
            if self.buffer.len() < size {
                return Err(self.corruption_error("it is cut short"));
            }
        }
        let start = self.start;
        self.start += size;
        let bytes = &self.buffer[start..self.start];
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        Ok(bytes)
    }

    fn read_u32(&mut self) -> Result<u32, SnapshotError> {
        let bytes = self.read_bytes(4)?;
        Ok(u32::from_le_bytes(
            bytes.try_into().expect("four bytes were taken"),
        ))
    }

    fn read_header(&mut self) -> Result<HeaderRecord, SnapshotError> {
        let magic = self.read_bytes(SNAPSHOT_MAGIC.len())?;
        if magic != SNAPSHOT_MAGIC {
            let compressed = COMPRESSION_SIGNATURES
                .iter()
                .find(|(start, ..)| magic.starts_with(start));
            return Err(match compressed {
                Some((_, format, command)) => SnapshotError::Compressed {
                    path: self.path.to_owned(),
                    format,
                    command,
                },
                None => self.corruption_error("it does not begin as a snapshot"),
            });
        }
        let size = self.read_u32()? as usize;
        if size > HeaderRecord::SIZE_MAX {
            return Err(self.corruption_error("its header is too large"));
        }
        let record = codec::decode(self.read_bytes(size)?);
        record.map_err(|source| self.decode_error(source))
    }

    /// Reads the next encoded page. After the last page, verifies the file's page count and checksum, and returns
    /// `None`.
    fn read_page(&mut self, pages_before: u64) -> Result<Option<&[u8]>, SnapshotError> {
        let size = self.read_u32()?;
        if size == END_OF_PAGES_MARKER {
            let pages = self.read_bytes(8)?;
            let pages = u64::from_le_bytes(pages.try_into().expect("eight bytes were taken"));
            let checksum = self.checksum;
            return if self.read_u32()? != checksum {
                Err(self.corruption_error("its checksum does not match"))
            } else if pages != pages_before {
                Err(self.corruption_error("its page count does not match"))
            } else if self.buffer.len() > self.start || self.has_trailing_bytes()? {
                Err(self.corruption_error("it has trailing bytes"))
            } else {
                Ok(None)
            };
        }
        self.read_bytes(size as usize).map(Some)
    }

    fn has_trailing_bytes(&self) -> Result<bool, SnapshotError> {
        let read = self.file.read_at(self.offset, &mut [0]);
        read.map(|read| read > 0)
            .map_err(|source| self.read_error(source))
    }

    fn read_error(&self, source: io::Error) -> SnapshotError {
        SnapshotError::Io {
            action: "reading",
            path: self.path.to_owned(),
            source,
        }
    }

    fn corruption_error(&self, problem: &'static str) -> SnapshotError {
        SnapshotError::Damaged {
            path: self.path.to_owned(),
            problem,
        }
    }

    fn decode_error(&self, source: DecodeError) -> SnapshotError {
        SnapshotError::Record {
            path: self.path.to_owned(),
            source,
        }
    }
}

/// Verifies a whole file without building a state.
pub(super) fn verify_snapshot_file(snapshot: &SnapshotFile) -> Result<HeaderRecord, SnapshotError> {
    let mut reading = SnapshotReader::new(snapshot);
    let header = reading.read_header()?;
    let mut pages = 0;
    while reading.read_page(pages)?.is_some() {
        pages += 1;
    }
    Ok(header)
}

/// Verifies a whole file, and decodes only its header and its first page.
pub(crate) fn read_summary(snapshot: &SnapshotFile) -> Result<SnapshotSummary, SnapshotError> {
    let meta = snapshot.verify()?;
    let mut reading = SnapshotReader::new(snapshot);
    reading.read_header()?;
    let first = codec::decode::<PageRecord>(reading.read_page(0)?.unwrap_or_default());
    let first = first.map_err(|source| reading.decode_error(source))?;
    let Some((cluster_id, wall_ms)) = first.page.cluster_and_wall_ms() else {
        return Err(reading.corruption_error("its first page is missing"));
    };
    Ok(SnapshotSummary {
        cluster_id,
        last_index: meta.last_log_id.map_or(0, |id| id.index),
        wall_ms,
    })
}

/// Reads from a backup's header up to what time its state has every acknowledged write. Returns `None` unless the
/// backup was made from a continuous backup.
pub(crate) fn read_completeness(
    snapshot: &SnapshotFile,
) -> Result<Option<Completeness>, SnapshotError> {
    Ok(SnapshotReader::new(snapshot).read_header()?.completeness)
}

/// Verifies a whole file and builds the state from it.
pub(crate) fn load_snapshot_file(
    snapshot: &SnapshotFile,
) -> Result<(SnapshotMeta, LoadedState), SnapshotError> {
    let mut reading = SnapshotReader::new(snapshot);
    let HeaderRecord {
        meta,
        mark: digest_mark,
        digest,
        ..
    } = reading.read_header()?;
    let (read, pages) = decode_pages(|decoder| {
        let mut count = 0;
        while let Some(bytes) = reading.read_page(count)? {
            decoder.push(bytes, None);
            count += 1;
        }
        Ok(())
    });
    // Report a decoding error before a read error. Reading stops at its first error, so a page that cannot be decoded
    // comes earlier in the file.
    let pages = pages.map_err(|error| match error {
        PageError::Record(source) => reading.decode_error(source),
        PageError::WrongKey(_) => reading.corruption_error("a page has the wrong key"),
    })?;
    read?;
    let state = pages.into_state();
    let path = || snapshot.path().to_owned();
    let state = state.map_err(|source| SnapshotError::State {
        path: path(),
        source,
    })?;
    if state.digest() != digest {
        return Err(SnapshotError::Damaged {
            path: path(),
            problem: "its state does not match its digest",
        });
    }
    let meta = SnapshotMeta::from(meta);
    let loaded = LoadedState {
        state,
        last: meta.last_log_id,
        membership: meta.last_membership.clone(),
        digest_mark,
    };
    Ok((meta, loaded))
}

impl SnapshotFile {
    /// Verifies the whole file without building a state.
    ///
    /// # Errors
    /// The file cannot be read, or is not a whole snapshot.
    pub fn verify(&self) -> Result<SnapshotMeta, SnapshotError> {
        verify_snapshot_file(self).map(|header| header.meta.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_match_their_golden_bytes() {
        crate::codec::golden::check_golden_file::<HeaderRecord>();
        crate::codec::golden::check_golden_file::<PageRecord>();
    }
}
