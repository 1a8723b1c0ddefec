//! Decodes text files to UTF-8: from UTF-8, from UTF-16 as Windows writes it, and from legacy code pages.

use std::fs::{self, File};
use std::io::{self, Read};
use std::mem;
use std::path::Path;
use std::str;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use encoding_rs::{Decoder, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::failure::CliError;
use crate::output;

/// The number of bytes that the reader requests from its source at once.
const READ_CHUNK_BYTES: usize = 1 << 16;
/// The number of bytes used to detect the file type.
const TYPE_DETECTION_BYTES: usize = 8;

/// Magic bytes of binary files, each with advice for the user.
const BINARY_MAGIC: &[(&[u8], &str)] = &[
    (
        b"PK\x03\x04",
        "it is a workbook or an archive, not text: save the sheet as CSV",
    ),
    (
        b"\xd0\xcf\x11\xe0",
        "it is an old workbook, not text: save the sheet as CSV",
    ),
    (b"\x1f\x8b", "it is compressed: unpack it first"),
    (b"\x28\xb5\x2f\xfd", "it is compressed: unpack it first"),
    (b"%PDF", "it is a PDF, not text"),
];

/// How a file is encoded.
enum Encoding {
    /// UTF-8. `certain` is true once a byte order mark or a valid non-ASCII character has been seen.
    Utf8 { certain: bool },
    /// Windows-1252, the fallback for text that is not UTF-8 and has no byte order mark.
    Windows1252,
    /// The encoding that the byte order mark or the user specifies.
    Explicit(Decoder),
}

/// A reader that yields UTF-8 without a byte order mark.
#[expect(missing_debug_implementations, reason = "the decoder has none")]
pub struct DecodingReader<R> {
    source: R,
    encoding: Encoding,
    /// Bytes that are not decoded yet.
    raw: Vec<u8>,
    /// Decoded text. `read` has already returned its first `consumed` bytes.
    decoded: String,
    consumed: usize,
    lines: u64,
    is_at_eof: bool,
    guessed: Arc<AtomicBool>,
}

impl<R: Read> DecodingReader<R> {
    /// Creates a reader that detects the encoding from the first bytes of `source`.
    pub fn new(source: R) -> io::Result<Self> {
        Self::with(source, None)
    }

    /// Creates a reader that uses the encoding `named`, unless the first bytes show a byte order mark or UTF-16.
    pub fn with(mut source: R, named: Option<&'static encoding_rs::Encoding>) -> io::Result<Self> {
        let mut raw = vec![0; TYPE_DETECTION_BYTES];
        let mut have = 0;
        while let Some(room) = raw.get_mut(have..).filter(|room| !room.is_empty()) {
            match source.read(room) {
                Ok(0) => break,
                Ok(count) => have += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        raw.truncate(have);
        if let Some((_, message)) = BINARY_MAGIC.iter().find(|(head, _)| raw.starts_with(head)) {
            return Err(invalid_text_error(*message));
        }
        let stated = |encoding: &'static encoding_rs::Encoding| {
            Encoding::Explicit(encoding.new_decoder_without_bom_handling())
        };
        let (encoding, mark) = match *raw {
            [0xef, 0xbb, 0xbf, ..] => (Encoding::Utf8 { certain: true }, 3),
            [0xff, 0xfe, ..] => (stated(UTF_16LE), 2),
            [0xfe, 0xff, ..] => (stated(UTF_16BE), 2),
            // Recognize UTF-16 without a byte order mark by its zero bytes: the first two characters are ASCII in any
            // file that is read here.
            [first, 0, second, 0, ..] if first != 0 && second != 0 => (stated(UTF_16LE), 0),
            [0, first, 0, second, ..] if first != 0 && second != 0 => (stated(UTF_16BE), 0),
            _ => (named.map_or(Encoding::Utf8 { certain: false }, stated), 0),
        };
        raw.drain(..mark);
        Ok(Self {
            source,
            encoding,
            raw,
            decoded: String::new(),
            consumed: 0,
            lines: 1,
            is_at_eof: false,
            guessed: Arc::default(),
        })
    }

    /// A flag that is set once the reader falls back to Windows-1252.
    pub fn guessed(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.guessed)
    }

    /// Reads the next chunk from the source, and decodes it into `decoded`.
    fn decode_next_chunk(&mut self) -> io::Result<()> {
        self.decoded.clear();
        self.consumed = 0;
        let have = self.raw.len();
        self.raw.resize(have + READ_CHUNK_BYTES, 0);
        let read = self.source.read(&mut self.raw[have..]);
        self.raw
            .truncate(have + read.as_ref().copied().unwrap_or_default());
        match read {
            Ok(0) => self.is_at_eof = true,
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            Err(error) => return Err(error),
        }
        self.decode()?;
        let feeds = self.decoded.bytes().filter(|byte| *byte == b'\n').count();
        self.lines += u64::try_from(feeds).unwrap_or_default();
        Ok(())
    }

    fn decode(&mut self) -> io::Result<()> {
        match &mut self.encoding {
            Encoding::Explicit(decoder) => {
                let room = decoder
                    .max_utf8_buffer_length(self.raw.len())
                    .unwrap_or_default();
                self.decoded.reserve(room);
                let (_, _, wrong) =
                    decoder.decode_to_string(&self.raw, &mut self.decoded, self.is_at_eof);
                self.raw.clear();
                if wrong {
                    let name = decoder.encoding().name();
                    return Err(invalid_text_error(format!("it is not {name} throughout")));
                }
            }
            Encoding::Windows1252 => {
                let raw = mem::take(&mut self.raw);
                // Refuse text that has a UTF-8 lead byte followed by a continuation byte. Such a pair is rare in
                // Windows-1252, so the file probably mixes encodings.
                let is_other = |two: &[u8]| matches!(two, [0xc3..=0xf4, 0x80..=0xbf]);
                if raw.windows(2).any(is_other) {
                    return Err(invalid_text_error(
                        "it is neither UTF-8 nor Windows-1252 throughout: save it as UTF-8, or name its encoding (import --encoding)",
                    ));
                }
                self.decoded
                    .push_str(&WINDOWS_1252.decode_without_bom_handling(&raw).0);
            }
            Encoding::Utf8 { certain } => {
                let (good, rest_is_wrong) = match str::from_utf8(&self.raw) {
                    Ok(text) => (text.len(), false),
                    // An incomplete character at the end of the chunk is an error only at the end of the file, because
                    // its other bytes may be in the next chunk.
                    Err(error) => (
                        error.valid_up_to(),
                        error.error_len().is_some() || self.is_at_eof,
                    ),
                };
                let text = str::from_utf8(&self.raw[..good]).unwrap_or_default();
                *certain |= !text.is_ascii();
                self.decoded.push_str(text);
                self.raw.drain(..good);
                if rest_is_wrong && !self.raw.is_empty() {
                    if *certain {
                        let feeds = self.decoded.bytes().filter(|byte| *byte == b'\n').count();
                        let line = self.lines + u64::try_from(feeds).unwrap_or_default();
                        return Err(invalid_text_error(format!(
                            "line {line} is not UTF-8, and the text before it is"
                        )));
                    }
                    self.encoding = Encoding::Windows1252;
                    self.guessed.store(true, Ordering::Relaxed);
                    return self.decode();
                }
            }
        }
        Ok(())
    }
}

impl<R: Read> Read for DecodingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.consumed == self.decoded.len() && !(self.is_at_eof && self.raw.is_empty()) {
            self.decode_next_chunk()?;
        }
        let rest = &self.decoded.as_bytes()[self.consumed..];
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        self.consumed += count;
        Ok(count)
    }
}

