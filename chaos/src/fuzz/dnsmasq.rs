//! Fuzz target for dnsmasq's configuration, as `ipamctl import` reads it.

use super::files::InputFiles;
use super::sheets::checked_plan;

/// The importer recognizes the format if most lines are like this one.
const TYPICAL_LINE: &[u8] = b"dhcp-option=19,0\n";

/// Comments between the lines must not change the plan.
pub(super) fn fuzz_dnsmasq_conf(input: &[u8]) -> bool {
    let lines: Vec<&[u8]> = input.split(|byte| *byte == b'\n').collect();
    let start = TYPICAL_LINE.repeat(lines.len() + 1);
    let plan_of = |text: &[u8]| checked_plan(&InputFiles::write(&[&start, text].concat())?);
    // A file with a syntax error is read as any text, which gives no pools.
    let Some(plan) = plan_of(input).filter(|it| !it.pools.is_empty()) else {
        return false;
    };
    let commented = lines.join(b"\n#dhcp-host=10.0.0.9,\"\n".as_slice());
    assert_eq!(plan_of(&commented), Some(plan), "comments change nothing");
    true
}
