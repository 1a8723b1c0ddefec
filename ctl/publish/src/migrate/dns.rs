//! Migrates zone files.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;

use api::plural::counted;
use ctl_core::output::note;
use ctl_servers::zone::{ZoneFile, ZoneRecord};

use super::error::{MigrationError, OtherTtl};
use super::static_file::StaticFileDraft;
use crate::config::ZoneConfig;
use crate::differences::Records;
use crate::dns::{OMIT_PREFIX, StaticZone, render_zone_files};
use crate::draft::{DraftRequest, FileDraft, read_operator_file};
use crate::error::FileError;
use crate::inventory::InventorySelection;
use crate::warning::Warnings;

/// An original zone, and the names whose host records come from claims.
struct MigratedZone<'a> {
    config: &'a ZoneConfig,
    original: ZoneFile,
    moved: BTreeSet<String>,
    /// An `ipamd-omit` comment line for each PTR record that a claim would add to the original zone.
    omissions: Vec<String>,
}

/// Drafts the static file of each zone that has an original file. Starts without any host record, and puts back the
/// records that the claims do not reproduce. A record that is put back can displace a claim's record, so this repeats
/// until nothing changes.
pub(super) fn static_files<'a>(
    configs: &'a [ZoneConfig],
    selection: &InventorySelection<'_>,
) -> Result<Vec<StaticFileDraft<'a>>, MigrationError> {
    let mut zones = configs
        .iter()
        .map(MigratedZone::read)
        .collect::<Result<Vec<_>, _>>()?;
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        let statics = zones
            .iter()
            .map(MigratedZone::static_zone)
            .collect::<Result<Vec<_>, _>>()?;
        let draft = render_zone_files(
            configs,
            &statics,
            &DraftRequest::for_migration(selection),
            &mut Warnings::default(),
        )?;
        let mut errors = Vec::new();
        for (zone, file) in zones.iter_mut().zip(&draft.files) {
            match zone.keep_only(
                &ZoneFile::parse(file.file, file.body(), None)
                    .map_err(FileError::Unreadable)?
                    .records,
            ) {
                Ok(has_kept_more) => has_changed |= has_kept_more,
                Err(reason) => errors.push(reason),
            }
        }
        if !errors.is_empty() {
            return Err(MigrationError::OtherTtls(errors));
        }
    }
    let migrated = zones.iter().filter(|it| it.config.original_file.is_some());
    Ok(migrated.map(|zone| zone.static_file(selection)).collect())
}

impl<'a> MigratedZone<'a> {
    fn read(config: &'a ZoneConfig) -> Result<Self, MigrationError> {
        let original = read_zone(
            config.original_file.as_ref().unwrap_or(&config.static_file),
            &config.name,
        )?;
        let hosts = original
            .records
            .iter()
            .filter(|it| is_host_record(it) && config.original_file.is_some());
        let moved = hosts.map(|it| it.owner.clone()).collect();
        Ok(Self {
            config,
            original,
            moved,
            omissions: Vec::new(),
        })
    }

    fn is_moved(&self, record: &ZoneRecord) -> bool {
        is_host_record(record) && self.moved.contains(&record.owner)
    }

    fn static_text(&self) -> String {
        // Drop a second SOA record, with which the output of a zone transfer ends.
        let mut soa_records = self.original.records.iter().filter(|it| it.kind == "SOA");
        let repeated = soa_records.nth(1).map(|it| &it.at);
        self.original
            .text_without(|it| self.is_moved(it) || Some(&it.at) == repeated)
    }

    fn static_zone(&self) -> Result<StaticZone, FileError> {
        let ZoneConfig {
            name,
            static_file,
            original_file,
            ..
        } = self.config;
        let path = original_file.as_ref().unwrap_or(static_file);
        StaticZone::parse(path, &self.static_text(), name)
    }

    /// Puts a name back into the static file if the claims' `published` records do not reproduce all of its host
    /// records. Returns whether any name was put back.
    fn keep_only(&mut self, published: &[ZoneRecord]) -> Result<bool, OtherTtl> {
        let ZoneConfig {
            name, ttl_seconds, ..
        } = self.config;
        let added = published
            .iter()
            .filter(|it| it.kind == "PTR" && !self.moved.contains(&it.owner));
        self.omissions = added
            .map(|it| format!("{OMIT_PREFIX} {}. PTR {}.\n", it.owner, it.data))
            .collect();
        let published: HashSet<_> = published.iter().map(|it| (&it.owner, &it.data)).collect();
        let (mut counts, mut kept) = (BTreeMap::<u32, usize>::new(), Vec::new());
        for record in self.original.records.iter().filter(|it| self.is_moved(it)) {
            let is_published = published.contains(&(&record.owner, &record.data));
            let ttl = record.ttl.unwrap_or(*ttl_seconds);
            *counts.entry(ttl).or_default() += usize::from(is_published);
            if !is_published || ttl != *ttl_seconds {
                kept.push(&record.owner);
            }
        }
        let count = counts.get(ttl_seconds).unwrap_or(&0);
        if let Some((usual, _)) = counts
            .iter()
            .max_by_key(|(_, it)| *it)
            .filter(|(_, most)| *most > count)
        {
            return Err(OtherTtl {
                zone: name.clone(),
                usual: *usual,
                configured: *ttl_seconds,
            });
        }
        for owner in &kept {
            self.moved.remove(*owner);
        }
        Ok(!kept.is_empty())
    }

