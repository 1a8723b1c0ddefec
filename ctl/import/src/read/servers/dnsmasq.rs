//! Takes the hosts and ranges from a file that `ipamctl publish` wrote for dnsmasq.

use std::path::Path;

use api::host_labels::{parse_dns_name, parse_mac};
use ctl_servers::dnsmasq::{FORMER_RANGE_PREFIX, parse_needed_range};
use ctl_servers::source::Location;

use crate::facts::servers::{HostFact, HostSource, ServerFacts, SubnetFact};

pub(super) fn read_dnsmasq_hosts(path: &Path, text: &str) -> Result<ServerFacts, String> {
    let mut facts = ServerFacts::default();
    for (text, line) in text.lines().map(str::trim).zip(1..) {
        let (at, fields) = (
            Location {
                line,
                ..Location::start_of(path)
            },
            text.split(','),
        );
        if let Some((prefix, range)) = parse_needed_range(text) {
            match facts.subnets.last_mut().filter(|it| it.prefix == prefix) {
                Some(subnet) => subnet.ranges.push(range),
                None => facts.subnets.push(SubnetFact {
                    ranges: vec![range],
                    ..SubnetFact::new(&at, prefix)
                }),
            }
        }
        if text.is_empty()
            || ["#", "tag:", FORMER_RANGE_PREFIX]
                .iter()
                .any(|it| text.starts_with(it))
        {
            continue;
        }
        let address = fields.clone().nth(1).and_then(|it| it.parse().ok());
        let address = address.ok_or_else(|| format!("{at}: the host has no address"))?;
        let name = fields
            .clone()
            .find_map(|it| parse_dns_name(it).ok())
            .unwrap_or_default();
        let mac = fields.clone().find_map(|it| parse_mac(it).ok());
        facts.hosts.push((
            address,
            HostFact {
                mac,
                ..HostFact::new(&at, HostSource::Reservation, &name)
            },
        ));
    }
    Ok(facts)
}
