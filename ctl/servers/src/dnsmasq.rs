//! Reads back what `ipamctl publish` wrote for dnsmasq.

use ipam_types::command::Range;
use ipam_types::prefix::Prefix;

/// The start of a placeholder line in dnsmasq's hosts file. The line blocks an address that has left a dynamic range.
pub const FORMER_RANGE_PREFIX: &str = "id:ipamd-former-";

/// The subnet and the dynamic range in a `# needs:` line of the options file.
pub fn parse_needed_range(line: &str) -> Option<(Prefix, Range)> {
    let mut fields = line
        .strip_prefix("# needs: dhcp-range=set:ipamd-")?
        .split(',');
    let subnet = fields.next()?.replace('-', "/").parse().ok()?;
    Some((
        subnet,
        api::address_range(&format!("{}-{}", fields.next()?, fields.next()?))?,
    ))
}
