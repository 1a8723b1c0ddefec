//! Determines the process's effective memory limit and its current usage.

use std::fmt;
use std::fs::read_to_string;

use rustix::process::{Resource, getrlimit};

use super::{MIB, cgroup};

/// The allowance for thread stacks under `RLIMIT_DATA` or `RLIMIT_AS`. Those limits count each stack's full size,
/// although little of it is used.
const THREAD_STACKS_BYTES: u64 = 40 * MIB;

/// The most memory that this process can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// The memory limit in bytes.
    pub bytes: u64,
    /// What imposes the limit.
    pub source: LimitSource,
}

/// What imposes a memory limit on this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitSource {
    /// The flag `--memory-limit`.
    Flag,
    /// The process's cgroup, or an ancestor of that cgroup.
    Cgroup,
    /// The resource limit `RLIMIT_DATA`.
    Data,
    /// The resource limit `RLIMIT_AS`.
    AddressSpace,
    /// The host's memory.
    Physical,
}

impl Limit {
    /// Returns the smallest of the memory limits that apply to this process. `flag_bytes`, from `--memory-limit`, can
    /// only lower the result, because the kernel enforces the other limits anyway.
    pub fn find(flag_bytes: Option<u64>) -> Self {
        let read = |path: &str| read_to_string(path).unwrap_or_default();
        let cgroup = cgroup::cgroup_limit_bytes(
            &read("/proc/self/cgroup"),
            &read("/proc/self/mountinfo"),
            |path| read_to_string(path).ok(),
        );
        // Subtract the size of the executable and its libraries, which also count against `RLIMIT_AS`.
        let address_space = getrlimit(Resource::As).current.map(|bytes| {
            let status = read("/proc/self/status");
            let [code, libraries] =
                ["VmExe:", "VmLib:"].map(|name| proc_status_bytes(&status, name));
            bytes.saturating_sub(code.unwrap_or(0) + libraries.unwrap_or(0))
        });
        let host = rustix::system::sysinfo();
        let physical = Self {
            bytes: (host.totalram as u64).saturating_mul(host.mem_unit.into()),
            source: LimitSource::Physical,
        };
        [
            (flag_bytes, LimitSource::Flag),
            (cgroup, LimitSource::Cgroup),
            (getrlimit(Resource::Data).current, LimitSource::Data),
            (address_space, LimitSource::AddressSpace),
        ]
        .into_iter()
        .filter_map(|(bytes, source)| bytes.map(|bytes| Self { bytes, source }))
        .min_by_key(|limit| limit.bytes)
        .filter(|limit| limit.bytes <= physical.bytes)
        .unwrap_or(physical)
    }

    /// How much of the limit the heap can have.
    pub fn heap_bytes(self) -> u64 {
        match self.source {
            LimitSource::Data | LimitSource::AddressSpace => {
                self.bytes.saturating_sub(THREAD_STACKS_BYTES)
            }
            LimitSource::Flag | LimitSource::Cgroup | LimitSource::Physical => self.bytes,
        }
    }
}

impl fmt::Display for LimitSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Flag => "--memory-limit",
            Self::Cgroup => "cgroup",
            Self::Data => "RLIMIT_DATA",
            Self::AddressSpace => "RLIMIT_AS",
            Self::Physical => "physical memory",
        })
    }
}

/// The memory that this process has touched and the kernel cannot reclaim without swap; `None` without `/proc`.
pub fn resident_bytes() -> Option<u64> {
    proc_status_bytes(&read_to_string("/proc/self/status").ok()?, "RssAnon:")
}

/// Reads the field `name`, such as `RssAnon:`, from the text of `/proc/self/status`, and converts it to bytes.
fn proc_status_bytes(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}
