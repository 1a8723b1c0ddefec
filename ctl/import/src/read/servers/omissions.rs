//! Lists the parts of a DHCP server's configuration that the import does not carry over.
//!
//! An entry names a kind of statement and its lines. It never quotes a value, which may be a secret.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ctl_servers::dhcp_option::{OptionCode, OptionValue};
use ctl_servers::source::Location;

use crate::facts::servers::{ServerFacts, SubnetFact};
use crate::scanner::numbered_lines;

/// Explains in messages which name `ipamctl publish` gives a host, whatever the former DHCP server did.
pub(super) const HOST_NAME_RULE: &str = "a host gets its claim's DNS name, if that has one";
const LINES_SHOWN_MAX: usize = 10;

/// The settings that the import does not carry over: their line numbers, by severity, file and description.
#[derive(Debug, Default)]
pub(super) struct Omissions(BTreeMap<(Severity, Arc<str>, String), BTreeSet<u64>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Setting,
    AddressesStayFree,
}

impl Omissions {
    pub(super) fn add(&mut self, at: &Location, subject: &str) {
        self.insert(Severity::Setting, at, subject);
    }

    /// Adds a statement that stands for addresses in use, but does not spell them out.
    pub(super) fn add_unknown_addresses(&mut self, at: &Location, subject: &str) {
        self.insert(Severity::AddressesStayFree, at, subject);
    }

    /// Adds a remark to `facts` for each omission, including the subnets' options that no pool can express.
    pub(super) fn report(mut self, facts: &mut ServerFacts) {
        for subnet in &facts.subnets {
            self.add_limits_of_pools(subnet);
        }
        for ((severity, file, subject), lines) in self.0 {
            let text = format!(
                "{file}, {}: not carried over: {subject}",
                list_lines(&lines)
            );
            facts.remarks.push(match severity {
                Severity::Setting => text,
                Severity::AddressesStayFree => {
                    format!("warning: {text}; addresses in use may stay free")
                }
            });
        }
    }

    fn add_limits_of_pools(&mut self, subnet: &SubnetFact) {
        if let Some(OptionValue::Addresses(routers)) = subnet.options.get(&OptionCode::Routers)
            && routers.len() > 1
        {
            self.add(
                &subnet.at,
                "the subnet's further routers (clients get only the first)",
            );
        }
        if let Some(OptionValue::Routes(routes)) = subnet.options.get(&OptionCode::Routes)
            && subnet.gateway().is_some()
            && routes.iter().all(|(to, _)| to.length() > 0)
        {
            self.add(
                &subnet.at,
                "the subnet's classless routes, which lack a default route",
            );
        }
    }

    fn insert(&mut self, severity: Severity, at: &Location, subject: &str) {
        let key = (severity, Arc::clone(&at.file), subject.to_owned());
        self.0.entry(key).or_default().insert(at.line);
    }
}

/// Warns about the lines of free text that end in `start` or `limit` and a number. OpenWrt states a DHCP range in that
/// way, as an offset in an interface's network and a count.
pub(crate) fn unread_relative_ranges(path: &Path, text: &str) -> ServerFacts {
    let (mut omissions, mut facts) = (Omissions::default(), ServerFacts::default());
    let start = Location::start_of(path);
    for (line, text) in numbered_lines(text) {
        let statement = text.split('#').next().unwrap_or_default();
        let words = statement.rsplit(|it: char| !it.is_alphanumeric() && !"-_".contains(it));
        let mut words = words.filter(|it| !it.is_empty());
        if words.next().is_some_and(|it| it.parse::<u32>().is_ok())
            && matches!(words.next(), Some("start" | "limit"))
        {
            let at = Location {
                line,
                ..start.clone()
            };
            omissions.add_unknown_addresses(&at, "start and limit, which may be a DHCP range (set it with 'ipamctl pool edit --dhcp-range')");
        }
    }
    omissions.report(&mut facts);
    facts
}

fn list_lines(lines: &BTreeSet<u64>) -> String {
    let shown = lines.iter().take(LINES_SHOWN_MAX).map(u64::to_string);
    let shown = shown.collect::<Vec<_>>().join(", ");
    match lines.len() {
        1 => format!("line {shown}"),
        2..=LINES_SHOWN_MAX => format!("lines {shown}"),
        count => format!("lines {shown} and {} more", count - LINES_SHOWN_MAX),
    }
}
