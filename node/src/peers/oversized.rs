//! Encodes a reply to a peer, and replaces what does not fit a message.
//!
//! The result of one command fits a message. But a follower forwards up to 1,024 commands of different clients
//! together, and their results may not. Only the clients with large results then have to repeat their requests.

use raft_store::codec::{self, EncodeError};

use super::frame::MESSAGE_BYTES_MAX;
use super::wire::{ForwardReply, NotProposed, Reply};

/// Encodes the reply or, if it is too large, its replacement.
pub(super) fn encode_reply(reply: Reply) -> Result<Vec<u8>, EncodeError> {
    let error = match codec::encode(&reply) {
        Ok(payload) => return Ok(payload),
        Err(error) => error,
    };
    codec::encode(&match (reply, error) {
        (Reply::Proposed(results), _) => {
            // Share only half of the message. A result can be longer in the version that another result needs.
            let share = MESSAGE_BYTES_MAX / 2 / results.len().max(1);
            let results = results.into_iter();
            Reply::Proposed(results.map(|it| result_within(it, share)).collect())
        }
        // A dry run with an unknown outcome would be repeated until its deadline, with the same result.
        (Reply::TriedOut(_), EncodeError::TooLarge { size, max }) => {
            let (size, limit) = (size as u64, max as u64);
            Reply::TriedOut(ForwardReply::NotProposed(NotProposed::TooLarge {
                size,
                limit,
            }))
        }
        (_, error) => Reply::Unable {
            reason: error.to_string(),
        },
    })
}

/// Replaces a result of more than `bytes_max` by an unknown outcome. Its command was applied, so the follower must not
/// hear that it was not proposed.
fn result_within(result: ForwardReply, bytes_max: usize) -> ForwardReply {
    let alone = Reply::TriedOut(result);
    match (codec::encode_within(&alone, bytes_max), alone) {
        (Ok(_), Reply::TriedOut(result)) => result,
        _ => ForwardReply::OutcomeUnknown,
    }
}

#[cfg(test)]
#[expect(clippy::manual_assert_eq, reason = "a failure would print megabytes")]
mod tests {
    use ipam_types::answer::{Answer, Rejection, Swept};

    use super::*;

    fn result_of_size(bytes: usize) -> ForwardReply {
        let rejection = Rejection::TooMany {
            what: "x".repeat(bytes),
            count: 1,
            limit: 0,
        };
        let answer = Answer {
            revision: 1,
            result: Err(rejection),
            swept: Swept::default(),
        };
        ForwardReply::Answered { answer, index: 1 }
    }

    fn as_received(reply: Reply) -> Reply {
        codec::decode(&encode_reply(reply).unwrap()).unwrap()
    }

    #[test]
    fn large_results_do_not_cost_other_forwarded_commands_their_results() {
        let (small, large) = (result_of_size(100), result_of_size(MESSAGE_BYTES_MAX / 2));
        let unknown = ForwardReply::OutcomeUnknown;
        let sent = Reply::Proposed(vec![large.clone(), small.clone(), large]);
        assert!(as_received(sent) == Reply::Proposed(vec![unknown.clone(), small, unknown]));
    }

    #[test]
    fn reply_that_just_fits_a_message_is_received_whole() {
        let sent = Reply::Proposed(vec![result_of_size(MESSAGE_BYTES_MAX - 24)]);
        assert!(as_received(sent.clone()) == sent);
    }

    #[test]
    fn dry_run_whose_result_exceeds_a_message_is_refused_for_good() {
        let received = as_received(Reply::TriedOut(result_of_size(MESSAGE_BYTES_MAX)));
        assert!(matches!(
            received,
            Reply::TriedOut(ForwardReply::NotProposed(NotProposed::TooLarge { .. }))
        ));
    }
}
