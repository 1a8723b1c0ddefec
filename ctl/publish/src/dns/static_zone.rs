//! The operator's static records of a zone, and the names that claims therefore cannot use.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::path::Path;

use ctl_servers::names::name_and_parent_domains;
use ctl_servers::source::Location;
use ctl_servers::zone::{ZoneFile, ZoneRecord};
use ipam_types::prefix::Address;

use crate::draft::read_operator_file;
use crate::error::FileError;

/// The start of a zone file comment that suppresses one PTR record of a claim: `; ipamd-omit: OWNER. PTR NAME.`
pub(crate) const OMIT_PREFIX: &str = "; ipamd-omit:";

/// The PTR records that `ipamd-omit` comments suppress. Maps each record's owner name to its target name and the
/// comment's line.
type Omissions = BTreeMap<String, (String, Location)>;

#[derive(Debug)]
pub(crate) struct StaticZone {
    pub(super) apex: String,
    pub(super) file: ZoneFile,
    /// The SOA record's serial, and its position in the text.
    pub(super) serial: (u32, Range<usize>),
    pub(super) omitted: Omissions,
    /// Maps each owner name to the indexes of its records in `file.records`.
    owners: HashMap<String, Vec<usize>>,
    /// Maps a domain to the index in `file.records` of the delegation, DNAME or wildcard that answers for all names
    /// below it.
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

    /// Returns the static record that answers for `name`, and so keeps claims from using that name. Records of other
    /// types, such as MX or SSHFP, do not count: a claim's host may have them too.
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

    /// The wildcard directly below the zone's name, such as `*.example.org`. Unlike deeper wildcards, it blocks no
    /// claim's name, because it would block them all.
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
