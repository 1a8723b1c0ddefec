//! Pre-encoded commands: the node that receives a command serializes it once, and those bytes are forwarded and logged.

use std::borrow::Cow;
use std::cell::Cell;

use bytes::Bytes;
use ipam_types::command::{Entry, Envelope, Stamp};
use serde::{Deserialize, Serialize};

use super::{
    DecodeError, EncodeError, FORMAT, RECORD_PREFIX_BYTES, Record, append_in_oldest_version,
    append_in_version, check_record_size, decode_payload,
};

/// A command in the encoding that it has in a log entry. It stays encoded from the receiving node through the leader
/// into the log.
///
/// If this binary knows the command's version, decoding is guaranteed to succeed. Commands from peers are checked on
/// arrival, because an undecodable command in the log would stop every node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "UnvalidatedCommand")]
pub struct EncodedCommand {
    /// The oldest entry version that can represent the command.
    version: u8,
    bytes: Bytes,
}

/// A command from a peer's message, before validation.
#[derive(Deserialize)]
struct UnvalidatedCommand {
    version: u8,
    bytes: Bytes,
}

impl TryFrom<UnvalidatedCommand> for EncodedCommand {
    type Error = DecodeError;

    fn try_from(read: UnvalidatedCommand) -> Result<Self, DecodeError> {
        let UnvalidatedCommand { version, bytes } = read;
        let command = Self { version, bytes };
        if command.is_known() {
            command.decode()?;
        }
        Ok(command)
    }
}

impl EncodedCommand {
    /// Encodes a command.
    ///
    /// # Errors
    /// The command is larger than a log entry may be.
    pub fn encode(envelope: &Envelope) -> Result<Self, EncodeError> {
        let mut bytes = Vec::with_capacity(256);
        let since = oldest_entry_version(envelope);
        let version = append_in_oldest_version(envelope, since, usize::MAX, &mut bytes)?;
        check_record_size(RECORD_PREFIX_BYTES + bytes.len(), Entry::SIZE_MAX)?;
        Ok(Self {
            version,
            bytes: bytes.into(),
        })
    }

    /// The state version that must be active before this command may be appended to the log.
    pub fn version(&self) -> u32 {
        self.version.into()
    }

    /// Whether this binary knows the command's version. A command that a newer node forwarded may have an unknown
    /// version.
    pub fn is_known(&self) -> bool {
        (1..=Entry::VERSION).contains(&self.version)
    }

    /// The number of bytes that the command takes in a log entry.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Decodes the command.
    ///
    /// # Errors
    /// The command has a version that this binary does not know.
    pub fn decode(&self) -> Result<Envelope, DecodeError> {
        decode_payload(&self.bytes, self.version)
    }

    /// The command's bytes in an entry of `version`. If that is later than the command's own version, the command is
    /// encoded again, because the later version has more fields.
    fn bytes_for_version(&self, version: u8) -> Result<Cow<'_, [u8]>, EncodeError> {
        if version == self.version {
            return Ok(Cow::Borrowed(&self.bytes));
        }
        let value = &self.decode().map_err(EncodeError::Command)?;
        let mut bytes = Vec::with_capacity(self.bytes.len() + 16);
        append_in_version(value, version, &Cell::new(version), usize::MAX, &mut bytes)?;
        Ok(Cow::Owned(bytes))
    }
}

/// Encodes a log entry from already encoded commands. The bytes are the same as [`super::encode`] produces for the
/// decoded entry.
pub(crate) fn encode_entry_from_commands(
    stamp: &Stamp,
    commands: &[EncodedCommand],
) -> Result<Vec<u8>, EncodeError> {
    let size: usize = commands.iter().map(EncodedCommand::size).sum();
    check_record_size(size, Entry::SIZE_MAX)?;
    let version = commands.iter().map(|command| command.version).max();
    let version = version.unwrap_or(1);
    let mut bytes =
        Vec::with_capacity(RECORD_PREFIX_BYTES + size_of::<Stamp>() + size_of::<u64>() + size);
    bytes.extend_from_slice(&[FORMAT, version]);
    // bincode writes a sequence as its length followed by its items. So write the number of commands here, and append
    // their bytes below.
    let head = (stamp, commands.len());
    append_in_version(&head, version, &Cell::new(version), usize::MAX, &mut bytes)?;
    for command in commands {
        bytes.extend_from_slice(&command.bytes_for_version(version)?);
    }
    check_record_size(bytes.len(), Entry::SIZE_MAX)?;
    Ok(bytes)
}

