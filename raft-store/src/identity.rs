//! The identity file and the lock of a data directory, which tie it to one node of one cluster.
//!
//! A new directory gets a random *instance* id, so the cluster can distinguish a wiped directory from the original. The
//! file is text, so that an operator can read it, and ends with a checksum that detects accidental edits.
//!
//! Invariants:
//! 1. The identity file is written last when a directory is created. If it exists, the directory is complete.
//! 2. The instance id never changes, and the cluster id is set once. A node may bootstrap a cluster only with a cluster
//!    id that it generated itself.
//! 3. Only one process uses the directory: the lock is taken before the identity is read, and held until shutdown.
//! 4. The format number increases with the state version, so a binary that does not know that version rejects the
//!    directory.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use thiserror::Error;

use crate::env::{DirectoryLock, Env, Fs, write_durably};

pub(crate) const IDENTITY_FILE_NAME: &str = "identity";
/// The name of the file in which a restore stages a backup until the new cluster forms.
pub(crate) const STAGED_BACKUP_FILE_NAME: &str = "restored";
const LOCK_FILE_NAME: &str = "LOCK";
/// The data directory's format number for state version 1. Each later state version adds one to the number.
const OLDEST_DIRECTORY_FORMAT: u32 = 2;
/// The newest format that this binary knows.
const NEWEST_DIRECTORY_FORMAT: u32 = directory_format_for_version(allocator::rules::NEWEST);

/// The directory format for a state version.
const fn directory_format_for_version(version: u32) -> u32 {
    OLDEST_DIRECTORY_FORMAT + version - allocator::rules::FIRST
}
/// The name of a directory that the file system itself creates on a new disk. A data directory that contains it still
/// counts as empty.
const LOST_FOUND_DIR_NAME: &str = "lost+found";

/// The identity of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The id of the node that owns the directory.
    pub node: u64,
    /// The directory's random instance id.
    pub instance: u128,
    /// The id of the node's cluster; `None` until the node has formed or joined a cluster.
    pub cluster: Option<u128>,
    /// Whether this node generated the cluster id, in order to bootstrap the cluster.
    pub is_generated: bool,
    /// The directory's format number, which increases with the state version.
    pub format: u32,
}

/// Why a data directory cannot be used.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// The data directory cannot be created, read or written.
    #[error("the data directory {} cannot be used: {action} failed; check that it exists, is not full and is writable by this user", dir.display())]
    Unusable {
        /// The path of the data directory.
        dir: PathBuf,
        /// The operation that failed, such as "locking it".
        action: &'static str,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// Another process has locked the data directory.
    #[error("the data directory {} is in use by another process; stop that one, or give this node a directory of its own", dir.display())]
    InUse {
        /// The path of the data directory.
        dir: PathBuf,
    },
    /// The data directory belongs to another node.
    #[error("the data directory {} belongs to node {found}, but this is node {asked}; start it with --node-id {found}, or give this node a directory of its own", dir.display())]
    OtherNode {
        /// The path of the data directory.
        dir: PathBuf,
        /// The id of the node that owns the directory.
        found: u64,
        /// The id of the node that tried to open the directory.
        asked: u64,
    },
    /// This binary does not know the data directory's format.
    #[error("the data directory {} has format {found}, but this binary supports formats {OLDEST_DIRECTORY_FORMAT} to {NEWEST_DIRECTORY_FORMAT}; use the version of ipamd that wrote it", dir.display())]
    OtherFormat {
        /// The path of the data directory.
        dir: PathBuf,
        /// The format number in the directory's identity file.
        found: u32,
    },
    /// The data directory belongs to another cluster.
    #[error("the data directory {} belongs to cluster {found:032x}, not to {asked:032x}; give this node an empty directory to join that cluster", dir.display())]
    OtherCluster {
        /// The path of the data directory.
        dir: PathBuf,
        /// The id of the cluster that the directory belongs to.
        found: u128,
        /// The id of the cluster that the node tried to join.
        asked: u128,
    },
    /// The data directory contains files, but no identity file.
    #[error("the data directory {} has no identity but is not empty (it holds {example:?}); give this node an empty directory, or restore the file `identity`", dir.display())]
    NotEmpty {
        /// The path of the data directory.
        dir: PathBuf,
        /// The name of one of the unexpected files in the directory.
        example: String,
    },
    /// A restore was refused because the data directory already belongs to a cluster.
    #[error("the data directory {} belongs to a cluster already; it may have later writes than the backup, so do not erase it: move it aside, add it as another --from, and restore into an empty directory", dir.display())]
    HasCluster {
        /// The path of the data directory.
        dir: PathBuf,
    },
    /// The identity file was edited or damaged.
    #[error("the identity of the data directory {} is damaged; remove this member from the cluster, empty the directory, and add it again", dir.display())]
    Damaged {
        /// The path of the data directory.
        dir: PathBuf,
    },
}

