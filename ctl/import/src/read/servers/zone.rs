//! Takes the hosts from a zone file.

use std::path::Path;

use ctl_servers::names::{address_of_reverse_name, is_reverse_dns_name, parse_zone_name};
use ctl_servers::source::readable;
use ctl_servers::zone::ZoneFile;

use crate::args::ZoneOrigin;
use crate::facts::servers::{HostFact, HostSource, ServerFacts};

pub(super) fn read_zone(
    path: &Path,
    text: &str,
    origins: &[ZoneOrigin],
) -> Result<ServerFacts, String> {
    let mut facts = ServerFacts::default();
    let stated = |file| origins.iter().find(|it| it.file.as_deref() == file);
    let origin = stated(Some(path))
        .or(stated(None))
        .map(|it| it.name.as_str());
    let zone = match ZoneFile::parse(path, text, origin) {
        Err(_) if origin.is_none() => parse_with_file_name(path, text, &mut facts.remarks)?,
        parsed => parsed?,
    };
    for record in zone.records {
        let (at, owner) = (&record.at, &record.owner);
        let (address, source, name) = match (record.kind.as_str(), record.address) {
            ("SOA", _) => {
                facts.zones.push(record.owner);
                continue;
            }
            // Skip an address record in a reverse zone, where it holds a netmask (RFC 1101).
            (_, Some(_)) if is_reverse_dns_name(owner) => continue,
            (_, Some(address)) => (address, HostSource::AddressRecord, owner),
            ("A" | "AAAA", None) => {
                return Err(format!(
                    "{at}: {:?} is not the address of an {} record",
                    record.data, record.kind
                ));
            }
            // Skip the PTR records from `$GENERATE`, which usually name every address of a subnet, used or not.
            ("PTR", _)
                if !record.is_generated
                    && let Some(address) = address_of_reverse_name(owner) =>
            {
                (address, HostSource::PointerRecord, &record.data)
            }
            _ => continue,
        };
        let note = readable(&record.comment);
        facts.hosts.push((
            address,
            HostFact {
                note,
                ..HostFact::new(at, source, name)
            },
        ));
    }
    Ok(facts)
}

/// Parses a zone file with an origin that is guessed from a file name such as `db.example.org` or `example.org.zone`.
/// The guess is accepted only if the file also uses that domain, or if the domain is a reverse zone.
fn parse_with_file_name(
    path: &Path,
    text: &str,
    remarks: &mut Vec<String>,
) -> Result<ZoneFile, String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name
        .trim_start_matches("db.")
        .trim_end_matches(".zone")
        .trim_end_matches(".db");
    let origin = parse_zone_name(name).ok().filter(|it| {
        let (text, domain) = (text.to_ascii_lowercase(), format!("{it}."));
        let is_in_domain = |word: &str| {
            word.strip_suffix(&domain)
                .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        is_reverse_dns_name(it) || (it.contains('.') && text.split_whitespace().any(is_in_domain))
    });
    // Parse even without an origin, using a placeholder, so that any other error in the file is reported first.
    let zone = ZoneFile::parse(path, text, Some(origin.as_deref().unwrap_or("invalid")))?;
    let path = path.display();
    let origin = origin.ok_or_else(|| {
        format!("{path} has relative names, but no $ORIGIN: add --origin {path}=ZONE")
    })?;
    remarks.push(format!(
        "{path}: read as the zone {origin}; --origin gives another name"
    ));
    Ok(zone)
}
