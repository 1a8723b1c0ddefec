//! A frame: the unit in which a node sends its log, and in which log files store it. Integers are little-endian.
//!
//! ```text
//! magic 4 | body size 4 | body | CRC-32C of all before 4
//! body    version 1 | cluster ID 16 | after 8 | last 8 | checksum of the last entry 4 | mark 8 | entries
//! ```

/// The first bytes of every frame. They are not valid UTF-8, so users' text in an entry cannot look like a frame.
const MAGIC: [u8; 4] = *b"\xffLOG";
const VERSION: u8 = 1;
/// The size of a frame's body without its entries.
const FIELDS_BYTES: usize = 45;
/// The size of the two fields before a frame's body: the magic and the body size.
const PREFIX_BYTES: usize = 8;
const CHECKSUM_BYTES: usize = 4;

/// Consecutive committed Raft entries, possibly none, and optionally a *mark*: a time up to which the log is complete.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frame {
    /// The ID of the cluster that committed the entries.
    pub cluster_id: u128,
    /// The Raft log index before the frame's first entry.
    pub after: u64,
    /// The index of the last entry; `after` if there is none.
    pub last: u64,
    /// A checksum of the entry at index `last`, by which a node can tell whether it has the same log. 0 if unknown.
    pub last_checksum: u32,
    /// The frame's mark, if it has one: a Unix time in milliseconds. The log up to `last` has every write that was
    /// acknowledged before that time.
    pub mark_ms: Option<u64>,
    /// The entries, as the node has encoded them.
    pub entries: Vec<u8>,
}

/// Why bytes do not begin with a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The frame is incomplete or damaged.
    #[error("its checksum does not match")]
    Invalid,
    /// The frame is intact, but has a format version that this binary does not know.
    #[error("it has the format of a newer release")]
    NewerFormat,
}

impl Frame {
    /// Encodes the frame as bytes.
    ///
    /// # Panics
    /// If the entries take 4 GiB.
    pub fn encode(&self) -> Vec<u8> {
        let size = FIELDS_BYTES + self.entries.len();
        let mut bytes = Vec::with_capacity(PREFIX_BYTES + size + CHECKSUM_BYTES);
        let size = u32::try_from(size).expect("a frame has a few megabytes");
        bytes.extend(MAGIC);
        bytes.extend(size.to_le_bytes());
        bytes.push(VERSION);
        bytes.extend(self.cluster_id.to_le_bytes());
        bytes.extend(self.after.to_le_bytes());
        bytes.extend(self.last.to_le_bytes());
        bytes.extend(self.last_checksum.to_le_bytes());
        bytes.extend(self.mark_ms.unwrap_or(0).to_le_bytes());
        bytes.extend_from_slice(&self.entries);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes the frame at the start of `bytes`. Returns the frame and its encoded size.
    ///
    /// # Errors
    /// `bytes` does not begin with a frame that this binary can read.
    pub fn decode(bytes: &[u8]) -> Result<(Self, usize), FrameError> {
        let mut rest = bytes.strip_prefix(&MAGIC).ok_or(FrameError::Invalid)?;
        let size = u32::from_le_bytes(take(&mut rest)?) as usize;
        let (mut body, mut rest) = rest.split_at_checked(size).ok_or(FrameError::Invalid)?;
        if u32::from_le_bytes(take(&mut rest)?) != crc32c::crc32c(&bytes[..PREFIX_BYTES + size]) {
            return Err(FrameError::Invalid);
        }
        if take(&mut body)? != [VERSION] {
            return Err(FrameError::NewerFormat);
        }
        let frame = Self {
            cluster_id: u128::from_le_bytes(take(&mut body)?),
            after: u64::from_le_bytes(take(&mut body)?),
            last: u64::from_le_bytes(take(&mut body)?),
            last_checksum: u32::from_le_bytes(take(&mut body)?),
            mark_ms: Some(u64::from_le_bytes(take(&mut body)?)).filter(|ms| *ms > 0),
            entries: body.to_vec(),
        };
        Ok((frame, bytes.len() - rest.len()))
    }
}

/// Whether `bytes` can be the start of a frame that a crash left partly unwritten: each of the first bytes matches the
/// magic or is zero.
pub(crate) fn can_begin_frame(bytes: &[u8]) -> bool {
    let mut pairs = bytes.iter().zip(MAGIC);
    pairs.all(|(byte, expected)| [expected, 0].contains(byte))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], FrameError> {
    let (first, rest) = bytes.split_first_chunk().ok_or(FrameError::Invalid)?;
    *bytes = rest;
    Ok(*first)
}