/// A locked data directory with its identity.
#[derive(Debug)]
pub struct Directory {
    fs: Arc<dyn Fs>,
    dir: PathBuf,
    identity: Mutex<Identity>,
    _lock: DirectoryLock,
}

/// A data directory that this process has just locked.
#[derive(Debug)]
pub(crate) enum LockedDirectory {
    /// The directory already had an identity file.
    Existing(Directory),
    /// The directory has no identity file yet. Create its contents before calling
    /// [`Directory::write_initial_identity`].
    New(Directory),
}

impl Directory {
    /// Locks a directory, creating it if necessary, and reads its identity.
    pub(crate) fn lock_and_read_identity(
        env: &dyn Env,
        dir: &Path,
        node: u64,
    ) -> Result<LockedDirectory, IdentityError> {
        let fs = env.fs();
        let unusable = |action| {
            let dir = dir.to_owned();
            move |source| IdentityError::Unusable {
                dir,
                action,
                source,
            }
        };
        fs.create_dir_all(dir).map_err(unusable("making it"))?;
        let lock = fs
            .lock(&dir.join(LOCK_FILE_NAME))
            .map_err(|source| match source.kind() {
                io::ErrorKind::WouldBlock => IdentityError::InUse {
                    dir: dir.to_owned(),
                },
                _ => IdentityError::Unusable {
                    dir: dir.to_owned(),
                    action: "locking it",
                    source,
                },
            })?;
        let found = read_identity(fs.as_ref(), dir)?;
        let is_new = found.is_none();
        let identity = match found {
            Some(identity) if identity.node == node => identity,
            Some(identity) => {
                return Err(IdentityError::OtherNode {
                    dir: dir.to_owned(),
                    found: identity.node,
                    asked: node,
                });
            }
            None => {
                require_empty_dir(fs.as_ref(), dir)?;
                sync_ancestors(fs.as_ref(), dir).map_err(unusable("making it"))?;
                Identity {
                    node,
                    instance: env.random_u128(),
                    cluster: None,
                    is_generated: false,
                    format: OLDEST_DIRECTORY_FORMAT,
                }
            }
        };
        let claimed = Self {
            fs,
            dir: dir.to_owned(),
            identity: Mutex::new(identity),
            _lock: lock,
        };
        Ok(if is_new {
            LockedDirectory::New(claimed)
        } else {
            LockedDirectory::Existing(claimed)
        })
    }

    /// Writes the identity file, which completes a new directory.
    pub(crate) fn write_initial_identity(&self) -> Result<(), IdentityError> {
        self.write_identity(self.get())
    }

    /// The directory's identity.
    pub fn get(&self) -> Identity {
        *self.identity.lock()
    }

    /// Returns the cluster id with which this node may bootstrap a cluster: the id that it generated earlier, or else
    /// the random value `drawn`, which is then saved. Returns `None` if the node has joined a cluster.
    ///
    /// # Errors
    /// The identity file cannot be written.
    pub fn generate_cluster_id(&self, drawn: u128) -> Result<Option<u128>, IdentityError> {
        let mut identity = self.identity.lock();
        if identity.cluster.is_none() {
            let forming = Identity {
                cluster: Some(drawn),
                is_generated: true,
                ..*identity
            };
            self.write_identity(forming)?;
            *identity = forming;
        }
        Ok(identity.cluster.filter(|_| identity.is_generated))
    }

    /// Records the cluster that this node joins.
    ///
    /// # Errors
    /// The directory already belongs to another cluster, or the identity file cannot be written.
    pub fn set_cluster(&self, cluster: u128) -> Result<(), IdentityError> {
        let mut identity = self.identity.lock();
        match identity.cluster {
            Some(found) if found == cluster => Ok(()),
            Some(found) => Err(IdentityError::OtherCluster {
                dir: self.dir.clone(),
                found,
                asked: cluster,
            }),
            None => {
                let joined = Identity {
                    cluster: Some(cluster),
                    ..*identity
                };
                self.write_identity(joined)?;
                *identity = joined;
                Ok(())
            }
        }
    }

