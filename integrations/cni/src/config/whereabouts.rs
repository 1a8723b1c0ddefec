//! Parses whereabouts' range syntax: `range`, `range_start`, `range_end`, `exclude` and `gateway`, in `ipRanges` or at
//! the top level of `ipam`.

use ipam_types::prefix::{Address, Family, Prefix};

use super::fields::JsonFieldReader;
use super::host_local::{parse_address, usable_address_bounds};
use super::range::SubnetRange;
use crate::failure::CniError;

/// Keys that tune whereabouts' own datastore, logs, leader election and reconciler.
pub(crate) const IGNORED_WHEREABOUTS_KEYS: &[&str] = &[
    "datastore",
    "etcd_ca_cert_file",
    "etcd_cert_file",
    "etcd_host",
    "etcd_key_file",
    "etcd_password",
    "etcd_username",
    "kubernetes",
    "leader_lease_duration",
    "leader_renew_deadline",
    "leader_retry_period",
    "log_file",
    "log_level",
    "reconciler_cron_expression",
    "sleep_for_race",
];

/// A range as it appears in the configuration.
#[derive(Debug, Clone, Default)]
pub(crate) struct RawRange {
    pub(crate) range: String,
    pub(crate) range_start: Option<String>,
    pub(crate) range_end: Option<String>,
    pub(crate) exclude: Vec<String>,
    /// The range's own gateway, which overrides the gateway at the top level of `ipam`.
    pub(crate) gateway: Option<String>,
}

impl RawRange {
    /// Takes the keys of a range, at the top of `ipam` or in an entry of `ipRanges`.
    pub(super) fn take(fields: &mut JsonFieldReader) -> Result<Self, CniError> {
        let mut exclude: Vec<String> = fields.take("exclude")?.unwrap_or_default();
        exclude.retain(|text| !text.is_empty());
        Ok(Self {
            range: fields.take("range")?.unwrap_or_default(),
            range_start: fields.take("range_start")?,
            range_end: fields.take("range_end")?,
            exclude,
            gateway: None,
        })
    }

    /// Parses an entry of `ipRanges`. Also accepts host-local's names for the bounds, `rangeStart` and `rangeEnd`.
    pub(super) fn from_ip_ranges_entry(mut fields: JsonFieldReader) -> Result<Self, CniError> {
        let written = Self::take(&mut fields)?;
        let written = Self {
            range_start: written.range_start.or(fields.take("rangeStart")?),
            range_end: written.range_end.or(fields.take("rangeEnd")?),
            gateway: fields.take("gateway")?,
            ..written
        };
        fields.reject_unread_keys(IGNORED_WHEREABOUTS_KEYS)?;
        Ok(written)
    }

    /// The first and last address of each exclusion, which is an address, a CIDR or `FIRST-LAST`.
    pub(super) fn parse_exclusions(&self) -> Result<Vec<(Address, Address)>, String> {
        let exclusions = self.exclude.iter().map(|text| {
            if let Some((first, last)) = text.split_once('-') {
                let (first, last) = (
                    parse_address("exclude", first)?,
                    parse_address("exclude", last)?,
                );
                if first > last || Family::of(first) != Family::of(last) {
                    return Err(format!(
                        "exclude: {text:?} is not an ascending range of one family"
                    ));
                }
                return Ok((first, last));
            }
            let (block, _) =
                parse_loose_cidr(text).map_err(|problem| format!("exclude: {problem}"))?;
            Ok((block.first(), block.last()))
        });
        exclusions.collect()
    }

    /// Validates the range. The bounds default to the whole subnet. `range` may be `FIRST-LAST/LENGTH`.
    pub(crate) fn to_subnet_range(&self, gateway: Option<Address>) -> Result<SubnetRange, String> {
        let (start, block) = match self.range.split_once('-') {
            Some((start, block)) => (Some(start), block),
            None => (None, self.range.as_str()),
        };
        if !block.contains('/') {
            return Err(format!("{block:?} is not a CIDR such as 10.0.0.0/24"));
        }
        let (subnet, stated) = parse_loose_cidr(block)?;
        let (usable_first, usable_last) = usable_address_bounds(subnet);
        let bound = |field: &str, text: Option<&str>, default: Address| {
            let stated = text.map(|text| parse_address(field, text)).transpose()?;
            let bound = stated.unwrap_or(default);
            if subnet.contains_address(bound) {
                Ok(bound.clamp(usable_first, usable_last))
            } else {
                Err(format!("{field} {bound} not in network {subnet}"))
            }
        };
        let first = bound(
            "range_start",
            start.or(self.range_start.as_deref()),
            subnet.first(),
        )?;
        let last = match start {
            Some(_) => stated.min(usable_last),
            None => bound("range_end", self.range_end.as_deref(), subnet.last())?,
        };
        if first > last {
            return Err(format!("range_start {first} is after range_end {last}"));
        }
        let own = self
            .gateway
            .as_deref()
            .map(|text| parse_address("gateway", text));
        let own = own.transpose()?;
        Ok(SubnetRange {
            subnet,
            first,
            last,
            gateway: own
                .or(gateway)
                .filter(|gateway| Family::of(*gateway) == subnet.family()),
            prefers_pool_gateway: false,
            exclude: self.parse_exclusions()?,
        })
    }
}

/// Parses a CIDR that may have host bits set, and returns its network and its address.
fn parse_loose_cidr(text: &str) -> Result<(Prefix, Address), String> {
    let wrong = || format!("{text:?} is not a CIDR such as 10.0.0.0/24");
    let (first, length) = text.split_once('/').unwrap_or((text, ""));
    let address = parse_address("range", first).map_err(|_| wrong())?;
    let whole = Prefix::single(address).length();
    let length = if length.is_empty() {
        whole
    } else {
        length.parse().map_err(|_| wrong())?
    };
    let block = Prefix::around(address, length).ok_or_else(wrong)?;
    Ok((block, address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_defaults_match_whereabouts() {
        for (range, start, end, expected) in [
            (
                "192.168.2.225/28",
                None,
                None,
                "192.168.2.225-192.168.2.238",
            ),
            ("10.0.0.5-10.0.0.9/24", None, None, "10.0.0.5-10.0.0.9"),
            (
                "10.0.0.0/24",
                Some("10.0.0.7"),
                Some("10.0.0.9"),
                "10.0.0.7-10.0.0.9",
            ),
            ("2001:db8::/126", None, None, "2001:db8::1-2001:db8::3"),
            (
                "10.0.0.0/24",
                Some("10.0.1.7"),
                None,
                "range_start 10.0.1.7 not in network 10.0.0.0/24",
            ),
            (
                "10.0.0.9-10.0.0.5/24",
                None,
                None,
                "range_start 10.0.0.9 is after range_end 10.0.0.5",
            ),
            ("", None, None, "\"\" is not a CIDR such as 10.0.0.0/24"),
            (
                "10.0.0.0",
                None,
                None,
                "\"10.0.0.0\" is not a CIDR such as 10.0.0.0/24",
            ),
            ("10.0.0.4/31", None, None, "10.0.0.4-10.0.0.5"),
            ("10.0.0.5-10.0.0.5/32", None, None, "10.0.0.5-10.0.0.5"),
            ("fd00::5/128", None, None, "fd00::5-fd00::5"),
        ] {
            let written = RawRange {
                range: range.to_owned(),
                range_start: start.map(str::to_owned),
                range_end: end.map(str::to_owned),
                ..RawRange::default()
            };
            let actual = match written.to_subnet_range(None) {
                Ok(range) => range.to_string(),
                Err(problem) => problem,
            };
            assert_eq!(actual, expected);
        }
    }
}
