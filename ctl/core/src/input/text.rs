//! Decodes text files to UTF-8, from the encoding that a byte order mark or the user names, or else that chardetng guesses.

use std::fs::{self, File};
use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Decoder, Encoding, UTF_8};

use crate::failure::CliError;
use crate::output;

/// The number of bytes that are decoded at once, and from which an encoding is guessed.
const CHUNK_BYTES: usize = 1 << 16;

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

/// The advice for text in the wrong encoding, if the command has no flag `--encoding`.
pub const SAVE_AS_UTF_8: &str = "save it as UTF-8";

/// A reader that yields UTF-8 without a byte order mark.
#[expect(missing_debug_implementations, reason = "the decoder has none")]
pub struct DecodingReader<R> {
    source: R,
    /// `None` while the text is ASCII, which says nothing about its encoding.
    decoder: Option<Decoder>,
    /// The first line that is not UTF-8, if the encoding was guessed.
    guessed_line: Option<usize>,
    is_at_start: bool,
    is_at_end: bool,
    decoded: Cursor<Vec<u8>>,
    /// The line on which the next chunk begins.
    line: usize,
    advice: &'static str,
}

impl<R: Read> DecodingReader<R> {
    /// Creates a reader. A byte order mark overrides the encoding `named`. `advice` tells the user what to do if the
    /// encoding is wrong.
    pub fn new(source: R, named: Option<&'static Encoding>, advice: &'static str) -> Self {
        Self {
            source,
            decoder: named.map(Encoding::new_decoder),
            guessed_line: None,
            is_at_start: true,
            is_at_end: false,
            decoded: Cursor::default(),
            line: 1,
            advice,
        }
    }

    /// The note for the user, if the text so far was read in a guessed encoding other than Unicode.
    pub fn guess_note(&self) -> Option<String> {
        note_on_guess(
            self.decoder.as_ref()?.encoding(),
            self.guessed_line?,
            self.advice,
        )
    }

    fn read_chunk(&mut self, raw: &mut Vec<u8>) -> io::Result<()> {
        let mut chunk = self.source.by_ref().take(CHUNK_BYTES as u64);
        self.is_at_end = chunk.read_to_end(raw)? < CHUNK_BYTES;
        Ok(())
    }

    fn decode_next_chunk(&mut self) -> io::Result<Vec<u8>> {
        let (mut raw, advice) = (Vec::new(), self.advice);
        self.read_chunk(&mut raw)?;
        let is_first = std::mem::take(&mut self.is_at_start);
        let binary = BINARY_MAGIC.iter().find(|(head, _)| raw.starts_with(head));
        if let Some((_, message)) = binary.filter(|_| is_first) {
            return Err(invalid_text_error(*message));
        }
        if self.decoder.is_none() && !raw.is_ascii() {
            // The first character that is not ASCII may be the chunk's last, and the guess needs more of them.
            if !self.is_at_end {
                self.read_chunk(&mut raw)?;
            }
            self.decoder = Some(guess_encoding(&raw).new_decoder());
            self.guessed_line = Some(self.line + leading_utf8_lines(&raw));
        }
        if let Some(decoder) = &mut self.decoder {
            let room = decoder.max_utf8_buffer_length(raw.len());
            let mut text = String::with_capacity(room.unwrap_or_default());
            let (_, _, is_malformed) = decoder.decode_to_string(&raw, &mut text, self.is_at_end);
            if is_malformed {
                let before = text.split(char::REPLACEMENT_CHARACTER).next();
                let line = self.line + before.unwrap_or_default().matches('\n').count();
                let name = decoder.encoding().name();
                return Err(invalid_text_error(format!(
                    "line {line} is not {name}: correct that line, or {advice}"
                )));
            }
            raw = text.into_bytes();
        }
        if is_first && raw.iter().take(8).any(|byte| *byte == 0) {
            return Err(invalid_text_error(format!(
                "it is not text, or it is UTF-16 without a byte order mark: {advice}"
            )));
        }
        self.line += raw.split(|byte| *byte == b'\n').count() - 1;
        Ok(raw)
    }
}

impl<R: Read> Read for DecodingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoded.fill_buf()?.is_empty() && !self.is_at_end {
            self.decoded = Cursor::new(self.decode_next_chunk()?);
        }
        self.decoded.read(buffer)
    }
}

/// Guesses the encoding of `text` from the 64 KiB that begin with its first byte that is not ASCII.
pub fn guess_encoding(text: &[u8]) -> &'static Encoding {
    let sample = text.get(..Encoding::ascii_valid_up_to(text) + CHUNK_BYTES);
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(sample.unwrap_or(text), sample.is_none());
    detector.guess(None, Utf8Detection::Allow)
}

/// The number of lines before the first one that is not UTF-8.
pub fn leading_utf8_lines(text: &[u8]) -> usize {
    text[..Encoding::utf8_valid_up_to(text)]
        .split(|byte| *byte == b'\n')
        .count()
        - 1
}

