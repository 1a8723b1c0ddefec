//! Caches a JWT issuer's last key set on disk, for a node that restarts while the issuer is unreachable.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tokio::task::spawn_blocking;
use twox_hash::XxHash64;

use super::issuer::{Issuer, JwksSource};

const JWKS_CACHE_DIRECTORY: &str = "issuer-keys";

/// The path of the file that caches one issuer's key set.
#[derive(Debug)]
pub(super) struct JwksFileCache(PathBuf);

impl JwksFileCache {
    /// Returns the cache for an issuer's keys, or `None` if the issuer's keys are read from a local file anyway.
    pub(super) fn for_issuer(issuer: &Issuer, data_dir: &Path) -> Option<Self> {
        // Hash the keys' source into the file name, so that cached keys are not used after the operator has configured
        // another source.
        let source = match &issuer.keys {
            JwksSource::File(_) => return None,
            JwksSource::Url(url) => url.as_str(),
            JwksSource::Discovery => "",
        };
        let hash = XxHash64::oneshot(0, format!("{},{source}", issuer.name).as_bytes());
        let file = format!("{hash:016x}.json");
        Some(Self(data_dir.join(JWKS_CACHE_DIRECTORY).join(file)))
    }

    /// The stored key set, if there is one.
    pub(super) fn read(&self) -> Option<Vec<u8>> {
        fs::read(&self.0).ok()
    }

    /// Stores a key set, unless it is stored already.
    pub(super) async fn write(&self, set: Vec<u8>) {
        let path = self.0.clone();
        let written = spawn_blocking(move || replace_file_atomically(&path, &set)).await;
        if let Err(error) = written.map_err(io::Error::other).flatten() {
            tracing::warn!(%error, path = %self.0.display(), "an issuer's keys cannot be saved");
            // Remove the previously cached key set, because it may have keys that the issuer has withdrawn.
            fs::remove_file(&self.0).ok();
        }
    }
}

fn replace_file_atomically(path: &Path, set: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|stored| stored == set) {
        return Ok(());
    }
    let directory = path.parent().unwrap_or(path);
    fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(set)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    fs::File::open(directory)?.sync_all()
}
