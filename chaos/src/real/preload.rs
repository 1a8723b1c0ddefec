//! Builds and controls an `LD_PRELOAD` library (`preload.c`) that shifts a node's wall clock and delays or fails its
//! syncs.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::sandbox::tools::run_command;

/// The environment variable that passes a node's control file to the library.
const CONTROL_FILE_ENV_VAR: &str = "IPAM_CHAOS_CONTROL";
/// The size of `struct fault`: its value and its hits, of eight bytes each.
const FAULT_BYTES: u64 = 16;
const HITS_OFFSET: u64 = 8;

/// A fault that the library injects, in the order of the fields of `struct control`.
#[derive(Debug, Clone, Copy)]
pub(super) enum PreloadFault {
    ClockOffset,
    SyncDelay,
    SyncFailure,
}

impl PreloadFault {
    const ALL: [Self; 3] = [Self::ClockOffset, Self::SyncDelay, Self::SyncFailure];

    fn file_offset(self) -> u64 {
        self as u64 * FAULT_BYTES
    }
}

/// Compiles the library into `folder`.
pub(super) fn compile_preload_library(folder: &Path) -> Result<PathBuf> {
    let (source, library) = (folder.join("preload.c"), folder.join("preload.so"));
    std::fs::write(&source, include_str!("preload.c"))?;
    run_command(
        Command::new("cc")
            .args(["-std=gnu11", "-O2", "-Wall", "-Wextra", "-Werror"])
            .args(["-shared", "-fPIC", "-o"])
            .args([&library, &source])
            .arg("-ldl"),
    )?;
    Ok(library)
}

/// The control file with one node's injected faults.
#[derive(Debug)]
pub(super) struct PreloadControlFile {
    preloaded: PathBuf,
    path: PathBuf,
    file: File,
}

impl PreloadControlFile {
    /// Creates the file, with no faults.
    pub(super) fn new(library: &Path, path: PathBuf) -> Result<Self> {
        let file = File::create_new(&path).with_context(|| path.display().to_string())?;
        file.set_len(PreloadFault::ALL.len() as u64 * FAULT_BYTES)?;
        Ok(Self {
            preloaded: library.to_owned(),
            path,
            file,
        })
    }

    /// Makes a command load the library with this control file.
    pub(super) fn set_preload_env(&self, command: &mut Command) {
        command
            .env("LD_PRELOAD", &self.preloaded)
            .env(CONTROL_FILE_ENV_VAR, &self.path);
    }

    /// Shifts the wall clock by this many seconds.
    pub(super) fn set_clock_offset(&self, seconds: i64) -> Result<()> {
        self.set(PreloadFault::ClockOffset, seconds)
    }

    pub(super) fn set_sync_delay(&self, delay: Duration) -> Result<()> {
        self.set(PreloadFault::SyncDelay, i64::try_from(delay.as_millis())?)
    }

    pub(super) fn set_sync_fails(&self) -> Result<()> {
        self.set(PreloadFault::SyncFailure, 1)
    }

    /// Removes one fault, and returns whether it changed any call since it was last removed.
    pub(super) fn remove(&self, fault: PreloadFault) -> Result<bool> {
        self.set(fault, 0)?;
        let (mut hits, offset) = ([0; 8], fault.file_offset() + HITS_OFFSET);
        self.file.read_exact_at(&mut hits, offset)?;
        self.file.write_all_at(&[0; 8], offset)?;
        Ok(hits != [0; 8])
    }

    /// Removes all faults.
    pub(super) fn heal(&self) -> Result<()> {
        let mut faults = PreloadFault::ALL.into_iter();
        faults.try_for_each(|fault| self.remove(fault).map(drop))
    }

    fn set(&self, fault: PreloadFault, value: i64) -> Result<()> {
        self.file
            .write_all_at(&value.to_ne_bytes(), fault.file_offset())
            .with_context(|| self.path.display().to_string())
    }
}

#[cfg(test)]
mod tests {
    use cluster_tests::requirements::{Requirement, require};

    use super::*;

    /// Prints whether three syncs were held up for 200 ms each, whether they failed, and three readings of the wall clock less the true one.
    /// The file is in memory, so that a busy disk delays nothing.
    const PRELOAD_PROBE_SCRIPT: &str = "
import ctypes, os, sys, time
true = int(sys.argv[1])
c = ctypes.CDLL(None, use_errno=True)
file = os.memfd_create('probe')
results, times = [], [time.monotonic()]
for sync in (os.fsync, os.fdatasync):
    try:
        sync(file); results.append('synced')
    except OSError as error:
        results.append(os.strerror(error.errno))
    times.append(time.monotonic())
results.append(str(c.sync_file_range(file, ctypes.c_int64(0), ctypes.c_int64(0), 2)))
times.append(time.monotonic())
shortest = min(end - start for start, end in zip(times, times[1:]))
stamp = (ctypes.c_int64 * 2)()
c.gettimeofday(stamp, None)
c.time.restype = ctypes.c_int64
clocks = [time.time(), stamp[0], c.time(None)]
print('slow' if shortest >= 0.2 else 'quick', *results, *[round((clock - true) / 1000) for clock in clocks], sep=',')
";

    /// The host's real clock, read by a process without the library.
    fn host_clock_seconds() -> Result<String> {
        Ok(run_command(Command::new("date").arg("+%s"))?
            .trim()
            .to_owned())
    }

    fn run_preload_probe(control: &PreloadControlFile) -> Result<String> {
        let mut python = Command::new("python3");
        control.set_preload_env(
            python
                .args(["-c", PRELOAD_PROBE_SCRIPT])
                .arg(host_clock_seconds()?),
        );
        Ok(run_command(&mut python)?.trim().to_owned())
    }

    #[test]
    #[ignore = "needs cc and python3"]
    fn preloaded_library_injects_clock_and_sync_faults() -> Result<()> {
        require(&[Requirement::Program("cc"), Requirement::Program("python3")])?;
        let folder = tempfile::tempdir()?;
        let library = compile_preload_library(folder.path())?;
        let control = PreloadControlFile::new(&library, folder.path().join("control"))?;
        assert_eq!(run_preload_probe(&control)?, "quick,synced,synced,0,0,0,0");
        control.set_clock_offset(-1_000_000)?;
        control.set_sync_delay(Duration::from_millis(200))?;
        assert_eq!(
            run_preload_probe(&control)?,
            "slow,synced,synced,0,-1000,-1000,-1000"
        );
        assert!(control.remove(PreloadFault::ClockOffset)?);
        assert!(control.remove(PreloadFault::SyncDelay)?);
        assert!(!control.remove(PreloadFault::SyncDelay)?);
        control.set_sync_fails()?;
        assert!(!control.remove(PreloadFault::SyncFailure)?, "nothing ran");
        control.set_sync_fails()?;
        assert_eq!(
            run_preload_probe(&control)?,
            "quick,Input/output error,Input/output error,-1,0,0,0"
        );
        control.heal()?;
        assert_eq!(run_preload_probe(&control)?, "quick,synced,synced,0,0,0,0");
        Ok(())
    }
}
