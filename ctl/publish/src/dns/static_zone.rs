//! The operator's part of a zone, and the names that it keeps from claims.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::path::Path;

use ctl_servers::names::name_and_parent_domains;
use ctl_servers::source::Location;
use ctl_servers::zone::{ZoneFile, ZoneRecord};
use ipam_types::prefix::Address;

use crate::draft::read_operator_file;
use crate::error::FileError;

/// Starts a comment that omits one PTR record of a claim: `OWNER. PTR NAME.` follows.
pub(crate) const OMIT_PREFIX: &str = "; ipamd-omit:";

/// By owner, the name in an omitted PTR record, and the comment's line.
type Omissions = BTreeMap<String, (String, Location)>;

#[derive(Debug)]
pub(crate) struct StaticZone {
    pub(super) apex: String,
    pub(super) file: ZoneFile,
    /// The SOA record's serial, and its position in the text.
    pub(super) serial: (u32, Range<usize>),
    pub(super) omitted: Omissions,
    /// The indexes of each name's records.
    owners: HashMap<String, Vec<usize>>,
    /// The index of the delegation, DNAME or wildcard that answers below a domain.
    subtrees: HashMap<String, usize>,
}

impl StaticZone {
    pub(crate) fn read(path: &Path, apex: &str) -> Result<Self, FileError> {
        let zone = Self::parse(path, &read_operator_file(path)?, apex)?;
        let soa_records = zone.file.records.iter().filter(|it| it.kind == "SOA");
        match soa_records
            .enumerate()
            .find(|(index, it)| *index > 0 || it.owner != apex)
        {
            Some((_, record)) => Err(FileError::MisplacedSoa(record.at.clone())),
            None => Ok(zone),
        }
    }

    pub(crate) fn parse(path: &Path, text: &str, apex: &str) -> Result<Self, FileError> {
        let file = ZoneFile::parse(path, text, Some(apex)).map_err(FileError::Unreadable)?;
        let serial = file
            .serial
            .clone()
            .ok_or_else(|| FileError::NoSoa(path.to_owned()))?;
        let (mut owners, mut subtrees) = (HashMap::<_, Vec<_>>::new(), HashMap::new());
        for (index, ZoneRecord { owner, kind, .. }) in file.records.iter().enumerate() {
            if let Some(domain) = owner.strip_prefix("*.").filter(|it| *it != apex) {
                subtrees.insert(domain.to_owned(), index);
            }
            if kind == "DNAME" || (kind == "NS" && owner != apex) {
                subtrees.insert(owner.clone(), index);
            }
            owners.entry(owner.clone()).or_default().push(index);
        }
        Ok(Self {
            apex: apex.to_owned(),
            omitted: parse_omissions(&file, apex)?,
            file,
            serial,
            owners,
            subtrees,
        })
    }

    /// The record that keeps a name from claims. A host may also have static records of other types, such as MX or SSHFP.
    pub(super) fn answering(&self, name: &str) -> Option<&ZoneRecord> {
        const KINDS: [&str; 7] = ["A", "AAAA", "CNAME", "DNAME", "NS", "PTR", "SOA"];
        let own = self
            .records_at(name)
            .find(|it| KINDS.contains(&it.kind.as_str()));
        if own.is_some() || self.subtrees.is_empty() {
            return own;
        }
        let mut parents = name_and_parent_domains(name).skip(1);
        parents.find_map(|domain| Some(&self.file.records[*self.subtrees.get(domain)?]))
    }

    /// The wildcard directly below the apex. It covers every possible host, so it keeps no name from claims.
    pub(super) fn fallback(&self) -> Option<&ZoneRecord> {
        self.records_at(&format!("*.{}", self.apex)).next()
    }

    pub(super) fn has_owner(&self, name: &str) -> bool {
        self.owners.contains_key(name)
    }

    pub(super) fn has_record(&self, name: &str, address: Address) -> bool {
        self.records_at(name).any(|it| it.address == Some(address))
    }

    fn records_at<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a ZoneRecord> + use<'a> {
        self.owners
            .get(name)
            .into_iter()
            .flatten()
            .map(|it| &self.file.records[*it])
    }
}

fn parse_omissions(file: &ZoneFile, apex: &str) -> Result<Omissions, FileError> {
    let mut omitted = Omissions::new();
    for (at, line) in &file.comment_lines {
        let Some(words) = line.strip_prefix(OMIT_PREFIX).map(str::to_ascii_lowercase) else {
            continue;
        };
        let words: Vec<&str> = words
            .split_whitespace()
            .map(|it| it.trim_end_matches('.'))
            .collect();
        match words[..] {
            [owner, "ptr", name] if owner.ends_with(apex) => {
                omitted.insert(owner.to_owned(), (name.to_owned(), at.clone()))
            }
            _ => {
                return Err(FileError::InvalidOmission {
                    at: at.clone(),
                    line: line.clone(),
                });
            }
        };
    }
    Ok(omitted)
}
