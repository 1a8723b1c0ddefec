//! `ipamctl import` of other systems' files, against a real node. No address in use may be left free.

mod cases;
mod encodings;
mod formats;
mod mapping;
mod random;
mod released;
mod servers;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Result, ensure};
use cluster_tests::{TestCluster, binary};
use serde_json::Value;
use tempfile::TempDir;

/// One node, on which every case gets a tenant of its own.
struct ImportTestNode {
    cluster: TestCluster,
    tenants: AtomicU32,
}

/// An empty tenant, and a directory with copies of the sample files.
struct ImportFixture {
    endpoint: String,
    tenant: String,
    home: TempDir,
}

#[derive(Debug)]
struct CommandOutput {
    code: i32,
    stdout: String,
    stderr: String,
}

impl ImportTestNode {
    async fn start() -> Result<Self> {
        let cluster = TestCluster::single_node().await?;
        let tenants = AtomicU32::new(0);
        Ok(Self { cluster, tenants })
    }

    fn new_fixture(&self) -> Result<ImportFixture> {
        let fixture = ImportFixture {
            endpoint: format!("http://{}", self.cluster.address(1)),
            tenant: format!("t{}", self.tenants.fetch_add(1, Ordering::Relaxed)),
            home: tempfile::tempdir()?,
        };
        for file in sample_files_directory().read_dir()? {
            let file = file?;
            std::fs::copy(file.path(), fixture.home.path().join(file.file_name()))?;
        }
        fixture.run_ok(&format!("tenant create {}", fixture.tenant))?;
        Ok(fixture)
    }

    /// A fixture with the pool `lan`.
    fn fixture_with_lan_pool(&self, cidr: &str) -> Result<ImportFixture> {
        let fixture = self.new_fixture()?;
        fixture.run_ok(&format!("pool create lan --cidr {cidr}"))?;
        Ok(fixture)
    }
}

impl ImportFixture {
    fn write(&self, name: &str, text: &str) -> Result<()> {
        Ok(std::fs::write(self.home.path().join(name), text)?)
    }

    fn command(&self, ipamctl: &Path) -> Command {
        let mut command = Command::new(ipamctl);
        command
            .env("IPAMCTL_ENDPOINTS", &self.endpoint)
            .env("IPAMCTL_TENANT", &self.tenant)
            .env("XDG_CONFIG_HOME", self.home.path())
            .current_dir(self.home.path())
            .stdin(Stdio::null());
        command
    }

    fn run(&self, line: &str) -> Result<CommandOutput> {
        let mut command = self.command(&binary::ipamctl_path()?);
        let output = command.args(line.split(' ')).output()?;
        Ok(CommandOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
        })
    }

    fn run_ok(&self, line: &str) -> Result<CommandOutput> {
        let outcome = self.run(line)?;
        ensure!(outcome.code == 0, "{line}: {outcome:?}");
        Ok(outcome)
    }

    /// Imports, and checks that a second run finds nothing to do.
    fn import_and_check_idempotent(&self, arguments: &str) -> Result<CommandOutput> {
        let first = self.run_ok(&format!("import {arguments}"))?;
        let again = self.run_ok(&format!("import {arguments} --update"))?;
        let [_, created, _, _, changed, ..] = again.import_counts()[..] else {
            anyhow::bail!("no counts: {again:?}");
        };
        ensure!((created, changed) == (0, 0), "{arguments}: {again:?}");
        Ok(first)
    }

    fn export(&self, what: &str) -> Result<Vec<Value>> {
        let lines = self.run_ok(&format!("export {what} --format json"))?.stdout;
        let documents = lines.lines().map(serde_json::from_str);
        Ok(documents.collect::<Result<_, _>>()?)
    }

    /// The block of each pool, with its gateway.
    fn pool_cidrs_with_gateways(&self) -> Result<Vec<String>> {
        let pools = self.export("pools")?;
        let pools = pools.iter().map(|pool| {
            let block = &pool["status"]["cidrs"][0];
            let parts = [&block["cidr"], &block["gateway"]].map(Value::as_str);
            parts
                .into_iter()
                .flatten()
                .collect::<Vec<_>>()
                .join(" via ")
        });
        let mut pools: Vec<String> = pools.collect();
        pools.sort();
        Ok(pools)
    }

    /// The name and the address, as its holder configures it, of each claim of a single address.
    fn single_address_claims(&self) -> Result<Vec<String>> {
        let claims = self.export("claims")?;
        let hosts = claims.iter().filter_map(|claim| {
            let block = claim["status"]["allocatedCIDR"].as_str()?;
            let address = claim["status"]["address"].as_str().unwrap_or(block);
            let is_single = block.ends_with("/32") || block.ends_with("/128");
            is_single.then_some(format!("{} {address}", claim["name"].as_str()?))
        });
        Ok(hosts.collect())
    }

    /// The IPv4 addresses that cannot be claimed, as ranges.
    fn taken_ranges(&self) -> Result<Vec<(u32, u32)>> {
        let mut blocks = Vec::new();
        for allocation in self.export("allocations")? {
            let block: ipam_types::prefix::Prefix =
                serde_json::from_value::<api::scalar::Cidr>(allocation["cidr"].clone())?.0;
            if let (std::net::IpAddr::V4(first), std::net::IpAddr::V4(last)) =
                (block.first(), block.last())
                && allocation["purpose"] != "Child"
            {
                blocks.push((first.to_bits(), last.to_bits()));
            }
        }
        blocks.sort_unstable();
        blocks.dedup_by(|next, range| {
            let is_joined = range.1 + 1 == next.0;
            if is_joined {
                range.1 = next.1;
            }
            is_joined
        });
        Ok(blocks)
    }

    /// The last octets of the taken addresses in a /24, such as `0-1 16-31 255`.
    fn taken_last_octets(&self, network: [u8; 3]) -> Result<String> {
        let low = u32::from_be_bytes([network[0], network[1], network[2], 0]);
        let inside = self
            .taken_ranges()?
            .into_iter()
            .filter(|(first, last)| *last >= low && *first <= low + 255);
        let ranges =
            inside.map(
                |(first, last)| match (first.max(low) - low, last.min(low + 255) - low) {
                    (first, last) if first == last => first.to_string(),
                    (first, last) => format!("{first}-{last}"),
                },
            );
        Ok(ranges.collect::<Vec<_>>().join(" "))
    }
}

impl CommandOutput {
    /// Rows, created, unchanged, different, changed, skipped, refused.
    fn import_counts(&self) -> Vec<u64> {
        let words = self.stdout.split_whitespace();
        words.filter_map(|word| word.parse().ok()).collect()
    }

    #[track_caller]
    fn expect_stderr(&self, text: &str) {
        assert!(self.stderr.contains(text), "no {text:?} in {self:?}");
    }
}

fn sample_files_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cluster/import/files")
}
