//! The write position in the last log segment, and the zero-filling ahead of it.
//!
//! The first write to preallocated space changes file system metadata, so its sync also commits the file system's
//! journal. Writing zeros ahead pays that cost once for many syncs.

use std::sync::Arc;

use super::format::Position;
use crate::env::File;
use crate::zeros::resize_with_zeros;

/// Small writes to the log are padded with zeros up to a file offset that is a multiple of this size.
const PADDING_ALIGNMENT_BYTES: u64 = 256 << 10;

pub(super) struct WalTail {
    /// The file of the log's last segment.
    pub(super) file: Arc<dyn File>,
    pub(super) end: Position,
    pub(super) capacity: u64,
    /// The position up to which the log is synced.
    pub(super) synced: Position,
    /// The offset in the last segment up to which groups or zero padding have been written since the log was opened.
    written_end: u64,
}

impl WalTail {
    /// The tail of a recovered log, which is synced up to `end`.
    pub(super) fn new(file: Arc<dyn File>, end: Position, capacity: u64) -> Self {
        Self {
            file,
            end,
            capacity,
            synced: end,
            written_end: end.offset,
        }
    }

    /// Switches to a new, unwritten file.
    pub(super) fn switch_to_file(&mut self, file: Arc<dyn File>, capacity: u64) {
        self.file = file;
        self.capacity = capacity;
        self.written_end = 0;
    }

    /// Pads a write at `offset` with zeros, if it extends beyond the part of the file written so far.
    pub(super) fn pad(&mut self, offset: u64, bytes: &mut Vec<u8>) {
        let size = bytes.len() as u64;
        let end = offset + size;
        if end > self.written_end {
            self.written_end = padded_end_offset(end, size, self.capacity);
            let zeros = usize::try_from(self.written_end - end).unwrap_or(0);
            resize_with_zeros(bytes, bytes.len() + zeros);
        }
    }
}

/// The offset at which the zero padding ends for a write of `size` bytes that ends at `end`. A large write gets no
/// padding: padding would double the data written, and the write's own sync costs more than the metadata update that
/// padding saves.
fn padded_end_offset(end: u64, size: u64, capacity: u64) -> u64 {
    if size > PADDING_ALIGNMENT_BYTES / 4 {
        return end;
    }
    end.next_multiple_of(PADDING_ALIGNMENT_BYTES)
        .min(capacity)
        .max(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_write_is_padded_to_the_next_boundary_or_end_of_file() {
        let cases = [
            (512, 512, 64 << 20, PADDING_ALIGNMENT_BYTES),
            (
                PADDING_ALIGNMENT_BYTES,
                512,
                64 << 20,
                PADDING_ALIGNMENT_BYTES,
            ),
            (
                PADDING_ALIGNMENT_BYTES + 512,
                512,
                64 << 20,
                2 * PADDING_ALIGNMENT_BYTES,
            ),
            (
                PADDING_ALIGNMENT_BYTES + 512,
                1_024,
                PADDING_ALIGNMENT_BYTES + 4_096,
                PADDING_ALIGNMENT_BYTES + 4_096,
            ),
            (4_096, 512, 4_096, 4_096),
            (
                PADDING_ALIGNMENT_BYTES,
                PADDING_ALIGNMENT_BYTES / 4 + 1,
                64 << 20,
                PADDING_ALIGNMENT_BYTES,
            ),
            (
                PADDING_ALIGNMENT_BYTES + 512,
                PADDING_ALIGNMENT_BYTES / 4 + 1,
                64 << 20,
                PADDING_ALIGNMENT_BYTES + 512,
            ),
        ];
        for (end, size, capacity, to) in cases {
            assert_eq!(
                padded_end_offset(end, size, capacity),
                to,
                "{size} bytes up to {end}"
            );
        }
    }
}