    /// Records the active state version, so that binaries that do not know it reject this directory.
    ///
    /// # Errors
    /// The identity file cannot be written.
    pub fn record_version(&self, version: u32) -> Result<(), IdentityError> {
        let format = directory_format_for_version(version);
        let mut identity = self.identity.lock();
        if identity.format < format {
            let noted = Identity {
                format,
                ..*identity
            };
            self.write_identity(noted)?;
            *identity = noted;
        }
        Ok(())
    }

    fn write_identity(&self, identity: Identity) -> Result<(), IdentityError> {
        write_durably(
            self.fs.as_ref(),
            &self.dir,
            IDENTITY_FILE_NAME,
            encode_identity(identity).as_bytes(),
        )
        .map_err(|source| self.unusable_error("writing the identity", source))
    }

    fn unusable_error(&self, action: &'static str, source: io::Error) -> IdentityError {
        IdentityError::Unusable {
            dir: self.dir.clone(),
            action,
            source,
        }
    }
}

/// Syncs the directory entries of `dir` and of all its ancestors. Whoever created these directories may not have synced
/// them, and a crash that lost one of them would lose every acknowledged write.
fn sync_ancestors(fs: &dyn Fs, dir: &Path) -> io::Result<()> {
    for made in dir.ancestors() {
        let Some(parent) = made.parent() else { break };
        let is_relative = parent.as_os_str().is_empty();
        match fs.sync_dir(if is_relative { Path::new(".") } else { parent }) {
            Err(error) if made != dir && is_ignorable_sync_error(&error) => {}
            other => other?,
        }
        if is_relative {
            break;
        }
    }
    Ok(())
}

/// Whether a failure to sync an ancestor directory is harmless: this user cannot have changed the directory, or its
/// file system has nothing to sync.
fn is_ignorable_sync_error(error: &io::Error) -> bool {
    [
        io::ErrorKind::PermissionDenied,
        io::ErrorKind::ReadOnlyFilesystem,
        io::ErrorKind::InvalidInput,
    ]
    .contains(&error.kind())
}

/// Reads a directory's identity; `None` if it has none yet.
pub(crate) fn read_identity(fs: &dyn Fs, dir: &Path) -> Result<Option<Identity>, IdentityError> {
    let path = dir.join(IDENTITY_FILE_NAME);
    let read = || -> io::Result<Option<Vec<u8>>> {
        if !fs.exists(&path)? {
            return Ok(None);
        }
        let file = fs.open(&path)?;
        let mut bytes = vec![0; usize::try_from(file.size()?.min(4_096)).unwrap_or(0)];
        file.read_exact_at(0, &mut bytes)?;
        Ok(Some(bytes))
    };
    let bytes = read().map_err(|source| IdentityError::Unusable {
        dir: dir.to_owned(),
        action: "reading the identity",
        source,
    })?;
    let Some(bytes) = bytes else { return Ok(None) };
    let damaged = || IdentityError::Damaged {
        dir: dir.to_owned(),
    };
    let text = String::from_utf8(bytes).map_err(|_| damaged())?;
    match decode_identity(&text) {
        Some(Ok(identity)) => Ok(Some(identity)),
        Some(Err(found)) => Err(IdentityError::OtherFormat {
            dir: dir.to_owned(),
            found,
        }),
        None => Err(damaged()),
    }
}

/// Checks that a new directory is empty, apart from the leftovers of an interrupted creation.
fn require_empty_dir(fs: &dyn Fs, dir: &Path) -> Result<(), IdentityError> {
    let names = fs.list(dir).map_err(|source| IdentityError::Unusable {
        dir: dir.to_owned(),
        action: "listing it",
        source,
    })?;
    let marker = names.iter().any(|name| name == CREATING_MARKER_FILE);
    for name in names {
        let known = [LOCK_FILE_NAME, LOST_FOUND_DIR_NAME, CREATING_MARKER_FILE]
            .contains(&name.as_str())
            || name.starts_with(STAGED_BACKUP_FILE_NAME);
        if !known && !marker {
            return Err(IdentityError::NotEmpty {
                dir: dir.to_owned(),
                example: name,
            });
        }
    }
    Ok(())
}

/// The marker file that exists while a directory is being created.
pub(crate) const CREATING_MARKER_FILE: &str = "making";

/// The text that follows the cluster id in the identity file if this node generated the id.
const GENERATED_CLUSTER_ID_SUFFIX: &str = " drawn here";

