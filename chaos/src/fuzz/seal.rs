//! Writes correct checksums into fuzzed log segments and snapshots, following the store's `wal/format.rs` and
//! `snapshot/format.rs`.
//!
//! Otherwise nearly every input would fail its checksum and never reach the code behind it.

const BLOCK: usize = 512;
const GROUP_HEADER: usize = 64;
const RECORD_HEADER: usize = 9;
const GROUP_MAGIC: &[u8] = b"IPAMgrp\x01";
/// The bytes of a segment header that identify its owner.
const OWNER: std::ops::Range<usize> = 24..48;

/// Turns `bytes` into segment `number` with the same owner as `sound`, and fixes the checksums of its header, groups
/// and records.
pub(super) fn segment(bytes: &mut [u8], number: u64, sound: &[u8]) {
    let Some((header, _)) = bytes.split_at_mut_checked(BLOCK) else {
        return;
    };
    header[..8].copy_from_slice(&sound[..8]);
    header[16..24].copy_from_slice(&number.to_le_bytes());
    header[OWNER].copy_from_slice(&sound[OWNER]);
    put(header, 8, sum(number, 0, &[&header[12..]]));
    let mut offset = BLOCK;
    while offset + GROUP_HEADER <= bytes.len() {
        let is_group = bytes[offset..].starts_with(GROUP_MAGIC);
        let size = if is_group {
            group(&mut bytes[offset..], number, offset)
        } else {
            BLOCK
        };
        offset += size;
    }
}

/// Fixes the checksums of the group at the start of `bytes`, and returns its size.
fn group(bytes: &mut [u8], number: u64, offset: usize) -> usize {
    let body = u32_at(bytes, 48) as usize;
    let size = (GROUP_HEADER + body).next_multiple_of(BLOCK);
    let Some(bytes) = bytes.get_mut(..size) else {
        return BLOCK;
    };
    let mut at = GROUP_HEADER;
    while at + RECORD_HEADER <= GROUP_HEADER + body {
        let end = at + RECORD_HEADER + u32_at(bytes, at) as usize;
        if end > size {
            break;
        }
        let record = &mut bytes[at..end];
        let checksum = sum(number, offset + at, &[&record[..4], &record[8..]]);
        put(record, 4, checksum);
        at = end;
    }
    bytes[16..24].copy_from_slice(&number.to_le_bytes());
    bytes[24..32].copy_from_slice(&(offset as u64).to_le_bytes());
    let checksum = sum(number, offset, &[&bytes[GROUP_HEADER..]]);
    put(bytes, 12, checksum);
    let checksum = sum(number, offset, &[&bytes[12..GROUP_HEADER]]);
    put(bytes, 8, checksum);
    size
}

/// Gives a snapshot the checksum at its end.
pub(super) fn snapshot(bytes: &mut [u8]) {
    if let Some((all, last)) = bytes.split_last_chunk_mut::<4>() {
        *last = crc32c::crc32c(all).to_le_bytes();
    }
}

/// The checksum of data at this position in the log.
fn sum(segment: u64, offset: usize, parts: &[&[u8]]) -> u32 {
    let place = [segment.to_le_bytes(), (offset as u64).to_le_bytes()].concat();
    let parts = parts.iter();
    parts.fold(crc32c::crc32c(&place), |sum, part| {
        crc32c::crc32c_append(sum, part)
    })
}

fn put(bytes: &mut [u8], at: usize, checksum: u32) {
    bytes[at..at + 4].copy_from_slice(&checksum.to_le_bytes());
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let bytes = bytes
        .get(at..at + 4)
        .and_then(|bytes| bytes.try_into().ok());
    u32::from_le_bytes(bytes.unwrap_or_default())
}
