//! Identifies the host: its random ID, its installed name, and the kernel's boot ID.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::write_atomically_with_mode;
use crate::failure::CniError;

/// The host's 128-bit random ID, generated on first use. It distinguishes hosts with the same name, including clones of
/// a disk image that never ran a pod.
pub(crate) fn load_or_create_host_id(state_dir: &Path) -> Result<String, CniError> {
    let path = state_dir.join("machine");
    let known = || {
        let text = fs::read_to_string(&path).ok()?;
        let id = text.trim();
        let is_id = id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_id.then(|| id.to_owned())
    };
    if let Some(id) = known() {
        return Ok(id);
    }
    let generated = format!("{:032x}", rand::random::<u128>());
    let own = state_dir.join(format!(".machine-{generated}"));
    let made = write_atomically_with_mode(&own, generated.as_bytes(), 0o644, true).and_then(|()| {
        match fs::hard_link(&own, &path) {
            // The ID file already exists. Replace it if it is corrupt, and keep it if a concurrent call has just
            // created it.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && known().is_none() => {
                fs::rename(&own, &path)
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            linked => linked,
        }
    });
    drop(fs::remove_file(&own));
    made.map_err(|error| CniError::from_file_error(&path, &error))?;
    Ok(known().unwrap_or(generated))
}

/// The file in which `ipam-cni install` saves the host's name.
pub(crate) fn node_name_file_path(state_dir: &Path) -> PathBuf {
    state_dir.join("node")
}

/// The file that exists from the host's first `ipam-cni install` until its roll call has ended.
pub(crate) fn first_install_file_path(state_dir: &Path) -> PathBuf {
    state_dir.join("first-install")
}

/// The kernel's boot ID, which changes on every boot and is the same in all containers.
pub(crate) fn boot_id() -> String {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    text.unwrap_or_default().trim().to_owned()
}
