//! Fuzz target for the tables of `ipamctl import`: text, workbooks, and the other formats that it recognizes.

use std::collections::BTreeMap;
use std::io::{Cursor, Write};

use allocator::name::Name;
use allocator::prefix::Prefix;
use ctl_import::OfflinePlan;
use serde_json::{Map, Value};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::files::{InputFiles, split};

/// An import can be repeated only if the same file gives the same plan.
pub(super) fn fuzz_sheet(input: &[u8]) -> bool {
    let Some(files) = InputFiles::write(zipped(input).as_deref().unwrap_or(input)) else {
        return false;
    };
    let Some(plan) = checked_plan(&files) else {
        return false;
    };
    let is_taken = plan != OfflinePlan::default();
    assert_eq!(checked_plan(&files), Some(plan), "the plan is repeatable");
    is_taken
}

/// The plan of an import that nothing stops. The names and blocks that the importer chooses must be valid.
pub(super) fn checked_plan(files: &InputFiles) -> Option<OfflinePlan> {
    let plan = OfflinePlan::of_file(&files.path("main"));
    let plan = plan.ok().filter(|it| !it.is_stopped)?;
    let pools = blocks_by_name(&plan.pools);
    for pool in &plan.pools {
        if let Some(parent) = pool.get("parent").and_then(Value::as_str) {
            assert!(
                pools[parent].contains(block_of(pool)),
                "{pool:?} is in its parent"
            );
        }
    }
    blocks_by_name(&plan.claims);
    Some(plan)
}

fn blocks_by_name(requests: &[Map<String, Value>]) -> BTreeMap<&str, Prefix> {
    let mut blocks = BTreeMap::new();
    for fields in requests {
        let block = block_of(fields);
        if let Some(name) = fields.get("name").and_then(Value::as_str) {
            assert!(Name::new(name).is_ok(), "{name:?} is a valid name");
            assert_eq!(
                *blocks.entry(name).or_insert(block),
                block,
                "{name} has one block"
            );
        }
    }
    blocks
}

fn block_of(fields: &Map<String, Value>) -> Prefix {
    let cidr = fields.get("cidr").or_else(|| fields.get("cidrs")?.get(0));
    let block = cidr.and_then(|it| it.as_str()?.parse().ok());
    block.unwrap_or_else(|| panic!("{fields:?} has no valid block"))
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
