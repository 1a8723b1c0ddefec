//! Parses the resolv.conf(5) file that `resolvConf` names into the DNS settings of the result.

use std::fs;
use std::path::Path;

use api::network_config::Dns;

use crate::failure::CniError;

pub(super) fn read_resolv_conf(path: &Path) -> Result<Dns, CniError> {
    let text = fs::read_to_string(path).map_err(|error| CniError::from_file_error(path, &error))?;
    Ok(parse_resolv_conf(&text))
}

/// Appends the entries of `more` that `dns` lacks.
pub(crate) fn merge_dns_settings(dns: &mut Dns, more: Option<&Dns>) {
    let Some(more) = more else { return };
    let lists = [
        (&mut dns.nameservers, &more.nameservers),
        (&mut dns.search, &more.search),
        (&mut dns.options, &more.options),
    ];
    for (list, more) in lists {
        for text in more.iter().flatten() {
            let list = list.get_or_insert_default();
            if !list.contains(text) {
                list.push(text.clone());
            }
        }
    }
    if dns.domain.is_none() {
        dns.domain.clone_from(&more.domain);
    }
}

fn parse_resolv_conf(text: &str) -> Dns {
    let mut dns = Dns::default();
    for line in text.lines().map(str::trim) {
        if line.starts_with(['#', ';']) {
            continue;
        }
        let mut words = line.split_whitespace();
        let key = words.next().unwrap_or_default();
        let values: Vec<String> = words.map(str::to_owned).collect();
        let Some(first) = values.first() else {
            continue;
        };
        match key {
            "nameserver" => dns.nameservers.get_or_insert_default().push(first.clone()),
            "domain" => dns.domain = Some(first.clone()),
            "search" => dns.search.get_or_insert_default().extend(values),
            "options" => dns.options.get_or_insert_default().extend(values),
            _ => {}
        }
    }
    dns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolv_conf_is_parsed_into_dns_result() {
        let text = "# a comment\n; another\n\nnameserver 192.0.2.0\nnameserver 192.0.2.1 x\n  domain example.net\n\
            search example.net example.org\noptions ndots:5\nnameserver\nsortlist 1.2.3.4\n";
        let dns = serde_json::to_value(parse_resolv_conf(text)).unwrap();
        let expected = serde_json::json!({
            "nameservers": ["192.0.2.0", "192.0.2.1"],
            "domain": "example.net",
            "search": ["example.net", "example.org"],
            "options": ["ndots:5"],
        });
        assert_eq!(dns, expected);
    }
}
