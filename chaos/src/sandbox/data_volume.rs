//! A node's data volume in a fault test: ext4 on a loop device to simulate power loss, or a small tmpfs that can be
//! filled.

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::wait;
use rustix::fs::FallocateFlags;

use super::tools::run_command;

/// The size of the disk image. It is sparse, and deleted data is discarded.
const DISK_IMAGE_SIZE: &str = "2G";
const DISK_MOUNT_OPTIONS: &str = "loop,discard";
/// Room for a few log segments of 64 MiB, and for what is needed while a snapshot replaces them.
const TMPFS_SIZE_OPTION: &str = "size=1280m";
/// The deadline for an exited process to release its files.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(5);
/// The file that fills the disk.
const FILLER_FILE: &str = "ballast";

#[derive(Debug)]
pub(crate) struct DataVolume {
    /// The file that is the disk; none for a file system in memory.
    image: Option<PathBuf>,
    mount_point: PathBuf,
    mounted: Cell<bool>,
}

impl DataVolume {
    /// An ext4 on a loop device.
    pub(crate) fn on_loop_device(folder: &Path, name: &str) -> Result<Self> {
        let image = folder.join(format!("{name}.img"));
        run_command(
            Command::new("truncate")
                .args(["-s", DISK_IMAGE_SIZE])
                .arg(&image),
        )?;
        run_command(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(&image))?;
        Self::create_and_mount(folder, name, Some(image))
    }

    /// A tmpfs, which survives its node but cannot simulate a power loss.
    pub(crate) fn in_memory(folder: &Path, name: &str) -> Result<Self> {
        Self::create_and_mount(folder, name, None)
    }

    fn create_and_mount(folder: &Path, name: &str, image: Option<PathBuf>) -> Result<Self> {
        let mount_point = folder.join(name);
        std::fs::create_dir(&mount_point)?;
        let volume = Self {
            image,
            mount_point,
            mounted: Cell::new(false),
        };
        volume.mount()?;
        Ok(volume)
    }

    pub(crate) fn mount_point(&self) -> &Path {
        &self.mount_point
    }

    /// Whether it is a disk.
    pub(crate) fn supports_power_loss(&self) -> bool {
        self.image.is_some()
    }

    /// Mounts it, unless it is mounted. The loop device detaches itself when it is unmounted, by whatever.
    pub(crate) fn mount(&self) -> Result<()> {
        if self.mounted.get() {
            return Ok(());
        }
        let mut mount = Command::new("mount");
        match &self.image {
            Some(image) => mount
                .args(["-t", "ext4", "-o", DISK_MOUNT_OPTIONS])
                .arg(image),
            None => mount.args(["-t", "tmpfs", "-o", TMPFS_SIZE_OPTION, "ipam-chaos"]),
        };
        run_command(mount.arg(&self.mount_point))?;
        self.mounted.set(true);
        Ok(())
    }

    /// Unmounts a disk whose power was lost and mounts it again, as a machine that boots does. Its node must not run.
    pub(crate) async fn remount(&self) -> Result<()> {
        if self.image.is_none() {
            return Ok(());
        }
        if self.mounted.get() {
            let mount_point = &self.mount_point;
            wait::until("the disk is unmounted", UNMOUNT_TIMEOUT, || async move {
                run_command(Command::new("umount").arg(mount_point)).ok()
            })
            .await?;
            self.mounted.set(false);
        }
        self.mount()
    }

    /// Fills the volume. That can take seconds, during which other faults go on.
    pub(crate) async fn fill(&self) -> Result<()> {
        let mount_point = self.mount_point.clone();
        tokio::task::spawn_blocking(move || write_filler_file(&mount_point)).await?
    }

    /// Frees the space that [`DataVolume::fill`] used, if any.
    pub(crate) fn remove_filler_file(&self) -> Result<()> {
        match std::fs::remove_file(self.mount_point.join(FILLER_FILE)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}

fn write_filler_file(mount_point: &Path) -> Result<()> {
    let ballast = mount_point.join(FILLER_FILE);
    let file = File::create(&ballast).with_context(|| ballast.display().to_string())?;
    let free = rustix::fs::statvfs(mount_point)?;
    let (mut filled, mut step) = (0, free.f_bavail * free.f_frsize);
    // Another process may allocate or free space meanwhile.
    while step >= free.f_frsize {
        match rustix::fs::fallocate(&file, FallocateFlags::empty(), filled, step) {
            Ok(()) => filled += step,
            Err(rustix::io::Errno::NOSPC) => step /= 2,
            Err(error) => return Err(error).context("the ballast"),
        }
    }
    Ok(())
}

/// Shuts the file systems that are mounted there down at one instant, without a flush of their journals.
pub(crate) fn shut_down_fs_without_flush<'a>(
    mount_points: impl Iterator<Item = &'a Path>,
) -> Result<()> {
    let mut python = Command::new("python3");
    python.args(["-c", include_str!("shutdown.py")]);
    python.args(mount_points);
    run_command(&mut python).map(drop)
}
