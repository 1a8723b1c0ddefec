//! Fuzz target for the decoder of the frames that nodes send each other.

use bytes::BytesMut;
use node::peers::decode::understood;

/// A frame that decodes must be the same after it is encoded and decoded again.
pub(super) fn read(input: &[u8]) -> bool {
    let messages = understood(BytesMut::from(input));
    for message in &messages {
        let again = understood(BytesMut::from(&message.frames[..]));
        assert_eq!(
            again,
            std::slice::from_ref(message),
            "a message is not what it was"
        );
    }
    !messages.is_empty()
}
