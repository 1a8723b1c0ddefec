//! Turns one input into the files of a parser. A line `--- NAME` starts another file.

use std::fs;
use std::path::PathBuf;

use ctl_servers::source::from_bytes;
use memchr::memmem;
use tempfile::TempDir;

const SEPARATOR: &[u8] = b"\n--- ";
/// Each statement that includes a file has one of these.
const INCLUDE_KEYWORDS: [&str; 4] = ["include", "conf-", "dhcp-hosts", "dhcp-opts"];

/// A temporary directory with the file `main`, and the file `part` for it to include.
pub(super) struct InputFiles(TempDir);

impl InputFiles {
    /// `None` if a file might include one from outside the directory.
    pub(super) fn write(input: &[u8]) -> Option<Self> {
        let (main, others) = split(input);
        let part = others.iter().find(|(name, _)| *name == b"part");
        let directory = tempfile::tempdir().expect("a temporary directory");
        for (name, bytes) in [("main", main)]
            .into_iter()
            .chain(part.map(|it| ("part", it.1)))
        {
            if may_include_outside(bytes) {
                return None;
            }
            fs::write(directory.path().join(name), bytes).expect("writing a temporary file");
        }
        Some(Self(directory))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }
}

/// A name and a content.
pub(super) type NamedFile<'a> = (&'a [u8], &'a [u8]);

/// The first file, which has no name, and the others.
pub(super) fn split(mut input: &[u8]) -> (&[u8], Vec<NamedFile<'_>>) {
    let mut others = Vec::new();
    while let Some(at) = memmem::rfind(input, SEPARATOR) {
        let mut parts = input[at + SEPARATOR.len()..].splitn(2, |byte| *byte == b'\n');
        others.push((
            parts.next().unwrap_or_default(),
            parts.next().unwrap_or_default(),
        ));
        input = &input[..at];
    }
    others.reverse();
    (input, others)
}

/// A path leaves its directory only with `..` or a leading slash. No reader decodes escapes in a path, but dhcpd's joins a word
/// with the string after it.
fn may_include_outside(bytes: &[u8]) -> bool {
    let text = from_bytes(bytes).to_ascii_lowercase();
    let joined = text.replace('"', "");
    let starts_path = |pair: &[u8]| pair[1] == b'/' && !pair[0].is_ascii_alphanumeric();
    INCLUDE_KEYWORDS.iter().any(|it| joined.contains(it))
        && (joined.contains("..") || text.as_bytes().windows(2).any(starts_path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_cannot_include_a_file_outside_its_directory() {
        for text in [
            "$INCLUDE /a",
            "conf-dir=..",
            "dhcp-hostsfile=/a",
            "dhcp-optsdir=\"/a\"",
            "$include (\n../a )",
            "<?\"/a\" include?>",
            "inc\"lude\" .\".\";",
            "$INCLUDE part\n--- part\n$INCLUDE /a",
        ] {
            assert!(InputFiles::write(text.as_bytes()).is_none(), "{text}");
        }
        let utf16 = "\u{feff}$INCLUDE /a"
            .encode_utf16()
            .flat_map(u16::to_le_bytes);
        assert!(InputFiles::write(&utf16.collect::<Vec<_>>()).is_none());
        let files = InputFiles::write(b"$INCLUDE part ; 10.0.0.0/8\n--- part\na").unwrap();
        assert_eq!(fs::read(files.path("part")).unwrap(), b"a");
    }
}
