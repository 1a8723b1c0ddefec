//! Locates the binaries under test, and builds them if necessary.
//!
//! `cargo test --workspace` builds them along with the tests. If only some crates were built, a binary may be missing
//! or older than its sources. It is then rebuilt once with cargo, so that no test runs against a stale daemon.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};

/// The environment variable that overrides the path of `ipamd`.
pub const IPAMD_PATH_ENV_VAR: &str = "IPAMD_BIN";

/// The environment variable that overrides the path of `ipamctl`.
pub const IPAMCTL_PATH_ENV_VAR: &str = "IPAMCTL_BIN";

/// The environment variable that overrides the path of `ipam-cni`.
pub const IPAM_CNI_PATH_ENV_VAR: &str = "IPAM_CNI_BIN";

/// A binary of the workspace.
struct WorkspaceBinary {
    name: &'static str,
    /// The environment variable that overrides its path.
    variable: &'static str,
    /// The crates that it is built from.
    sources: &'static [&'static str],
}

/// The path of `ipamd`, which is built if necessary.
pub fn ipamd_path() -> Result<PathBuf> {
    static CACHED_BINARY_PATH: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    const WORKSPACE_BINARY: WorkspaceBinary = WorkspaceBinary {
        name: "ipamd",
        variable: IPAMD_PATH_ENV_VAR,
        sources: &["types", "allocator", "raft-store", "api", "node"],
    };
    CACHED_BINARY_PATH
        .get_or_init(|| {
            WORKSPACE_BINARY
                .find_or_build()
                .map_err(|error| format!("{error:#}"))
        })
        .clone()
        .map_err(anyhow::Error::msg)
}

/// The path of `ipamctl`, which is built if necessary.
pub fn ipamctl_path() -> Result<PathBuf> {
    static CACHED_BINARY_PATH: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    const WORKSPACE_BINARY: WorkspaceBinary = WorkspaceBinary {
        name: "ipamctl",
        variable: IPAMCTL_PATH_ENV_VAR,
        sources: &["types", "api", "raft-store/backup-dir", "client", "ctl"],
    };
    CACHED_BINARY_PATH
        .get_or_init(|| {
            WORKSPACE_BINARY
                .find_or_build()
                .map_err(|error| format!("{error:#}"))
        })
        .clone()
        .map_err(anyhow::Error::msg)
}

/// The path of `ipam-cni`, which is built if necessary.
pub fn ipam_cni_path() -> Result<PathBuf> {
    static CACHED_BINARY_PATH: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    const WORKSPACE_BINARY: WorkspaceBinary = WorkspaceBinary {
        name: "ipam-cni",
        variable: IPAM_CNI_PATH_ENV_VAR,
        sources: &["types", "api", "client", "integrations/cni"],
    };
    CACHED_BINARY_PATH
        .get_or_init(|| {
            WORKSPACE_BINARY
                .find_or_build()
                .map_err(|error| format!("{error:#}"))
        })
        .clone()
        .map_err(anyhow::Error::msg)
}

impl WorkspaceBinary {
    fn find_or_build(&self) -> Result<PathBuf> {
        if let Some(named) = std::env::var_os(self.variable) {
            return Ok(PathBuf::from(named));
        }
        let own = std::env::current_exe().context("the path of this binary")?;
        let profile = profile_directory(&own).context("the directory of this binary")?;
        let binary = profile.join(self.name);
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .context("the workspace")?;
        if root.join("Cargo.toml").is_file() && self.is_stale(&binary, root)? {
            self.build(root, profile)?;
        }
        ensure!(binary.is_file(), "{} does not exist", binary.display());
        Ok(binary)
    }

    fn is_stale(&self, binary: &Path, root: &Path) -> Result<bool> {
        let Ok(built) = binary.metadata().and_then(|metadata| metadata.modified()) else {
            return Ok(true);
        };
        for name in self.sources {
            if newest_source_mtime(&root.join(name))?.is_some_and(|changed| changed > built) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn build(&self, root: &Path, profile: &Path) -> Result<()> {
        let target = profile.parent().context("the target folder")?;
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo
            .current_dir(root)
            .args(["build", "--workspace", "--bin", self.name, "--target-dir"])
            .arg(target);
        // A profile's directory is named after it, except for `dev`.
        if profile.ends_with("debug") {
            // Examples bring the features of the dev-dependencies, so Cargo reuses the libraries that it built for the tests.
            cargo.arg("--examples");
        } else {
            let name = profile.file_name().context("the name of the profile")?;
            cargo.arg("--profile").arg(name);
        }
        // Cargo describes the test's package in these variables. The build script of `ring` watches them, so a build that
        // inherited them would compile `ring` and its dependents again, and so would the user's next command.
        for (variable, _) in std::env::vars_os() {
            let name = variable.to_string_lossy();
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
                cargo.env_remove(&variable);
            }
        }
        // Cargo prints to the terminal, so that the user sees why the tests wait.
        let command = || format!("cargo build --bin {}", self.name);
        let status = cargo.status().with_context(command)?;
        ensure!(status.success(), "{}: {status}", command());
        Ok(())
    }
}

/// The directory `target/PROFILE` of an executable. Test programs are in `build/PACKAGE/HASH/out` below it.
fn profile_directory(executable: &Path) -> Option<&Path> {
    let folder = executable.parent()?;
    match folder.ancestors().nth(3) {
        Some(build) if folder.ends_with("out") && build.ends_with("build") => build.parent(),
        _ => Some(folder),
    }
}

/// The time of the latest change of a Rust file under `folder`, other than a test file.
fn newest_source_mtime(folder: &Path) -> Result<Option<SystemTime>> {
    let mut latest = None;
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        let changed = if path.file_stem().is_some_and(|stem| stem == "tests") {
            None
        } else if path.is_dir() {
            newest_source_mtime(&path)?
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            Some(path.metadata()?.modified()?)
        } else {
            None
        };
        latest = latest.max(changed);
    }
    Ok(latest)
}
