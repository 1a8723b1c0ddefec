//! Lists the files of an event archive and reads their lines, decompressing them if necessary.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::process::{Command, Stdio};

use ctl_core::failure::CliError;
use ctl_core::output;
use flate2::read::MultiGzDecoder;

/// The maximum length of a line, which is more than any record needs. A longer line is passed on in pieces, which count
/// as damaged.
const LINE_BYTES_MAX: usize = 4 << 20;
/// The read buffer size: small enough to fit in the CPU cache.
const READ_BUFFER_BYTES: usize = 256 << 10;
/// The compression formats that need an external program: each format's magic bytes, and the program's name.
const DECOMPRESSORS: [(&[u8], &str); 3] = [
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"\xfd7zXZ", "xz"),
    (b"BZh", "bzip2"),
];

/// Returns the name and size of each file of records in `directory`.
pub(crate) fn list_archive_files(directory: &Path) -> Result<BTreeMap<String, u64>, CliError> {
    let unreadable = |source| io_failure("read", directory, source);
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(|first: char| first.is_ascii_digit()) && name.contains(".jsonl") {
            // Skip a file whose size cannot be read: it may have been deleted since the directory was listed.
            let size = std::fs::metadata(entry.path()).map(|found| found.len());
            files.extend(size.ok().map(|size| (name, size)));
        }
    }
    Ok(files)
}

/// The name of a file without the suffix that compression has added.
pub(crate) fn strip_compression_suffix(name: &str) -> &str {
    let end = name.find(".jsonl").map(|start| start + ".jsonl".len());
    &name[..end.unwrap_or(name.len())]
}

/// Calls `each` for every line of a file from `offset` on. `each` gets the line without its line feed, and whether the
/// line had a line feed. A damaged compressed file is read as far as possible, with a warning.
pub(crate) fn for_each_line_from_offset(
    path: &Path,
    offset: u64,
    each: &mut impl FnMut(&[u8], bool) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let unreadable = |source| io_failure("read", path, source);
    let mut file = File::open(path).map_err(unreadable)?;
    let mut magic = Vec::new();
    (&mut file)
        .take(5)
        .read_to_end(&mut magic)
        .map_err(unreadable)?;
    file.seek(SeekFrom::Start(offset)).map_err(unreadable)?;
    let program = DECOMPRESSORS
        .iter()
        .find(|(start, _)| magic.starts_with(start));
    let damage = if let Some((_, program)) = program {
        let mut child = Command::new(program)
            .arg("-dc")
            .stdin(file)
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|source| io_failure(&format!("run {program} to read"), path, source))?;
        let split = for_each_line(child.stdout.take().expect("it is piped"), each);
        let status = child.wait().map_err(unreadable)?;
        split?.or_else(|| {
            (!status.success()).then(|| io::Error::other(format!("{program}: {status}")))
        })
    } else if magic.starts_with(b"\x1f\x8b") {
        for_each_line(MultiGzDecoder::new(file), each)?
    } else {
        return for_each_line(file, each)?.map_or(Ok(()), |source| Err(unreadable(source)));
    };
    if let Some(error) = damage {
        output::note(&format!("warning: {} is damaged: {error}", path.display()));
    }
    Ok(())
}

/// Calls `each` for every line of `from`. Returns `Ok(Some(error))` if a read error ended the input early.
fn for_each_line(
    mut from: impl Read,
    each: &mut impl FnMut(&[u8], bool) -> Result<(), CliError>,
) -> Result<Option<io::Error>, CliError> {
    let (mut buffer, mut filled) = (vec![0; READ_BUFFER_BYTES], 0);
    loop {
        let count = match from.read(&mut buffer[filled..]) {
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Ok(Some(error)),
        };
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', &buffer[filled..filled + count]) {
            each(&buffer[start..filled + end], true)?;
            start = filled + end + 1;
        }
        buffer.copy_within(start..filled + count, 0);
        filled = filled + count - start;
        if filled > 0 && (count == 0 || filled >= LINE_BYTES_MAX) {
            each(&buffer[..filled], false)?;
            filled = 0;
        }
        if count == 0 {
            return Ok(None);
        }
        if filled == buffer.len() {
            buffer.resize(filled * 2, 0);
        }
    }
}

/// Builds the error "cannot VERB PATH" for a failed file operation.
pub(crate) fn io_failure(verb: &str, path: &Path, source: io::Error) -> CliError {
    let what = format!("cannot {verb} {}", path.display());
    CliError::Local { what, source }
}
