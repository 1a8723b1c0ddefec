//! Scans the segments of the write-ahead log to find its valid end, and distinguishes a torn write from corruption.

use std::path::Path;
use std::sync::Arc;

use super::super::format::{BLOCK, GroupHeader, Position, SegmentHeader, VERSION};
use super::super::{Owner, WalError, WalLocation};
use super::{FIRST, read_whole};
use crate::env::File;

/// What a segment's headers show, without decoding its records.
pub(super) struct Scan {
    pub(super) number: u64,
    /// `None` if it is invalid: the segment was only preallocated, or its first write was lost.
    pub(super) header: Option<SegmentHeader>,
    /// The end of the sequence of valid groups.
    pub(super) end: u64,
    pub(super) problem: &'static str,
    /// The end of the last non-zero byte after `end`; `end` if there is none.
    pub(super) rest_end: u64,
    /// Whether nothing was ever written to it.
    pub(super) blank: bool,
    /// Size of the file.
    pub(super) size: u64,
    /// The highest position that the segment marks as synced.
    pub(super) proven: Position,
}

impl Scan {
    /// Reads a segment into `bytes`, and visits its groups up to the first invalid one.
    pub(super) fn of(
        place: &WalLocation,
        number: u64,
        bytes: &mut Vec<u8>,
        mut show: impl FnMut(Position, GroupHeader, &[u8]),
    ) -> Result<(Arc<dyn File>, Self), WalError> {
        let path = place.segment(number);
        let file = read_whole(place, &path, bytes)?;
        // Linux has read ahead in pieces of up to 2 MiB, and goes through a whole one for each group that is written there later.
        file.forget();
        let mut proven = Position::ZERO;
        let header = SegmentHeader::decode(bytes, number);
        if let Some(header) = header {
            check_owner(place, &path, header)?;
            if header.previous_end > 0 {
                proven = Position {
                    segment: number - 1,
                    offset: header.previous_end,
                };
            }
        }
        let mut at = Position::first(number);
        let problem = loop {
            match group_at(bytes, at) {
                Ok((group, bytes)) => {
                    if header.is_some() {
                        show(at, group, bytes);
                    }
                    proven = proven.max(group.synced_to);
                    at.offset += group.size();
                }
                Err(problem) => break problem,
            }
        };
        let rest = written(tail(bytes, at));
        if rest > 0 {
            // Headers behind the end still say how far the log was synced.
            let mut behind = at;
            while !tail(bytes, behind).is_empty() {
                if let Some(header) = GroupHeader::decode(tail(bytes, behind), behind) {
                    proven = proven.max(header.synced_to);
                }
                behind.offset += BLOCK;
            }
        }
        let end = at.offset;
        let rest_end = end + rest as u64;
        let scan = Self {
            number,
            header,
            end,
            problem,
            rest_end,
            blank: written(bytes) == 0,
            size: bytes.len() as u64,
            proven,
        };
        Ok((file, scan))
    }
}

fn check_owner(place: &WalLocation, path: &Path, header: SegmentHeader) -> Result<(), WalError> {
    let path = path.to_owned();
    if header.version != VERSION {
        return Err(WalError::Format {
            path,
            found: header.version,
        });
    }
    if header.owner != place.owner {
        let Owner { node, instance } = header.owner;
        return Err(WalError::Foreign {
            path,
            node,
            instance,
        });
    }
    Ok(())
}

/// Decides where the log ends: at the first invalid position. That is an error if the position was synced.
pub(super) fn judge(
    place: &WalLocation,
    scans: &[Scan],
    synced_to: Position,
) -> Result<Position, WalError> {
    let damaged = |at, problem| {
        Err(WalError::Damaged {
            dir: place.dir.clone(),
            at,
            problem,
            synced_to,
        })
    };
    let beginning = |scan: &Scan| Position {
        segment: scan.number,
        offset: 0,
    };
    let mut end = Position::ZERO;
    for (position, scan) in scans.iter().enumerate() {
        let Some(header) = scan.header else {
            // Each later segment is validated against the previous one.
            return damaged(beginning(scan), "the segment's header does not check");
        };
        end = Position {
            segment: scan.number,
            offset: scan.end,
        };
        if position == 0 && scan.number > FIRST && scan.end == BLOCK {
            // Segments are deleted only when what is needed of them is synced in a later one.
            return damaged(end, scan.problem);
        }
        if scan.size < header.capacity {
            // No crash shortens a file: its size was durable before anything was written to it.
            let at = Position {
                offset: scan.size,
                ..end
            };
            return damaged(at, "the file is shorter than it was made");
        }
        let next = scans.get(position + 1);
        match next.and_then(|next| next.header) {
            Some(next) if next.previous_end == scan.end => {}
            Some(_) => return damaged(end, scan.problem),
            None if synced_to > end => return damaged(end, scan.problem),
            None => {
                // Only the last file may have no header: the next one is made when it is synced.
                if let Some(next) = next
                    && position + 2 < scans.len()
                {
                    let problem = "the segment's header does not check, and a segment follows";
                    return damaged(beginning(next), problem);
                }
                break;
            }
        }
    }
    Ok(end)
}

/// The length without trailing zeros. A new segment is mostly zeros, so they are compared in bulk.
fn written(bytes: &[u8]) -> usize {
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
pub(super) fn tail(segment: &[u8], at: Position) -> &[u8] {
    usize::try_from(at.offset)
        .ok()
        .and_then(|start| segment.get(start..))
        .unwrap_or_default()
}

/// The header and bytes of the group at a position, or what is wrong with it.
fn group_at(segment: &[u8], at: Position) -> Result<(GroupHeader, &[u8]), &'static str> {
    let bytes = tail(segment, at);
    let header = GroupHeader::decode(bytes, at).ok_or("no group's header checks there")?;
    let size = usize::try_from(header.size()).unwrap_or(usize::MAX);
    let bytes = bytes
        .get(..size)
        .ok_or("the group is longer than its segment")?;
    if header.body_sound(bytes, at) {
        Ok((header, bytes))
    } else {
        Err("the group's checksum does not match")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_ends_behind_the_last_byte_that_is_not_zero() {
        for size in [0, 1, 4_095, 4_096, 4_097, 12_288, 12_800] {
            let mut bytes = vec![0; size];
            assert_eq!(written(&bytes), 0, "{size} zeros");
            for last in [0, 1, 4_095, 4_096, 8_192, size.saturating_sub(1)] {
                if let Some(byte) = bytes.get_mut(last) {
                    *byte = 1;
                    assert_eq!(written(&bytes), last + 1, "{size} bytes");
                    bytes.fill(0);
                }
            }
        }
    }
}
