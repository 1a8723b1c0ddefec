//! Scans the segments of the write-ahead log to find its valid end, and distinguishes a torn write from corruption.

use std::path::Path;
use std::sync::Arc;

use super::super::format::{
    DISK_BLOCK_BYTES, Position, SEGMENT_FORMAT_VERSION, SegmentHeader, WalGroupHeader,
};
use super::super::{WalError, WalLocation, WalOwner};
use crate::env::File;
use crate::wal::io_error;
use crate::zeros::resize_with_zeros;

/// What a segment's headers show, without decoding its records.
pub(super) struct SegmentScan {
    pub(super) number: u64,
    /// The segment's header; `None` if it is invalid, because the segment was only preallocated or its first write was
    /// lost.
    pub(super) header: Option<SegmentHeader>,
    /// The offset at which the segment's unbroken sequence of valid groups ends.
    pub(super) end: u64,
    pub(super) problem: &'static str,
    /// The offset just after the segment's last non-zero byte; equal to `end` if only zeros follow the valid groups.
    pub(super) nonzero_end: u64,
    /// Whether the segment's file is all zeros, so that nothing was ever written to it.
    pub(super) blank: bool,
    /// The size of the segment's file in bytes.
    pub(super) size: u64,
    /// The highest position that the segment marks as synced.
    pub(super) known_synced: Position,
}

impl SegmentScan {
    /// Reads a segment into `bytes`, and visits its groups up to the first invalid one.
    pub(super) fn read_segment(
        wal: &WalLocation,
        number: u64,
        bytes: &mut Vec<u8>,
        mut show: impl FnMut(Position, WalGroupHeader, &[u8]),
    ) -> Result<(Arc<dyn File>, Self), WalError> {
        let path = wal.segment_path(number);
        let file = read_whole_file(wal, &path, bytes)?;
        // Drop the file from the page cache. Linux has read ahead in folios of up to 2 MiB, which would slow down each
        // later write to them.
        file.drop_page_cache();
        let mut known_synced = Position::ZERO;
        let header = SegmentHeader::decode(bytes, number);
        if let Some(header) = header {
            check_version_and_owner(wal, &path, header)?;
            if header.previous_end > 0 {
                known_synced = Position {
                    segment: number - 1,
                    offset: header.previous_end,
                };
            }
        }
        let mut at = Position::first_group_in_segment(number);
        let problem = loop {
            match parse_group_at(bytes, at) {
                Ok((group, bytes)) => {
                    if header.is_some() {
                        show(at, group, bytes);
                    }
                    known_synced = known_synced.max(group.synced_to);
                    at.offset += group.whole_group_size();
                }
                Err(problem) => break problem,
            }
        };
        let rest = len_without_trailing_zeros(segment_bytes_from(bytes, at));
        if rest > 0 {
            // Data follows the last valid group. Search it for valid group headers, because they still show how far the
            // log was synced.
            let mut behind = at;
            while !segment_bytes_from(bytes, behind).is_empty() {
                if let Some(header) =
                    WalGroupHeader::decode(segment_bytes_from(bytes, behind), behind)
                {
                    known_synced = known_synced.max(header.synced_to);
                }
                behind.offset += DISK_BLOCK_BYTES;
            }
        }
        let end = at.offset;
        let nonzero_end = end + rest as u64;
        let scan = Self {
            number,
            header,
            end,
            problem,
            nonzero_end,
            blank: len_without_trailing_zeros(bytes) == 0,
            size: bytes.len() as u64,
            known_synced,
        };
        Ok((file, scan))
    }
}

fn check_version_and_owner(
    wal: &WalLocation,
    path: &Path,
    header: SegmentHeader,
) -> Result<(), WalError> {
    let path = path.to_owned();
    if header.version != SEGMENT_FORMAT_VERSION {
        return Err(WalError::Format {
            path,
            found: header.version,
        });
    }
    if header.owner != wal.owner {
        let WalOwner { node, instance } = header.owner;
        return Err(WalError::Foreign {
            path,
            node,
            instance,
        });
    }
    Ok(())
}

