//! Drafts the value of `subnet4` in the configuration of `kea-dhcp4`. No value needs JSON escapes (invariant 2).

use std::collections::BTreeMap;
use std::path::Path;

use allocator::command::Range;
use allocator::prefix::Prefix;

use crate::dhcp::{DhcpOptions, DhcpSubnet, ipv4_to_u32};
use crate::draft::FileDraft;

/// Kea reads 0 as "choose an id", and refuses 2^32 − 1.
const SUBNET_ID_MAX: u32 = u32::MAX - 1;

pub(crate) fn render_kea_subnets<'a>(
    file: &'a Path,
    lease_seconds: u32,
    subnets: &BTreeMap<Prefix, DhcpSubnet<'_>>,
) -> FileDraft<'a> {
    let separator = |index: usize| if index == 0 { "\n" } else { ",\n" };
    let mut draft = FileDraft::new(file, None);
    draft.push(format_args!("["));
    for (index, (prefix, subnet)) in subnets.iter().enumerate() {
        // Leases refer to the id. The network address needs no stored state, and survives a pool's rename.
        let id = ipv4_to_u32(prefix.first()).clamp(1, SUBNET_ID_MAX);
        draft.push(format_args!(
            r#"{}{{"subnet": "{prefix}", "id": {id}, "valid-lifetime": {lease_seconds}, {}, "pools": ["#,
            separator(index),
            format_kea_options(subnet.options)
        ));
        for (index, Range { first, last }) in subnet.ranges.iter().enumerate() {
            let separator = separator(index);
            draft.push(format_args!(r#"{separator}{{"pool": "{first} - {last}"}}"#));
        }
        draft.push(format_args!("\n], \"reservations\": ["));
        for (index, host) in subnet.hosts.iter().enumerate() {
            let (separator, mac, address) = (separator(index), host.mac, host.address);
            draft.push(format_args!(
                r#"{separator}{{"hw-address": "{mac}", "ip-address": "{address}""#
            ));
            if let Some(name) = host.name {
                draft.push(format_args!(r#", "hostname": "{name}""#));
            }
            if host.options != subnet.options {
                draft.push(format_args!(", {}", format_kea_options(host.options)));
            }
            draft.push(format_args!("}}"));
        }
        draft.push(format_args!("\n]}}"));
    }
    draft.push(format_args!("\n]\n"));
    draft
}

fn format_kea_options(options: DhcpOptions<'_>) -> String {
    let gateway = options.gateway.map(|address| address.to_string());
    let values = [
        ("routers", gateway.unwrap_or_default()),
        ("domain-name-servers", options.name_server_list()),
        ("domain-name", options.domain.unwrap_or_default().to_owned()),
    ];
    let set = values.iter().filter(|(_, value)| !value.is_empty());
    let objects = set.map(|(name, value)| format!(r#"{{"name": "{name}", "data": "{value}"}}"#));
    format!(
        r#""option-data": [{}]"#,
        objects.collect::<Vec<_>>().join(", ")
    )
}
