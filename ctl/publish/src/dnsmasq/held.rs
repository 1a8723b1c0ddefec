//! Keeps the old data of held subnets: copies their lines from dnsmasq's files on disk into the new files.

use std::collections::BTreeSet;

use ipam_types::prefix::Prefix;

use crate::draft::{FileDraft, generated_text};
use crate::hold::{Holds, widest_around};

pub(super) fn restore_held(file: &mut FileDraft<'_>, holds: &Holds) {
    let is_held = |line: &&str| block_of(line).is_some_and(|it| holds.overlaps(it));
    let drafted = lines(file.body()).filter(|it| !is_held(it));
    let mut all: Vec<&str> = drafted
        .chain(lines(&file.previous).filter(is_held))
        .collect();
    // If only the order of the lines has changed, keep the old order, so that dnsmasq need not reload.
    if all.iter().copied().collect::<BTreeSet<_>>() == lines(&file.previous).collect() {
        all = lines(&file.previous).collect();
    }
    let text = all.concat();
    file.clear();
    file.push(format_args!("{text}"));
}

/// The subnets in which the drafts differ from the files on disk.
pub(crate) fn changed_subnets(files: &[FileDraft<'_>]) -> BTreeSet<Prefix> {
    let before: BTreeSet<&str> = files.iter().flat_map(|it| lines(&it.previous)).collect();
    let after: BTreeSet<&str> = files.iter().flat_map(|it| lines(it.body())).collect();
    let all = before.union(&after).filter_map(|it| block_of(it)).collect();
    let changed = before
        .symmetric_difference(&after)
        .filter_map(|it| block_of(it));
    changed.map(|it| widest_around(it, &all)).collect()
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    generated_text(text)
        .unwrap_or_default()
        .split_inclusive('\n')
}

/// Returns the block to which a line of dnsmasq's files belongs: the subnet or address in the line's tag, or else the
/// address of its host.
fn block_of(line: &str) -> Option<Prefix> {
    let mut fields = line.trim_end().split(',');
    let text = match fields.next()?.split_once("ipamd-") {
        Some((start, tag)) if start != "id:" => tag.trim_start_matches("own-"),
        _ => fields.next()?,
    };
    text.parse()
        .map(Prefix::single)
        .or_else(|_| text.replace('-', "/").parse())
        .ok()
}
