//! Reads short text files that people edit, such as configuration and tokens, in the encodings that their editors produce.

use std::fs;
use std::io;
use std::path::Path;

/// Reads a file in UTF-8 or UTF-16, without its byte order mark.
///
/// # Errors
/// The file cannot be read, or is in another encoding.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    decode_utf8_or_utf16(fs::read(path)?)
}

/// Formats the error message for a file that could not be read. If the file does not exist, the message says so in
/// plain words.
pub(crate) fn describe_read_error(path: &Path, error: &io::Error) -> String {
    let path = path.display();
    match error.kind() {
        io::ErrorKind::NotFound => format!("cannot read {path}: the file is missing ({error})"),
        _ => format!("cannot read {path}: {error}"),
    }
}

fn decode_utf8_or_utf16(bytes: Vec<u8>) -> io::Result<String> {
    let wide = |of: fn([u8; 2]) -> u16, bytes: &[u8]| {
        let units: Vec<u16> = bytes
            .chunks(2)
            .map(|pair| of([pair[0], *pair.get(1).unwrap_or(&0)]))
            .collect();
        String::from_utf16(&units).ok()
    };
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => wide(u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => wide(u16::from_be_bytes, rest),
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        _ => String::from_utf8(bytes).ok(),
    };
    text.ok_or_else(|| {
        let reason = "it is not in UTF-8; save it in that encoding";
        io::Error::new(io::ErrorKind::InvalidData, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_read_with_a_byte_order_mark_or_in_utf_16() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let decoded = |bytes: &[u8]| {
            fs::write(file.path(), bytes).unwrap();
            read_text(file.path()).ok()
        };
        let wide = |of: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}a = 1\n".encode_utf16().flat_map(of).collect()
        };
        let expected = Some("a = 1\n".to_owned());
        assert_eq!(decoded(b"a = 1\n"), expected);
        assert_eq!(decoded(b"\xef\xbb\xbfa = 1\n"), expected);
        assert_eq!(decoded(&wide(u16::to_le_bytes)), expected);
        assert_eq!(decoded(&wide(u16::to_be_bytes)), expected);
        assert_eq!(decoded(b"# caf\xe9\n"), None);
    }
}
