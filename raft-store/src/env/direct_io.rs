//! Direct I/O (`O_DIRECT`) for log writes, bypassing the page cache.
//!
//! Data that is synced at once and rarely read gains nothing from the cache. Copying, marking and writing back its
//! pages costs about as much CPU time as the disk write itself takes.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use rustix::fs::OFlags;
use rustix::io::Errno;

use crate::zeros::resize_with_zeros;

/// The alignment of the offset and size of a direct write. Nearly all disks accept 512 bytes.
const SECTOR_BYTES: u64 = 512;
/// The memory alignment of the buffer that a direct write is made from.
const BUFFER_ALIGNMENT_BYTES: usize = 4_096;
/// Maximum size of a direct write. Larger writes use the page cache, so that the aligned buffer stays small.
const DIRECT_WRITE_BYTES_MAX: usize = 512 << 10;

/// The direct I/O state of a file.
#[derive(Debug, Default)]
pub(super) enum DirectIo {
    #[default]
    Untried,
    Open {
        file: File,
        buffer: Vec<u8>,
    },
    /// The file system or the disk does not support direct writes.
    Refused,
}

impl DirectIo {
    /// Writes all of `bytes` with direct I/O. Returns false if that is impossible, in which case the caller must use a
    /// buffered write.
    pub(super) fn try_write(&mut self, file: &File, offset: u64, bytes: &[u8]) -> io::Result<bool> {
        let is_aligned = offset.is_multiple_of(SECTOR_BYTES)
            && (bytes.len() as u64).is_multiple_of(SECTOR_BYTES);
        if bytes.len() > DIRECT_WRITE_BYTES_MAX || !is_aligned {
            return Ok(false);
        }
        if matches!(self, Self::Untried) {
            *self = reopen_for_direct_io(file).map_or(Self::Refused, |file| Self::Open {
                file,
                buffer: Vec::new(),
            });
        }
        let Self::Open { file, buffer } = self else {
            return Ok(false);
        };
        match file.write_all_at(copy_to_aligned_buffer(buffer, bytes), offset) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => {
                *self = Self::Refused;
                Ok(false)
            }
            written => written.map(|()| true),
        }
    }
}

/// Opens the file a second time, with `O_DIRECT`. The flag applies to all I/O through a descriptor, and reads still
/// need the first descriptor because they are not aligned.
fn reopen_for_direct_io(file: &File) -> io::Result<File> {
    let flags = i32::try_from(OFlags::DIRECT.bits()).map_err(io::Error::other)?;
    File::options()
        .write(true)
        .custom_flags(flags)
        .open(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

/// Copies `bytes` into aligned memory.
fn copy_to_aligned_buffer<'a>(buffer: &'a mut Vec<u8>, bytes: &[u8]) -> &'a [u8] {
    let needed = bytes.len() + BUFFER_ALIGNMENT_BYTES;
    if buffer.len() < needed {
        resize_with_zeros(buffer, needed);
    }
    let start = buffer.as_ptr().align_offset(BUFFER_ALIGNMENT_BYTES);
    let target = &mut buffer[start..][..bytes.len()];
    target.copy_from_slice(bytes);
    target
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    /// Buffered reads see direct writes.
    #[test]
    #[ignore = "needs a temporary directory with direct I/O in sectors of 512 bytes"]
    fn direct_write_lands_at_the_right_offset() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&[1; 8_192], 0).unwrap();
        let mut direct = DirectIo::default();
        for (offset, size) in [(512, 512), (1_024, 4_096), (7_680, 512), (8_192, 1_024)] {
            let bytes: Vec<u8> = (0..=250).cycle().take(size).collect();
            let is_direct = direct.try_write(&file, offset, &bytes).unwrap();
            assert!(is_direct, "this test needs direct I/O in TMPDIR");
            let mut read = vec![0; size];
            file.read_exact_at(&mut read, offset).unwrap();
            assert_eq!(read, bytes, "{size} bytes at {offset}");
        }
        let mut between = [0; 2];
        file.read_exact_at(&mut between, 5_120).unwrap();
        assert_eq!(between, [1; 2], "what was there stays");
    }

    #[test]
    fn unaligned_or_large_write_falls_back_to_buffered_io() {
        let file = tempfile::tempfile().unwrap();
        let mut direct = DirectIo::default();
        for (offset, size) in [(1, 512), (512, 1), (0, DIRECT_WRITE_BYTES_MAX + 512)] {
            assert!(!direct.try_write(&file, offset, &vec![0; size]).unwrap());
        }
        assert_eq!(file.metadata().unwrap().len(), 0);
    }
}