/// The note for a file that was read in the `guessed` encoding, because `line` is not UTF-8. Unicode needs none, because
/// it is not mistaken.
pub fn note_on_guess(guessed: &'static Encoding, line: usize, advice: &str) -> Option<String> {
    let name = guessed.name();
    (guessed.output_encoding() != UTF_8).then(|| {
        format!("line {line} is not UTF-8, so the file was read as {name}; if characters are wrong, {advice}")
    })
}

fn invalid_text_error(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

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
    let mut text = DecodingReader::new(open(path)?, None, SAVE_AS_UTF_8);
    let mut whole = String::new();
    text.read_to_string(&mut whole).map_err(wrong)?;
    if let Some(note) = text.guess_note() {
        output::note(&format!("{}: {note}", named(path)));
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

    /// The text, and whether the user gets a note.
    fn decode(bytes: &[u8], named: &str) -> Result<(String, bool), String> {
        let named = Encoding::for_label(named.as_bytes());
        let mut text = DecodingReader::new(bytes, named, SAVE_AS_UTF_8);
        let mut whole = String::new();
        text.read_to_string(&mut whole)
            .map_err(|error| error.to_string())?;
        Ok((whole, text.guess_note().is_some()))
    }

    fn utf16(text: &str, to: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to).collect()
    }

    #[test]
    fn unicode_is_read_without_a_note() {
        for text in ["", "a", &"name;city\r\nweb;Köln €😀\n".repeat(9_000)] {
            let marked = format!("\u{feff}{text}");
            for (bytes, named) in [
                (text.as_bytes().to_vec(), ""),
                (marked.as_bytes().to_vec(), ""),
                (marked.as_bytes().to_vec(), "gbk"),
                (utf16(&marked, u16::to_le_bytes), ""),
                (utf16(&marked, u16::to_be_bytes), ""),
                (utf16(text, u16::to_le_bytes), "utf-16le"),
            ] {
                assert!(
                    decode(&bytes, named) == Ok((text.to_owned(), false)),
                    "{named}"
                );
            }
        }
    }

    #[test]
    fn code_page_is_guessed_wherever_the_first_special_character_is() {
        for (label, words) in [
            ("windows-1251", "Принтер в бухгалтерии"),
            ("windows-1250", "Tiskárna v účtárně, třetí patro"),
            ("windows-1252", "Drucker „Weiß“"),
            ("windows-1252", "côté\u{a0}: imprimante"),
            ("gbk", "财务部打印机，三楼办公室"),
            ("shift_jis", "経理部のプリンター"),
        ] {
            let encoding = Encoding::for_label(label.as_bytes()).unwrap();
            for before in [0, CHUNK_BYTES - 2, CHUNK_BYTES - 1, 3 * CHUNK_BYTES] {
                let text = format!("{},{words}\n", "x".repeat(before));
                let bytes = encoding.encode(&text).0;
                assert!(
                    decode(&bytes, "") == Ok((text.clone(), true)),
                    "{words}, {before}"
                );
                assert!(
                    decode(&bytes, label) == Ok((text.clone(), false)),
                    "{words}"
                );
            }
        }
    }

    #[test]
    fn note_names_the_line_that_rules_out_utf_8() {
        for lines_before in [0, CHUNK_BYTES] {
            let bytes = [
                "a\n".repeat(lines_before).as_bytes(),
                b"K\xc3\xb6ln\nK\xf6ln\n",
            ]
            .concat();
            let mut text = DecodingReader::new(&bytes[..], None, SAVE_AS_UTF_8);
            text.read_to_string(&mut String::new()).unwrap();
            let (note, line) = (text.guess_note().unwrap(), lines_before + 2);
            assert!(
                note.starts_with(&format!("line {line} is not UTF-8, so")),
                "{note}"
            );
        }
    }

    #[test]
    fn binary_or_misencoded_file_is_rejected_with_reason() {
        let mixed = ["Köln\n".repeat(30_000).as_bytes(), b"K\xf6ln\n"].concat();
        for (bytes, message) in [
            (
                &b"PK\x03\x04\x14\x00\x00\x00\x08"[..],
                "save the sheet as CSV",
            ),
            (b"\x1f\x8b\x08\x00\x00\x00\x00\x00", "compressed"),
            (
                &mixed,
                "line 30001 is not UTF-8: correct that line, or save it as UTF-8",
            ),
            (b"\xef\xbb\xbfK\xc3\xb6ln\nK\xf6ln\n", "line 2 is not UTF-8"),
            (b"\xff\xfea\x00\x00\xd8b\x00", "line 1 is not UTF-16LE"),
            (b"a\x00b\x00", "UTF-16 without a byte order mark"),
        ] {
            let error = decode(bytes, "").unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}