/// Returns the end of the log, which is the first position with invalid data. Fails if that position is known to have
/// been synced, because the invalid data is then corruption, not a torn write.
pub(super) fn find_log_end(
    wal: &WalLocation,
    scans: &[SegmentScan],
    synced_to: Position,
) -> Result<Position, WalError> {
    let damaged = |at, problem| {
        Err(WalError::Damaged {
            dir: wal.dir.clone(),
            at,
            problem,
            synced_to,
        })
    };
    let beginning = |scan: &SegmentScan| Position {
        segment: scan.number,
        offset: 0,
    };
    let mut end = Position::ZERO;
    for (position, scan) in scans.iter().enumerate() {
        let Some(header) = scan.header else {
            // Only the first segment can get here: the loop moves on to a later segment only if it has a valid header.
            return damaged(beginning(scan), "the segment's header is invalid");
        };
        end = Position {
            segment: scan.number,
            offset: scan.end,
        };
        if position == 0 && scan.number > FIRST_SEGMENT_NUMBER && scan.end == DISK_BLOCK_BYTES {
            // The first remaining segment has no valid group, which is corruption: earlier segments are deleted only
            // after their metadata is synced in a later segment.
            return damaged(end, scan.problem);
        }
        if scan.size < header.capacity {
            // A short file is corruption. No crash shortens a segment, because its size was durable before anything was
            // written to it.
            let at = Position {
                offset: scan.size,
                ..end
            };
            return damaged(at, "the file is shorter than its allocated size");
        }
        let next = scans.get(position + 1);
        match next.and_then(|next| next.header) {
            Some(next) if next.previous_end == scan.end => {}
            Some(_) => return damaged(end, scan.problem),
            None if synced_to > end => return damaged(end, scan.problem),
            None => {
                // Only the last segment file may lack a header, because a file is preallocated only after the previous
                // segment's header is synced.
                if let Some(next) = next
                    && position + 2 < scans.len()
                {
                    let problem = "the segment's header is invalid, and a segment follows";
                    return damaged(beginning(next), problem);
                }
                break;
            }
        }
    }
    Ok(end)
}

/// The length of `bytes` without its trailing zeros. A new segment is mostly zeros, so they are compared in bulk.
fn len_without_trailing_zeros(bytes: &[u8]) -> usize {
    const ZEROS: [u8; 4_096] = [0; 4_096];
    let blank = |piece: &&[u8]| **piece == ZEROS[..piece.len()];
    let pieces = bytes.rchunks(ZEROS.len()).take_while(blank);
    let end = bytes.len() - pieces.map(<[u8]>::len).sum::<usize>();
    let zeros = bytes[..end]
        .iter()
        .rev()
        .take_while(|byte| **byte == 0)
        .count();
    end - zeros
}

/// The bytes from a position to the end of the segment.
pub(super) fn segment_bytes_from(segment: &[u8], at: Position) -> &[u8] {
    usize::try_from(at.offset)
        .ok()
        .and_then(|start| segment.get(start..))
        .unwrap_or_default()
}

/// Returns the header and the bytes of the group at `at`, or a description of why no valid group is there.
fn parse_group_at(segment: &[u8], at: Position) -> Result<(WalGroupHeader, &[u8]), &'static str> {
    let bytes = segment_bytes_from(segment, at);
    let header = WalGroupHeader::decode(bytes, at).ok_or("no valid group header is there")?;
    let size = usize::try_from(header.whole_group_size()).unwrap_or(usize::MAX);
    let bytes = bytes
        .get(..size)
        .ok_or("the group is longer than its segment")?;
    if header.is_body_valid(bytes, at) {
        Ok((header, bytes))
    } else {
        Err("the group's checksum does not match")
    }
}

/// The number of the first segment.
pub(super) const FIRST_SEGMENT_NUMBER: u64 = 1;
/// Reads a whole file into `bytes`, replacing the buffer's contents. Returns the open file.
pub(super) fn read_whole_file(
    wal: &WalLocation,
    path: &Path,
    bytes: &mut Vec<u8>,
) -> Result<Arc<dyn File>, WalError> {
    let file = wal.fs.open(path).map_err(io_error("opening", path))?;
    let size = file.size().map_err(io_error("reading", path))?;
    resize_with_zeros(bytes, usize::try_from(size).unwrap_or(usize::MAX));
    file.read_exact_at(0, bytes)
        .map_err(io_error("reading", path))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_length_excludes_trailing_zeros() {
        for size in [0, 1, 4_095, 4_096, 4_097, 12_288, 12_800] {
            let mut bytes = vec![0; size];
            assert_eq!(len_without_trailing_zeros(&bytes), 0, "{size} zeros");
            for last in [0, 1, 4_095, 4_096, 8_192, size.saturating_sub(1)] {
                if let Some(byte) = bytes.get_mut(last) {
                    *byte = 1;
                    assert_eq!(len_without_trailing_zeros(&bytes), last + 1, "{size} bytes");
                    bytes.fill(0);
                }
            }
        }
    }
}
