//! Reads short text files that people edit, such as configuration and tokens, in the encodings that their editors produce.

use std::fs;
use std::io;
use std::path::Path;

/// Reads a file in UTF-8 or UTF-16, without its byte order mark.
///
/// # Errors
/// The file cannot be read, or is in another encoding.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed {
        let reason = "it is not in UTF-8; save it in that encoding";
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    Ok(text.into_owned())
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
