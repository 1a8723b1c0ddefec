//! The operator's part of a zone, and the names that it keeps from claims.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::path::Path;

use ctl_servers::names::name_and_parent_domains;
use ctl_servers::zone::ZoneFile;
use ipam_types::prefix::Address;

use crate::draft::read_operator_file;

/// Starts a comment that omits one PTR record of a claim: `OWNER. PTR NAME.` follows.
pub(crate) const OMIT_PREFIX: &str = "; ipamd-omit:";

#[derive(Debug)]
pub(crate) struct StaticZone {
    pub(crate) file: ZoneFile,
    /// The SOA record's serial, and its position in the text.
    pub(crate) serial: (u32, Range<usize>),
    /// The apex, and the names with an address, an alias, a pointer or a delegation; each with its addresses.
    names: HashMap<String, Vec<Address>>,
    /// The domains below which a delegation, a DNAME or a wildcard answers.
    subtrees: HashSet<String>,
    /// By owner, the name in an omitted PTR record.
    omitted: HashMap<String, String>,
}

impl StaticZone {
    pub(crate) fn read(path: &Path, apex: &str) -> Result<Self, String> {
        let zone = Self::new(
            ZoneFile::parse(path, &read_operator_file(path)?, Some(apex))?,
            path,
            apex,
        )?;
        let soa_records = zone.file.records.iter().filter(|it| it.kind == "SOA");
        match soa_records
            .enumerate()
            .find(|(index, it)| *index > 0 || it.owner != apex)
        {
            Some((_, record)) => Err(format!(
                "{}: a zone has one SOA record, at its own name",
                record.at
            )),
            None => Ok(zone),
        }
    }

    pub(crate) fn new(file: ZoneFile, path: &Path, apex: &str) -> Result<Self, String> {
        let missing = || format!("{}: there is no SOA record", path.display());
        let serial = file.serial.clone().ok_or_else(missing)?;
        let (mut names, mut subtrees) = (HashMap::<_, Vec<_>>::new(), HashSet::new());
        for record in &file.records {
            let owner = &record.owner;
            // A wildcard at the apex is the zone's fallback, and covers every possible host.
            subtrees.extend(
                owner
                    .strip_prefix("*.")
                    .filter(|it| *it != apex)
                    .map(str::to_owned),
            );
            match record.kind.as_str() {
                "NS" if owner == apex => {}
                "NS" | "DNAME" => drop(subtrees.insert(owner.clone())),
                "SOA" | "A" | "AAAA" | "CNAME" | "PTR" => {}
                // A host may also have static records of other types, such as MX or SSHFP.
                _ => continue,
            }
            names
                .entry(owner.clone())
                .or_default()
                .extend(record.address);
        }
        let mut omitted = HashMap::new();
        for line in file
            .text
            .lines()
            .filter_map(|it| it.strip_prefix(OMIT_PREFIX))
        {
            let words = line.to_ascii_lowercase();
            let words: Vec<&str> = words
                .split_whitespace()
                .map(|it| it.trim_end_matches('.'))
                .collect();
            match words[..] {
                [owner, "ptr", name] if owner.ends_with(apex) => {
                    omitted.insert(owner.to_owned(), name.to_owned())
                }
                _ => {
                    return Err(format!(
                        "{}: {OMIT_PREFIX}{line} is not a PTR record of the zone, with full names",
                        path.display()
                    ));
                }
            };
        }
        Ok(Self {
            file,
            serial,
            names,
            subtrees,
            omitted,
        })
    }

    pub(crate) fn answers_for(&self, name: &str) -> bool {
        let mut parents = name_and_parent_domains(name).skip(1);
        self.names.contains_key(name) || parents.any(|domain| self.subtrees.contains(domain))
    }

    pub(crate) fn takes_pointer(&self, owner: &str, name: &str) -> bool {
        !self.answers_for(owner) && self.omitted.get(owner).is_none_or(|it| it != name)
    }

    pub(crate) fn has_record(&self, name: &str, address: Address) -> bool {
        self.names.get(name).is_some_and(|it| it.contains(&address))
    }
}