    fn static_file(&self, selection: &InventorySelection<'_>) -> StaticFileDraft<'a> {
        let (moved, kept): (Vec<_>, Vec<_>) = self
            .original
            .records
            .iter()
            .partition(|it| self.is_moved(it));
        let is_in_pool = |record: &&&ZoneRecord| {
            let mut cidrs = selection.pools.iter().flat_map(|pool| &pool.cidrs);
            record
                .address
                .is_some_and(|address| cidrs.any(|it| it.cidr.0.contains_address(address)))
        };
        let pinned: Vec<_> = kept.iter().filter(is_in_pool).collect();
        let remark = pinned.last().map(|example| {
            let count = counted(pinned.len(), "static record");
            format!("{count} with addresses in pools, such as {}, will not follow a claim that moves or ends", example.owner)
        });
        let omitted = (!self.omissions.is_empty()).then(|| {
            format!(
                "the original lacks {}; to publish them, delete the lines with '{OMIT_PREFIX}'",
                counted(self.omissions.len(), "PTR record")
            )
        });
        StaticFileDraft {
            path: &self.config.static_file,
            text: self.omissions.concat() + &self.static_text(),
            access_from: None,
            summary: format!(
                "{}; claims supply {}",
                counted(kept.len(), "record"),
                moved.len()
            ),
            remarks: remark
                .into_iter()
                .chain(omitted)
                .chain(StaticFileDraft::include_remarks(&self.original.includes))
                .collect(),
        }
    }
}

/// Returns the records of the original zone and of the draft, for comparison. All DNS records of one name and type
/// count as one record, since a client gets them together.
pub(super) fn records_before_and_after(
    original: &Path,
    draft: &FileDraft<'_>,
) -> Result<[Records; 2], MigrationError> {
    let apex = draft.zone_name();
    let old = read_zone(original, apex)?.records;
    let new = ZoneFile::parse(draft.file, &draft.text_with_serial(1), None)
        .map_err(FileError::Unreadable)?
        .records;
    let (mut before, after) = (record_sets(&old), record_sets(&new));
    let capitalized: HashSet<_> = new
        .iter()
        .filter(|it| it.has_capitals)
        .map(|it| &it.owner)
        .collect();
    let lowered: Vec<_> = old
        .iter()
        .filter(|it| it.has_capitals && !capitalized.contains(&it.owner))
        .collect();
    if let Some(first) = lowered.first() {
        note(&format!(
            "{}: names become lower case in {}, which DNS treats as the same",
            first.at,
            counted(lowered.len(), "record")
        ));
    }
    // If the original has a wildcard, count a new name as changed and not as added, because the wildcard answered for
    // that name.
    let owners: HashSet<&String> = old.iter().map(|it| &it.owner).collect();
    if owners.contains(&format!("*.{apex}")) {
        for record in new.iter().filter(|it| !owners.contains(&it.owner)) {
            let fields = [("data".to_owned(), format!("that of *.{apex}"))];
            before.insert(set_name(record), fields.into());
        }
    }
    Ok([before, after])
}

fn record_sets(records: &[ZoneRecord]) -> Records {
    let mut sets: BTreeMap<String, [BTreeSet<String>; 2]> = BTreeMap::new();
    for record in records {
        let [data, ttls] = sets.entry(set_name(record)).or_default();
        data.insert(record.data.clone());
        ttls.extend(record.ttl.map(|it| it.to_string()));
    }
    let field =
        |key: &str, values: BTreeSet<String>| (key.to_owned(), Vec::from_iter(values).join(", "));
    sets.into_iter()
        .map(|(name, [data, ttls])| (name, [field("data", data), field("ttl", ttls)].into()))
        .collect()
}

fn set_name(record: &ZoneRecord) -> String {
    format!("{} {}", record.owner, record.kind)
}

fn is_host_record(record: &ZoneRecord) -> bool {
    (record.is_address() || record.kind == "PTR") && !record.is_generated
}

fn read_zone(path: &Path, apex: &str) -> Result<ZoneFile, MigrationError> {
    let zone = ZoneFile::parse(path, &read_operator_file(path)?, Some(apex))
        .map_err(FileError::Unreadable)?;
    match zone.records.iter().find(|it| it.kind == "RRSIG") {
        Some(record) => Err(MigrationError::Signed(record.at.clone())),
        None => Ok(zone),
    }
}
