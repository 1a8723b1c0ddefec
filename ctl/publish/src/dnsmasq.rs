//! Drafts dnsmasq's `dhcp-hostsfile` and `dhcp-optsfile`, which it reads again on SIGHUP.
//!
//! dnsmasq guesses the meaning of each field. A host name has a dot and ends in no number, so it is never taken for a keyword, a
//! lease time or an address.

use std::collections::BTreeMap;
use std::path::Path;

use allocator::prefix::Prefix;

use crate::dhcp::DhcpSubnet;
use crate::draft::FileDraft;

pub(crate) fn render_dnsmasq_files<'a>(
    file: &'a Path,
    options_file: &'a Path,
    lease_seconds: u32,
    subnets: &BTreeMap<Prefix, DhcpSubnet<'_>>,
) -> Vec<FileDraft<'a>> {
    let (mut hosts, mut options) = (
        FileDraft::new(file, None),
        FileDraft::new(options_file, None),
    );
    // A merge of pools removes tags, but no host.
    options.has_removal_limit = false;
    for host in subnets.values().flat_map(|subnet| &subnet.hosts) {
        hosts.push(format_args!("{},{},", host.mac, host.address));
        if let Some(name) = host.name {
            hosts.push(format_args!("{name},"));
        }
        hosts.push(format_args!("{lease_seconds}\n"));
    }
    for (prefix, subnet) in subnets {
        // The operator's `dhcp-range` sets this tag. dnsmasq 2.90 aborts on SIGHUP once it has served a host that sets one.
        let tag = format!("ipamd-{}-{}", prefix.first(), prefix.length());
        let values = subnet.options;
        // Without this option, even an empty one, dnsmasq names itself as the gateway.
        let gateway = values.gateway.map(|address| format!(",{address}"));
        let gateway = gateway.unwrap_or_default();
        options.push(format_args!("tag:{tag},option:router{gateway}\n"));
        if !values.name_servers.is_empty() {
            let list = values.name_server_list();
            options.push(format_args!("tag:{tag},option:dns-server,{list}\n"));
        }
        if let Some(domain) = values.domain {
            options.push(format_args!("tag:{tag},option:domain-name,\"{domain}\"\n"));
        }
    }
    vec![options, hosts]
}
