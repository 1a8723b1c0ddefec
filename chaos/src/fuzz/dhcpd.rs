//! Fuzz target for `dhcpd.conf`, as `ipamctl import` reads it.

use super::files::InputFiles;
use super::sheets::checked_plan;

/// The importer recognizes the format by this statement, whatever follows.
const FIRST_LINE: &[u8] = b"default-lease-time 600;\n";

/// Comments between the lines must not change the plan.
pub(super) fn fuzz_dhcpd_conf(input: &[u8]) -> bool {
    let plan_of = |text: &[u8]| checked_plan(&InputFiles::write(&[FIRST_LINE, text].concat())?);
    // A file with a syntax error is read as any text, which has no comments and gives no pools.
    let Some(plan) = plan_of(input).filter(|it| !it.pools.is_empty()) else {
        return false;
    };
    let lines: Vec<&[u8]> = input.split(|byte| *byte == b'\n').collect();
    let commented = lines.join(b"\n#};\"\n".as_slice());
    assert_eq!(plan_of(&commented), Some(plan), "comments change nothing");
    true
}
