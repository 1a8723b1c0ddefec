//! Reads short text files that people edit, such as configuration and tokens, in the encodings that their editors produce.

use std::fs;
use std::io;
use std::path::Path;

/// Reads a file in UTF-8 or UTF-16, without its byte order mark.
///
/// # Errors
/// It cannot be read, or is in another encoding.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    decode(fs::read(path)?)
}

/// Says why a file could not be read. A missing file is called missing.
pub(crate) fn unreadable(path: &Path, error: &io::Error) -> String {
    let path = path.display();
    match error.kind() {
        io::ErrorKind::NotFound => format!("cannot read {path}: the file is missing ({error})"),
        _ => format!("cannot read {path}: {error}"),
    }
}

fn decode(bytes: Vec<u8>) -> io::Result<String> {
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
    fn a_file_is_read_as_editors_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let told = |bytes: &[u8]| {
            fs::write(file.path(), bytes).unwrap();
            read(file.path()).ok()
        };
        let wide = |of: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}a = 1\n".encode_utf16().flat_map(of).collect()
        };
        let expected = Some("a = 1\n".to_owned());
        assert_eq!(told(b"a = 1\n"), expected);
        assert_eq!(told(b"\xef\xbb\xbfa = 1\n"), expected);
        assert_eq!(told(&wide(u16::to_le_bytes)), expected);
        assert_eq!(told(&wide(u16::to_be_bytes)), expected);
        assert_eq!(told(b"# caf\xe9\n"), None);
    }
}