fn invalid_text_error(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

/// The note for a file whose encoding was guessed.
pub const ENCODING_GUESSED: &str = "it is not UTF-8 and was read as Windows-1252; if characters are wrong, save it as UTF-8 or name its encoding (import --encoding)";

/// The name of a file in messages; `-` is stdin.
pub fn named(path: &Path) -> String {
    if path == Path::new("-") {
        "stdin".to_owned()
    } else {
        path.display().to_string()
    }
}

/// Opens a file for reading its raw bytes. The path `-` means stdin.
pub fn open(path: &Path) -> Result<Box<dyn Read>, CliError> {
    if path == Path::new("-") {
        return Ok(Box::new(io::stdin()));
    }
    match File::open(path) {
        Ok(file) => Ok(Box::new(file)),
        Err(source) => Err(unreadable(path, source)),
    }
}

/// Reads a whole file and decodes it to UTF-8. Prints a note if the encoding had to be guessed.
pub fn whole(path: &Path) -> Result<String, CliError> {
    if path.is_dir() {
        let reason = format!("{} is a directory, not a file", path.display());
        return Err(CliError::File(reason));
    }
    let wrong = |source| unreadable(path, source);
    let mut text = DecodingReader::new(open(path)?).map_err(wrong)?;
    let mut whole = String::new();
    text.read_to_string(&mut whole).map_err(wrong)?;
    if text.guessed.load(Ordering::Relaxed) {
        output::note(&format!("{}: {ENCODING_GUESSED}", named(path)));
    }
    Ok(whole)
}

/// The total size of the files, if all are regular files.
pub fn total_bytes<'a>(files: impl IntoIterator<Item = &'a Path>) -> Option<u64> {
    let sizes = files.into_iter().map(|path| fs::metadata(path).ok());
    sizes
        .map(|file| file.filter(fs::Metadata::is_file).map(|file| file.len()))
        .sum()
}

