//! Which machine this is.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::write_with;
use crate::failure::Failure;

/// An id of 128 random bits, drawn when it is first asked for. Machines of one name, and clones of one disk image that
/// never ran a pod, are told apart by it.
pub(crate) fn host_id(state_dir: &Path) -> Result<String, Failure> {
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
    let made = write_with(&own, generated.as_bytes(), 0o644, true).and_then(|()| {
        match fs::hard_link(&own, &path) {
            // Another call was first, or what is there is torn.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && known().is_none() => {
                fs::rename(&own, &path)
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            linked => linked,
        }
    });
    drop(fs::remove_file(&own));
    made.map_err(|error| Failure::file(&path, &error))?;
    Ok(known().unwrap_or(generated))
}

/// The file with the node's name.
pub(crate) fn node_file(state_dir: &Path) -> PathBuf {
    state_dir.join("node")
}

/// The kernel draws it when the machine starts; it is the same in every container.
pub(crate) fn boot_id() -> String {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    text.unwrap_or_default().trim().to_owned()
}
