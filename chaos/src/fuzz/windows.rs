//! Fuzz target for the XML of Windows' `Export-DhcpServer`, as `ipamctl import` reads it.

use super::files::{InputFiles, split};
use super::sheets::checked_plan;

/// The importer recognizes the format by this empty export, whatever follows.
const FIRST_LINE: &str = "\u{feff}<DHCPServer/>\n";

/// UTF-8 and UTF-16 must give the same plan.
pub(super) fn fuzz_windows_export(input: &[u8]) -> bool {
    let plan_of = |bytes: &[u8]| checked_plan(&InputFiles::write(bytes)?);
    let text = format!("{FIRST_LINE}{}", String::from_utf8_lossy(input));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    // A file with a syntax error is read as any text, which gives no pools.
    let Some(plan) = plan_of(text.as_bytes()).filter(|it| !it.pools.is_empty()) else {
        return false;
    };
    // The separator of a second file has other bytes in UTF-16.
    if split(text.as_bytes()).1.is_empty() && split(&utf16).1.is_empty() {
        assert_eq!(plan_of(&utf16), Some(plan), "the encoding changes nothing");
    }
    true
}