/// Converts an I/O error into the `CliError` for a file that has invalid content or cannot be read.
pub fn unreadable(path: &Path, source: io::Error) -> CliError {
    let name = named(path);
    if source.kind() == io::ErrorKind::InvalidData {
        return CliError::File(format!("{name}: {source}"));
    }
    CliError::Local {
        what: format!("cannot read {name}"),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives out a few bytes at a time, as a pipe may.
    struct ShortReader<'a>(&'a [u8], usize);

    impl Read for ShortReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let count = self.1.min(self.0.len()).min(buffer.len());
            buffer[..count].copy_from_slice(&self.0[..count]);
            self.0 = &self.0[count..];
            Ok(count)
        }
    }

    fn decode_in_chunks(bytes: &[u8], step: usize) -> Result<(String, bool), String> {
        let mut text =
            DecodingReader::new(ShortReader(bytes, step)).map_err(|error| error.to_string())?;
        let mut whole = String::new();
        text.read_to_string(&mut whole)
            .map_err(|error| error.to_string())?;
        Ok((whole, text.guessed.load(Ordering::Relaxed)))
    }

    fn encode_utf16_bytes(text: &str, to: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to).collect()
    }

    #[test]
    fn all_supported_encodings_decode_to_same_text() {
        let text = "name;city\r\nweb;Köln €😀\n".repeat(3);
        let marked = format!("\u{feff}{text}");
        let latin = text.replace('😀', "");
        let page = WINDOWS_1252.encode(&latin).0.into_owned();
        for (bytes, expected, guessed) in [
            (text.clone().into_bytes(), &text, false),
            (marked.clone().into_bytes(), &text, false),
            (encode_utf16_bytes(&marked, u16::to_le_bytes), &text, false),
            (encode_utf16_bytes(&marked, u16::to_be_bytes), &text, false),
            (encode_utf16_bytes(&text, u16::to_le_bytes), &text, false),
            (encode_utf16_bytes(&text, u16::to_be_bytes), &text, false),
            (page, &latin, true),
            (Vec::new(), &String::new(), false),
            (b"a".to_vec(), &"a".to_owned(), false),
        ] {
            for step in [1, 3, 7, READ_CHUNK_BYTES] {
                assert_eq!(
                    decode_in_chunks(&bytes, step),
                    Ok((expected.clone(), guessed)),
                    "{step}"
                );
            }
        }
    }

    #[test]
    fn binary_or_misencoded_file_is_rejected_with_reason() {
        for (bytes, message) in [
            (
                &b"PK\x03\x04\x14\x00\x00\x00\x08"[..],
                "save the sheet as CSV",
            ),
            (b"\x1f\x8b\x08\x00\x00\x00\x00\x00", "compressed"),
            ("Köln\nK\u{f6}ln".as_bytes(), ""),
            (b"K\xc3\xb6ln\nK\xf6ln\n", "line 2 is not UTF-8"),
            (b"\xff\xfea\x00\x00\xd8b\x00", "UTF-16"),
            (b"Gi\xeb B\xc3\xa2n\xc3\xa2 and more", "neither UTF-8"),
        ] {
            match decode_in_chunks(bytes, 5) {
                Ok(_) => assert_eq!(message, "", "{bytes:?}"),
                Err(error) => assert!(!message.is_empty() && error.contains(message), "{error}"),
            }
        }
    }
}