fn encode_identity(identity: Identity) -> String {
    let Identity {
        node,
        instance,
        cluster,
        is_generated,
        format,
    } = identity;
    let is_generated = if is_generated {
        GENERATED_CLUSTER_ID_SUFFIX
    } else {
        ""
    };
    let cluster = cluster.map_or_else(
        || "none".to_owned(),
        |cluster| format!("{cluster:032x}{is_generated}"),
    );
    let mut text = format!(
        "ipamd data directory\nformat {format}\nnode {node}\ninstance {instance:032x}\ncluster {cluster}\n"
    );
    let sum = crc32c::crc32c(text.as_bytes());
    writeln!(text, "checksum {sum:08x}").expect("writing to a string does not fail");
    text
}

/// Parses an identity file. Returns the format number as an error if it is unknown, and `None` if the text is invalid.
fn decode_identity(text: &str) -> Option<Result<Identity, u32>> {
    let (body, checksum) = text.strip_suffix('\n')?.rsplit_once('\n')?;
    let body = &text[..=body.len()];
    let sum = u32::from_str_radix(checksum.strip_prefix("checksum ")?, 16).ok()?;
    if crc32c::crc32c(body.as_bytes()) != sum {
        return None;
    }
    let mut lines = body.lines();
    (lines.next()? == "ipamd data directory").then_some(())?;
    let format = lines.next()?.strip_prefix("format ")?.parse().ok()?;
    if !(OLDEST_DIRECTORY_FORMAT..=NEWEST_DIRECTORY_FORMAT).contains(&format) {
        return Some(Err(format));
    }
    let node = lines.next()?.strip_prefix("node ")?.parse().ok()?;
    let instance = u128::from_str_radix(lines.next()?.strip_prefix("instance ")?, 16).ok()?;
    let cluster = lines.next()?.strip_prefix("cluster ")?;
    let drawn = cluster.strip_suffix(GENERATED_CLUSTER_ID_SUFFIX);
    let is_generated = drawn.is_some();
    let cluster = match drawn.unwrap_or(cluster) {
        "none" => None,
        id => Some(u128::from_str_radix(id, 16).ok()?),
    };
    let identity = Identity {
        node,
        instance,
        cluster,
        is_generated,
        format,
    };
    // Accept the text only if encoding the identity reproduces it, so that each number has a single valid spelling.
    (encode_identity(identity) == text).then_some(Ok(identity))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn sample_identity() -> Identity {
        Identity {
            node: 7,
            instance: 0x1234_5678_9abc_def0,
            cluster: Some(0xfeed),
            is_generated: false,
            format: OLDEST_DIRECTORY_FORMAT,
        }
    }

    #[test]
    fn identity_file_has_the_documented_format() {
        expect![[r#"
            ipamd data directory
            format 2
            node 7
            instance 0000000000000000123456789abcdef0
            cluster 0000000000000000000000000000feed
            checksum 2a7a6f41
        "#]]
        .assert_eq(&encode_identity(sample_identity()));
    }

    #[test]
    fn generated_cluster_id_is_distinguished_from_a_joined_one() {
        let drawn = Identity {
            is_generated: true,
            ..sample_identity()
        };
        let text = encode_identity(drawn);
        assert!(
            text.contains("cluster 0000000000000000000000000000feed drawn here\n"),
            "{text}"
        );
        assert_eq!(decode_identity(&text), Some(Ok(drawn)));
    }

    #[test]
    fn all_known_directory_formats_are_accepted() {
        for format in OLDEST_DIRECTORY_FORMAT - 1..=NEWEST_DIRECTORY_FORMAT + 1 {
            let written = Identity {
                format,
                ..sample_identity()
            };
            let known = (OLDEST_DIRECTORY_FORMAT..=NEWEST_DIRECTORY_FORMAT).contains(&format);
            let expected = if known { Ok(written) } else { Err(format) };
            assert_eq!(decode_identity(&encode_identity(written)), Some(expected));
        }
    }

    #[test]
    fn any_corrupt_byte_in_the_identity_file_is_detected() {
        let text = encode_identity(sample_identity());
        assert_eq!(decode_identity(&text), Some(Ok(sample_identity())));
        for position in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            for bit in 0..8 {
                bytes[position] ^= 1 << bit;
                let found = String::from_utf8(bytes.clone()).ok();
                let found = found.and_then(|text| decode_identity(&text));
                assert_eq!(found, None, "bit {bit} of byte {position} was changed");
                bytes[position] ^= 1 << bit;
            }
        }
        for size in 0..text.len() {
            assert_eq!(decode_identity(&text[..size]), None, "cut to {size} bytes");
        }
    }
}
