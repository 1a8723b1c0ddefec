//! Reads a server's files and the files that they include.
//!
//! Servers read bytes, in no particular encoding. So does this crate: in *byte text*, each character stands for one
//! byte of the file, and text that is copied to another file keeps its bytes.

use std::borrow::Cow;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ctl_core::input::text::guess_encoding;
use encoding_rs::{Encoding, UTF_8, mem};

/// The end of the comment that precedes the records in every published file.
pub const GENERATED_MARKER: &str =
    " ipamctl publish wrote the following lines. Do not edit them.\n";
/// The start of the first comment in Kea's published file, if Kea's pools cover some DHCP ranges only in part. The
/// whole ranges follow, and a semicolon ends the list.
pub const WHOLE_RANGES_PREFIX: &str = "# DHCP ranges with gaps: ";
/// The most bytes that are read from one file, and from all files that a main file includes.
const BYTES_MAX: usize = 256 << 20;
const INCLUDED_FILES_MAX: usize = 10_000;
/// How deeply includes may be nested. This is the same limit as Kea's.
const INCLUDE_DEPTH_MAX: usize = 10;

/// A line of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// The file's path.
    pub file: Arc<str>,
    /// The line number, counted from 1.
    pub line: u64,
}

/// The files that a main file includes.
#[derive(Debug)]
pub struct Includes {
    directory: PathBuf,
    /// The paths of the included files that have been read.
    pub paths: Vec<PathBuf>,
    bytes: usize,
}

impl Location {
    /// The first line of a file.
    pub fn start_of(path: &Path) -> Self {
        Self {
            file: path.display().to_string().into(),
            line: 1,
        }
    }

    /// Advances the line number by the number of line breaks in `text`.
    pub fn advance(&mut self, text: &str) {
        self.line += text.matches('\n').count() as u64;
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}", self.file, self.line)
    }
}

impl Includes {
    /// Creates an empty list of includes for the file `main`. Relative paths start at that file's directory, since the
    /// server's working directory is unknown.
    pub fn of(main: &Path) -> Self {
        Self {
            directory: main.parent().unwrap_or(main).to_owned(),
            paths: Vec::new(),
            bytes: 0,
        }
    }

    /// Reads a file that is included from `depth` levels below the main file. Returns the location of its first line,
    /// and its text with one character for each byte.
    pub fn read(&mut self, name: &str, depth: usize) -> Result<(Location, String), String> {
        if depth >= INCLUDE_DEPTH_MAX {
            return Err(format!(
                "includes are nested more than {INCLUDE_DEPTH_MAX} deep"
            ));
        }
        let path = self.directory.join(readable(name));
        let (start, text) = (
            Location::start_of(&path),
            read_file(&path).map_err(with_include_remedy)?,
        );
        self.bytes += text.len();
        self.paths.push(path);
        if self.bytes > BYTES_MAX || self.paths.len() > INCLUDED_FILES_MAX {
            return Err(format!(
                "more than 256 MiB or {INCLUDED_FILES_MAX} files are included"
            ));
        }
        Ok((start, text))
    }
}

/// Adds the remedy to the reason why an included file cannot be read.
pub fn with_include_remedy(reason: impl fmt::Display) -> String {
    format!("{reason}; correct that line, or comment it out")
}

/// Reads a file as byte text, in which each character stands for one byte.
pub fn read_file(path: &Path) -> Result<String, String> {
    let text = File::open(path).and_then(read_all);
    text.map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// Reads a stream as byte text, in which each character stands for one byte.
pub fn read_all(source: impl Read) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    source.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > BYTES_MAX {
        return Err(std::io::Error::other("it is larger than 256 MiB"));
    }
    Ok(from_bytes(&bytes))
}

/// Converts bytes to byte text, in which each character stands for one byte. Also undoes what an editor may have added
/// but no server reads: a byte order mark, UTF-16, or lines that end in CR alone.
pub fn from_bytes(bytes: &[u8]) -> String {
    let text = match Encoding::for_bom(bytes) {
        None => mem::decode_latin1(bytes).into_owned(),
        Some((encoding, mark)) if encoding == UTF_8 => {
            mem::decode_latin1(&bytes[mark..]).into_owned()
        }
        Some((encoding, _)) => from_bytes(encoding.decode(bytes).0.as_bytes()),
    };
    if text.contains('\n') {
        text
    } else {
        text.replace('\r', "\n")
    }
}

/// Converts byte text, in which each character stands for one byte, back to bytes.
pub fn to_bytes(text: &str) -> Cow<'_, [u8]> {
    mem::encode_latin1_lossy(text)
}

/// Decodes byte text (one character for each byte) for display. Other text is returned as it is.
pub fn readable(text: &str) -> String {
    if text.is_ascii() || !mem::is_str_latin1(text) {
        return text.to_owned();
    }
    let bytes = to_bytes(text);
    guess_encoding(&bytes).decode(&bytes).0.into_owned()
}
