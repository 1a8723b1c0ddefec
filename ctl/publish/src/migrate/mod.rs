//! Migrates a DNS or DHCP server from its original, hand-written files to published files.
//!
//! `--write-static` writes each static file: the original without what ipamd publishes in the same way. `--compare`
//! does not trust that step: it parses the text that would be published, and compares that with the original.

mod dns;
mod error;
mod kea;
mod static_file;

use api::plural::counted;
use ctl_core::output::{self, note};
use ctl_core::sanitize::printable;
use ctl_servers::source::readable;

pub(crate) use self::error::MigrationError;
use crate::candidate::CandidateFile;
use crate::config::{OutputConfig, ServerFormat};
use crate::differences::{DifferenceKind, differences};
use crate::draft::{DraftRequest, read_file_or_empty};
use crate::drift::{Baseline, review};
use crate::inventory::InventorySelection;
use crate::render::render_output;
use crate::warning::Warnings;

/// Writes a static file for each original file of the output. Writes nothing if any static file already exists with
/// other content.
pub(crate) fn write_static_files(
    output: &OutputConfig,
    selection: &InventorySelection<'_>,
) -> Result<(), MigrationError> {
    let files = match &output.format {
        ServerFormat::Dns(zones) => dns::static_files(zones, selection)?,
        ServerFormat::Kea(config) => Vec::from_iter(kea::static_file(config, selection)?),
        ServerFormat::Dnsmasq(_) => Vec::new(),
    };
    let mut candidates = Vec::new();
    for file in &files {
        let (statics, originals) = (output.format.static_files(), output.format.original_files());
        if statics
            .iter()
            .chain(originals.iter().flatten())
            .filter(|it| **it == file.path)
            .count()
            > 1
        {
            return Err(MigrationError::NamedTwice(file.path.to_owned()));
        }
        let existing = read_file_or_empty(file.path)?;
        if !existing.is_empty() && existing != file.text {
            return Err(MigrationError::Exists(file.path.to_owned()));
        }
        candidates.push(CandidateFile::write(
            file.path,
            &file.text,
            file.access_from,
        )?);
    }
    for (candidate, file) in candidates.iter().zip(&files) {
        candidate.replace_file()?;
        note(&format!("wrote {}: {}", file.path.display(), file.summary));
        file.remarks.iter().for_each(|it| note(it));
    }
    Ok(())
}

/// Prints how the files that would be published differ from the originals. Fails if anything is lost or changed.
pub(crate) fn compare_with_originals(
    output: &OutputConfig,
    selection: &InventorySelection<'_>,
) -> Result<(), MigrationError> {
    let mut warnings = Warnings::default();
    let draft = render_output(
        output,
        &DraftRequest::for_migration(selection),
        &mut warnings,
    )?;
    if !draft.holds.is_empty() {
        return Err(MigrationError::Conflicts(draft.holds));
    }
    let baseline = Baseline::read(&Baseline::path(&output.format.generated_files()))?;
    for warning in review(
        baseline.as_ref(),
        &draft.effects,
        warnings,
        &[],
        selection.inventory,
    )
    .warnings
    .0
    {
        note(&format!("warning: {}: {warning}", output.title));
    }
    let mut harmful = 0;
    for (file, original) in draft.files.iter().zip(output.format.original_files()) {
        let Some(original) = original else {
            note(&format!("{} has no original_file", file.file.display()));
            continue;
        };
        let [before, after] = match file.zone {
            Some(_) => dns::records_before_and_after(original, file)?,
            None => kea::records_before_and_after(original, file)?,
        };
        let found = differences(&before, &after);
        for (kind, text) in &found {
            let line = format!("{kind}: {}\n", printable(&readable(text)));
            output::write(&line)?;
        }
        let added = found
            .iter()
            .filter(|(kind, _)| *kind == DifferenceKind::Added)
            .count();
        let (compared, others) = (counted(before.len(), "record"), found.len() - added);
        note(&format!(
            "{}: {compared} compared, {others} lost or changed, {added} added",
            original.display()
        ));
        if file.zone.is_none() && others > 0 && added > 0 {
            note(
                "hint: a pool is published without routers, network and broadcast addresses, and claims that Kea would lease to others",
            );
        }
        harmful += others;
    }
    match harmful {
        0 => Ok(()),
        _ => Err(MigrationError::Differs(harmful)),
    }
}
