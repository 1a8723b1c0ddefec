//! Validates and edits the network configuration (routes, DNS, MTU, parameters) that a pool returns with its claims.

use alloc::format;
use alloc::sync::Arc;
use core::fmt::Display;

use crate::state::validation::FieldProblems;
use crate::types::{
    ADVMSS_MAX, DNS_ENTRIES_MAX, DNS_OPTION_BYTES_MAX, DOMAIN_BYTES_MAX, Dns, DnsChange, Family,
    LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX, Labels, LabelsChange, MTU_MAX, NetworkConfig,
    PARAMETERS_MAX, ROUTES_MAX, Rejection, Route, SCOPE_MAX, mtu_min,
};

/// Checks a network configuration against the limits in [`ipam_types::network_config`], for a pool of this family.
pub(crate) fn check_network_config(
    network_config: &NetworkConfig,
    family: Family,
) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    if let Some(mtu) = network_config.mtu {
        check_mtu(&"mtu", mtu, family, &mut problems);
    }
    if let Some(routes) = &network_config.routes {
        check_routes(routes, &mut problems);
    }
    if let Some(dns) = &network_config.dns {
        check_dns(dns, &mut problems);
    }
    if let Some(parameters) = &network_config.parameters {
        check_network_parameters(parameters, &mut problems);
    }
    problems.into_result()
}

fn check_mtu(field: &dyn Display, mtu: u32, family: Family, problems: &mut FieldProblems) {
    let least = mtu_min(family);
    if !(least..=MTU_MAX).contains(&mtu) {
        problems.add(
            field,
            &format!("it is {mtu}"),
            &format_args!("{least} to {MTU_MAX} bytes in {family}"),
        );
    }
}

fn check_routes(routes: &[Route], problems: &mut FieldProblems) {
    check_item_count("routes", routes.len(), ROUTES_MAX, problems);
    for (index, route) in routes.iter().enumerate().take(ROUTES_MAX) {
        let family = route.dst.family();
        if route.gw.is_some_and(|gw| Family::of(gw) != family) {
            problems.add(
                &format_args!("routes[{index}].gw"),
                "it is not of the family of dst",
                &format_args!("an address of {family}"),
            );
        }
        if let Some(mtu) = route.mtu {
            let field = format_args!("routes[{index}].mtu");
            check_mtu(&field, mtu, family, problems);
        }
        if let Some(advmss) = route
            .advmss
            .filter(|advmss| !(1..=ADVMSS_MAX).contains(advmss))
        {
            problems.add(
                &format_args!("routes[{index}].advmss"),
                &format!("it is {advmss}"),
                &format_args!("1 to {ADVMSS_MAX}"),
            );
        }
        if let Some(scope) = route.scope.filter(|scope| *scope > SCOPE_MAX) {
            problems.add(
                &format_args!("routes[{index}].scope"),
                &format!("it is {scope}"),
                &format_args!("0 to {SCOPE_MAX}"),
            );
        }
        let mut before = routes.iter().take(index);
        if let Some(same) =
            before.position(|other| other.uniqueness_key() == route.uniqueness_key())
        {
            problems.add(
                &format_args!("routes[{index}]"),
                &format!("it has dst, table and priority of routes[{same}]"),
                &"routes that differ in dst, table or priority",
            );
        }
    }
}

fn check_dns(dns: &Dns, problems: &mut FieldProblems) {
    let lengths = [
        ("dns.nameservers", dns.nameservers.len()),
        ("dns.search", dns.search.len()),
        ("dns.options", dns.options.len()),
    ];
    for (field, length) in lengths {
        check_item_count(field, length, DNS_ENTRIES_MAX, problems);
    }
    if let Some(domain) = &dns.domain {
        check_no_whitespace_value(&"dns.domain", domain, DOMAIN_BYTES_MAX, problems);
    }
    for (index, domain) in dns.search.iter().enumerate().take(DNS_ENTRIES_MAX) {
        let field = format_args!("dns.search[{index}]");
        check_no_whitespace_value(&field, domain, DOMAIN_BYTES_MAX, problems);
    }
    for (index, option) in dns.options.iter().enumerate().take(DNS_ENTRIES_MAX) {
        let field = format_args!("dns.options[{index}]");
        check_no_whitespace_value(&field, option, DNS_OPTION_BYTES_MAX, problems);
    }
}

/// Validates a value that holders write verbatim into a whitespace-separated file, such as `resolv.conf`.
fn check_no_whitespace_value(
    field: &dyn Display,
    word: &str,
    bytes_max: usize,
    problems: &mut FieldProblems,
) {
    let plain = word.bytes().all(|byte| byte.is_ascii_graphic());
    if word.is_empty() || word.len() > bytes_max || !plain {
        problems.add(
            field,
            &format!("it has {} bytes, or others than allowed", word.len()),
            &format_args!("1 to {bytes_max} bytes of printable ASCII without spaces"),
        );
    }
}

fn check_network_parameters(parameters: &Labels, problems: &mut FieldProblems) {
    check_item_count("parameters", parameters.len(), PARAMETERS_MAX, problems);
    for (key, value) in parameters.iter().take(PARAMETERS_MAX) {
        if key.is_empty() || key.len() > LABEL_KEY_BYTES_MAX {
            problems.add(
                &"parameters",
                &format!("it has a key of {} bytes", key.len()),
                &format_args!("keys of 1 to {LABEL_KEY_BYTES_MAX} bytes"),
            );
        } else if value.len() > LABEL_VALUE_BYTES_MAX {
            problems.add(
                &format_args!("parameters.{key}"),
                &format!("it has {} bytes", value.len()),
                &format_args!("at most {LABEL_VALUE_BYTES_MAX} bytes"),
            );
        }
    }
}

fn check_item_count(field: &str, number: usize, most: usize, problems: &mut FieldProblems) {
    if number > most {
        problems.add(
            &field,
            &format!("there are {number}"),
            &format_args!("at most {most}"),
        );
    }
}

/// Applies changes to a pool's own DNS configuration. `None` removes that configuration.
pub(super) fn apply_dns_changes(there: &mut Option<Arc<Dns>>, changes: Option<&[DnsChange]>) {
    let Some(changes) = changes else {
        *there = None;
        return;
    };
    let mut dns = there.as_deref().cloned().unwrap_or_default();
    for change in changes {
        match change {
            DnsChange::Nameservers(nameservers) => dns.nameservers.clone_from(nameservers),
            DnsChange::Domain(domain) => dns.domain.clone_from(domain),
            DnsChange::Search(search) => dns.search.clone_from(search),
            DnsChange::Options(options) => dns.options.clone_from(options),
        }
    }
    *there = Some(Arc::new(dns));
}

/// Applies a change to a pool's own parameters. `None` removes them all.
pub(super) fn apply_parameters_change(
    there: &mut Option<Arc<Labels>>,
    change: Option<&LabelsChange>,
) {
    *there = change.map(|change| {
        let mut parameters = there.as_deref().cloned().unwrap_or_default();
        change.apply(&mut parameters);
        Arc::new(parameters)
    });
}
