//! The mapping that the previous release's `ipamctl` writes for a sample file still gives the same pools, claims and exit
//! code. Without a mapping the result may change, so that a guess can be corrected.
//!
//! The imports are real, because a dry run does not show every field.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use cluster_tests::binary;
use cluster_tests::released::ReleasedBinaries;
use cluster_tests::terminal::check_same_contents;
use serde_json::Value;
use tempfile::TempDir;

use super::{ImportTestNode, sample_files_directory};

/// The pools of each tenant before the import. A list of hosts has no effect without a pool.
const TENANTS: [(&str, &[&str]); 2] = [
    ("an empty tenant", &[]),
    (
        "wide pools",
        &[
            "wide4 --cidr 10.0.0.0/8 --cidr 172.16.0.0/12 --cidr 192.0.0.0/4",
            "wide6 --cidr 2000::/3 --cidr fc00::/7",
        ],
    ),
];

#[tokio::test]
#[ignore = "needs the binaries of the previous release (.ci/released)"]
async fn mappings_of_the_previous_release_give_the_same_results() -> Result<()> {
    let released = ReleasedBinaries::find()?.ipamctl();
    let built = binary::ipamctl_path()?;
    let node = ImportTestNode::start().await?;
    let (scratch, fixture) = (TempDir::with_prefix("ipam-mappings-")?, node.new_fixture()?);
    let (mut failures, mut mapped_count) = (Vec::new(), 0);
    for (number, file) in sample_files()?.iter().enumerate() {
        let mapping = scratch.path().join(format!("{number}.toml"));
        let mut write = fixture.command(&released);
        write
            .arg("import")
            .arg("--write-mapping")
            .arg(&mapping)
            .arg(file)
            .output()?;
        // Exports and servers' files have no mapping.
        if !mapping.exists() {
            continue;
        }
        mapped_count += 1;
        for (tenant, pools) in TENANTS {
            let import = |program| import_result(&node, program, [&mapping, file], pools);
            let (before, now) = std::thread::scope(|scope| {
                let before = scope.spawn(|| import(&released));
                let now = import(&built);
                (before.join().expect("the import does not panic"), now)
            });
            if let Err(difference) = check_same_contents(&before?, &now?) {
                failures.push(format!("{}, into {tenant}: {difference}", file.display()));
            }
        }
    }
    ensure!(
        mapped_count > 20,
        "only {mapped_count} files have a mapping"
    );
    ensure!(failures.is_empty(), failures.join("\n"));
    Ok(())
}

/// The files in both directories of samples, and in their subdirectories.
fn sample_files() -> Result<BTreeSet<PathBuf>> {
    let of_commands = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ctl/tests/commands/files");
    let mut directories = vec![sample_files_directory(), of_commands];
    let mut files = BTreeSet::new();
    while let Some(directory) = directories.pop() {
        for entry in directory.read_dir()? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                files.insert(path);
            }
        }
    }
    Ok(files)
}

/// Imports into a new tenant. Returns a line for the exit code, and one for each pool and claim that this build exports.
fn import_result(
    node: &ImportTestNode,
    program: &Path,
    mapping_and_file: [&PathBuf; 2],
    pools: &[&str],
) -> Result<BTreeSet<String>> {
    let fixture = node.new_fixture()?;
    for pool in pools {
        fixture.run_ok(&format!("pool create {pool}"))?;
    }
    let imported = fixture
        .command(program)
        .args(["import", "--mapping"])
        .args(mapping_and_file)
        .output()?;
    let mut lines = BTreeSet::from([imported.status.to_string()]);
    for what in ["pools", "claims"] {
        for mut item in fixture.export(what)? {
            clear_varying_fields(&mut item["status"]);
            lines.insert(item.to_string());
        }
    }
    Ok(lines)
}

/// Clears times, counters and the origin of the export. Their keys stay, so a lost expiry is still a difference.
fn clear_varying_fields(status: &mut Value) {
    const VARYING: [&str; 6] = [
        "contentRevision",
        "exportStamp",
        "exportedFrom",
        "generation",
        "lastTransitionTime",
        "revision",
    ];
    match status {
        Value::Object(fields) => {
            for (key, value) in fields {
                if key.ends_with("At") || VARYING.contains(&key.as_str()) {
                    *value = Value::Null;
                } else {
                    clear_varying_fields(value);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(clear_varying_fields),
        _ => {}
    }
}
