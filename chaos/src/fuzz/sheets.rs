//! Fuzz target for the tables of `ipamctl import`: text, workbooks, and the other formats that it recognizes.

use std::collections::BTreeMap;
use std::io::{Cursor, Write};

use ctl_import::OfflinePlan;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::files::{InputFiles, split};

/// An import can be repeated only if the same file gives the same plan.
pub(super) fn fuzz_sheet(input: &[u8]) -> bool {
    let Some(files) = InputFiles::write(zipped(input).as_deref().unwrap_or(input)) else {
        return false;
    };
    let path = files.path("main");
    if let Ok(mapping) = std::fs::read_to_string(files.path("part")) {
        return OfflinePlan::with_mapping(&path, Some(&mapping)).is_ok();
    }
    let Some(plan) = checked_plan(&files) else {
        return false;
    };
    let is_taken = plan != OfflinePlan::default();
    let (again, mapping) = OfflinePlan::with_mapping(&path, None).expect("it was read before");
    assert_eq!(again, plan, "the plan is repeatable");
    let mapped = OfflinePlan::with_mapping(&path, Some(&mapping));
    assert_eq!(
        mapped.map(|(it, _)| it).map_err(|it| it.to_string()),
        Ok(plan),
        "the plan is the same with {mapping}"
    );
    is_taken
}

/// The plan of an import that nothing stops. The names and blocks that the importer chooses must be valid.
pub(super) fn checked_plan(files: &InputFiles) -> Option<OfflinePlan> {
    let plan = OfflinePlan::of_file(&files.path("main"));
    let plan = plan.ok().filter(|it| !it.is_stopped)?;
    let pools = blocks_by_name(plan.pools.iter().map(|it| {
        (
            it.name.as_str(),
            it.cidr.as_ref().or(it.cidrs.first().map(|one| &one.cidr)),
        )
    }));
    for pool in &plan.pools {
        if let Some(parent) = &pool.parent {
            assert!(
                pools[parent.name.as_str()].contains(pools[pool.name.as_str()]),
                "{pool:?} is in its parent"
            );
        }
    }
    blocks_by_name(
        plan.claims
            .iter()
            .map(|it| (it.name.as_deref().unwrap_or_default(), it.cidr.as_ref())),
    );
    Some(plan)
}

fn blocks_by_name<'a>(
    requests: impl Iterator<Item = (&'a str, Option<&'a String>)>,
) -> BTreeMap<&'a str, Prefix> {
    let mut blocks = BTreeMap::new();
    for (name, cidr) in requests {
        let block = cidr
            .and_then(|it| it.parse().ok())
            .unwrap_or_else(|| panic!("{name} has no valid block"));
        assert!(Name::new(name).is_ok(), "{name:?} is a valid name");
        assert_eq!(
            *blocks.entry(name).or_insert(block),
            block,
            "{name} has one block"
        );
    }
    blocks
}

/// Packs the files after a first line `zip`, because hardly any mutation of an archive passes its checksums.
fn zipped(input: &[u8]) -> Option<Vec<u8>> {
    let (b"zip", members) = split(input) else {
        return None;
    };
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        archive
            .start_file(std::str::from_utf8(name).ok()?, options)
            .ok()?;
        archive.write_all(bytes).ok()?;
    }
    Some(archive.finish().ok()?.into_inner())
}