/// The oldest entry version that has this command.
pub(super) fn oldest_entry_version(envelope: &Envelope) -> u8 {
    // The upper bound never applies in practice: this binary is never asked to write a version above its newest.
    u8::try_from(envelope.command.since())
        .unwrap_or(u8::MAX)
        .clamp(1, Entry::VERSION)
}

#[cfg(test)]
mod tests {
    use ipam_types::command::{ClaimSpec, Command, PoolRef};
    use ipam_types::name::Name;
    use proptest::prelude::*;

    use super::*;
    use crate::codec;

    fn expire_command_envelope(source: &str, holds_max: u32) -> Envelope {
        Envelope {
            credential: None,
            actor: "".into(),
            source: source.into(),
            command: Command::Expire { holds_max },
        }
    }

    /// A claim that needs version 2 if its purpose is set.
    fn claim_envelope(name: u32, ordinary: bool) -> Envelope {
        let named = |name: &str| Name::new(name).unwrap();
        let pool = PoolRef {
            tenant: None,
            name: named("p"),
        };
        let spec = ClaimSpec::new(named("t"), named(&format!("c{name}")), pool);
        Envelope {
            credential: None,
            actor: "".into(),
            source: "".into(),
            command: Command::ClaimCreate(Box::new(ClaimSpec { ordinary, ..spec })),
        }
    }

    #[test]
    fn command_is_encoded_in_the_oldest_possible_version() {
        let version = |envelope: &Envelope| EncodedCommand::encode(envelope).unwrap().version();
        assert_eq!(version(&claim_envelope(1, false)), 1);
        assert_eq!(version(&claim_envelope(1, true)), 2);
        for (activated, expected) in [(1, 1), (2, 2)] {
            let command = Command::ActivateVersion { version: activated };
            let envelope = Envelope {
                command,
                ..expire_command_envelope("", 0)
            };
            assert_eq!(version(&envelope), expected, "activates {activated}");
        }
    }

    proptest! {
        #[test]
        fn joined_commands_have_the_same_bytes_as_an_encoded_entry(
            commands in proptest::collection::vec((".{0,20}", any::<u32>(), 0..3), 0..300),
            (clock_term, clock_node, mono_ms) in any::<(u64, u64, u64)>(),
            wall_ms in any::<Option<u64>>(),
        ) {
            let stamp = Stamp { clock_term, clock_node, mono_ms, wall_ms };
            let commands: Vec<Envelope> =
                commands.iter().map(|(source, number, kind)| match kind {
                    0 => expire_command_envelope(source, *number),
                    kind => claim_envelope(*number, *kind == 1),
                }).collect();
            let encoded: Vec<EncodedCommand> =
                commands.iter().map(|envelope| EncodedCommand::encode(envelope).unwrap()).collect();
            prop_assert!(encoded.iter().all(EncodedCommand::is_known));
            let joined = encode_entry_from_commands(&stamp, &encoded).unwrap();
            let entry = Entry { stamp, commands };
            prop_assert_eq!(&joined, &codec::encode(&entry).unwrap());
            prop_assert_eq!(codec::decode::<Entry>(&joined).unwrap(), entry);
        }
    }

    #[test]
    fn received_command_is_validated_unless_its_version_is_unknown() {
        let read = |version, bytes: &[u8]| {
            let bytes = Bytes::copy_from_slice(bytes);
            EncodedCommand::try_from(UnvalidatedCommand { version, bytes })
        };
        let whole = EncodedCommand::encode(&expire_command_envelope("here", 7)).unwrap();
        assert_eq!(read(1, &whole.bytes).unwrap(), whole);
        let (short, longer) = (&whole.bytes[1..], [&whole.bytes[..], &[0]].concat());
        for (name, bytes) in [("cut", short), ("longer", &longer), ("empty", &[])] {
            assert!(read(1, bytes).is_err(), "{name}");
            let newer = read(Entry::VERSION + 1, bytes);
            assert!(!newer.unwrap().is_known(), "{name}");
        }
    }

    #[test]
    fn oversized_command_is_rejected_with_its_size() {
        let half = expire_command_envelope(&"x".repeat(Entry::SIZE_MAX / 2), 1);
        let half = EncodedCommand::encode(&half).unwrap();
        assert!(encode_entry_from_commands(&Stamp::default(), std::slice::from_ref(&half)).is_ok());
        let both = encode_entry_from_commands(&Stamp::default(), &[half.clone(), half]);
        assert!(
            matches!(both, Err(EncodeError::TooLarge { size, max }) if size > max),
            "{both:?}"
        );
        let whole =
            EncodedCommand::encode(&expire_command_envelope(&"x".repeat(Entry::SIZE_MAX), 1));
        assert!(
            matches!(whole, Err(EncodeError::TooLarge { .. })),
            "{whole:?}"
        );
    }
}
