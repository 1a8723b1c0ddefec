//! Classifies an HTTP response for the history: a result or rejection, a definite failure, or an unknown outcome.

use cluster_tests::http::Reply as Answer;
use serde_json::Value;

use crate::history::{ClientOp, Reply};

/// The header with the revision of the state that a response reflects.
const REVISION_HEADER: &str = "ipam-revision";

/// The classification of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ResponseClass {
    /// The state machine answered.
    Ok(Reply),
    /// The operation definitely had no effect.
    Fail(String),
    /// The operation may have taken effect, or may do so later.
    Unknown(String),
    /// No node should ever send this response.
    Invalid(String),
}

/// Classifies the response to `op` by its status and error code (see `docs/reference/errors.md`).
pub(super) fn classify_response(op: &ClientOp, answer: &Answer) -> ResponseClass {
    let code = || match answer.code() {
        code if code.is_empty() => answer.status.to_string(),
        code => code,
    };
    let is_read = matches!(op, ClientOp::Get { .. } | ClientOp::Lookup { .. });
    match answer.status {
        200 | 201 => parse_revision_header(answer)
            .and_then(|revision| parse_success_reply(op, answer.status, &answer.json(), revision))
            .map_or_else(|| classify_as_invalid_response(answer), ResponseClass::Ok),
        // Returned before the command was proposed.
        408 | 429 | 503 => ResponseClass::Fail(code()),
        500 | 504 if is_read => ResponseClass::Fail(code()),
        500 | 504 => ResponseClass::Unknown(code()),
        _ => parse_revision_header(answer)
            .and_then(|revision| expected_rejection_reply(op, &code(), revision))
            .map_or_else(|| classify_as_invalid_response(answer), ResponseClass::Ok),
    }
}

fn classify_as_invalid_response(answer: &Answer) -> ResponseClass {
    let body = String::from_utf8_lossy(&answer.body);
    ResponseClass::Invalid(format!("{} {body}", answer.status))
}

fn parse_revision_header(answer: &Answer) -> Option<u64> {
    answer.header_number(REVISION_HEADER)
}

fn parse_success_reply(op: &ClientOp, status: u16, body: &Value, revision: u64) -> Option<Reply> {
    Some(match op {
        ClientOp::Claim { name, .. } => {
            let (block, generation) = parse_block_and_generation(name, body)?;
            Reply::Holds {
                block,
                generation,
                new: status == 201,
                revision,
            }
        }
        // The response shows the released or renewed allocation, which must be the requested one.
        ClientOp::Release { name, generation } => {
            let (_, shown) = parse_block_and_generation(name, body)?;
            (shown == *generation).then_some(Reply::Released {
                generation: shown,
                revision,
            })?
        }
        ClientOp::Renew {
            name, generation, ..
        } => {
            let (_, shown) = parse_block_and_generation(name, body)?;
            (shown == *generation).then_some(Reply::Renewed {
                generation: shown,
                revision,
            })?
        }
        ClientOp::Get { name, .. } => {
            let (block, generation) = parse_block_and_generation(name, body)?;
            Reply::Found {
                block,
                generation,
                revision,
            }
        }
        ClientOp::Lookup { block, .. } => parse_lookup_reply(block, body, revision)?,
        ClientOp::Batch { operations } => {
            let results = body["results"].as_array()?;
            let each = operations.iter().zip(results).map(|(op, result)| {
                let status = u16::try_from(result["status"].as_u64()?).ok()?;
                parse_success_reply(op, status, &result["body"], revision)
            });
            let replies: Vec<Reply> = each.collect::<Option<_>>()?;
            (replies.len() == results.len() && replies.len() == operations.len())
                .then_some(Reply::Batch { replies, revision })?
        }
    })
}

/// The block and the generation of a claim's view, which must be that of `name`.
fn parse_block_and_generation(name: &str, claim: &Value) -> Option<(String, u64)> {
    let status = &claim["status"];
    let block = status["allocatedCIDR"].as_str()?.to_owned();
    let generation = status["generation"].as_u64()?;
    (claim["name"] == name).then_some((block, generation))
}

/// The result of a lookup. A block in its grace period has no holder.
fn parse_lookup_reply(block: &str, body: &Value, revision: u64) -> Option<Reply> {
    (body["cidr"] == block).then_some(())?;
    let allocation = &body["allocation"];
    if allocation.is_null() {
        return body["heldInPart"]
            .is_null()
            .then_some(Reply::Nothing { revision });
    }
    // In this workload, a lookup always names a whole allocated block.
    (allocation["cidr"] == block).then_some(())?;
    if allocation["phase"] == "Released" {
        return Some(Reply::Nothing { revision });
    }
    Some(Reply::HeldBy {
        name: allocation["claim"].as_str()?.to_owned(),
        generation: allocation["generation"].as_u64()?,
        revision,
    })
}

/// A rejection that the state machine may return for `op`.
fn expected_rejection_reply(op: &ClientOp, code: &str, revision: u64) -> Option<Reply> {
    const ALLOCATION_ERROR_CODES: [&str; 2] = ["pool_exhausted", "address_taken"];
    const STALE_CLAIM_ERROR_CODES: [&str; 2] = ["claim_not_found", "generation_stale"];
    let may = match op {
        ClientOp::Claim { cidr: None, .. } => code == ALLOCATION_ERROR_CODES[0],
        ClientOp::Claim { cidr: Some(_), .. } => code == ALLOCATION_ERROR_CODES[1],
        ClientOp::Release { .. } | ClientOp::Renew { .. } => {
            STALE_CLAIM_ERROR_CODES.contains(&code)
        }
        ClientOp::Batch { .. } => {
            ALLOCATION_ERROR_CODES.contains(&code) || STALE_CLAIM_ERROR_CODES.contains(&code)
        }
        ClientOp::Get { .. } if code == STALE_CLAIM_ERROR_CODES[0] => {
            return Some(Reply::Nothing { revision });
        }
        ClientOp::Get { .. } | ClientOp::Lookup { .. } => false,
    };
    may.then(|| Reply::Refused {
        code: code.to_owned(),
        revision,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::history::Consistency;

    #[expect(
        clippy::default_trait_access,
        reason = "this crate does not name the one that the type comes from"
    )]
    fn sample_response(status: u16, body: &Value) -> Answer {
        let mut answer = Answer {
            status,
            headers: Default::default(),
            body: body.to_string().into(),
        };
        let revision = "9".parse().expect("a header");
        answer.headers.insert(REVISION_HEADER, revision);
        answer
    }

    fn claim_op() -> ClientOp {
        ClientOp::Claim {
            name: "a".to_owned(),
            pool: "p".to_owned(),
            cidr: None,
            ttl_ms: None,
        }
    }

    fn release_op(generation: u64) -> ClientOp {
        ClientOp::Release {
            name: "a".to_owned(),
            generation,
        }
    }

    fn get_op() -> ClientOp {
        ClientOp::Get {
            name: "a".to_owned(),
            consistency: Consistency::Linearizable,
        }
    }

    fn lookup_op() -> ClientOp {
        ClientOp::Lookup {
            block: "10.0.0.0/32".to_owned(),
            consistency: Consistency::Linearizable,
        }
    }

    fn claim_json(name: &str) -> Value {
        json!({ "name": name, "status": { "allocatedCIDR": "10.0.0.0/32", "generation": 7 } })
    }

    fn problem_json(code: &str) -> Value {
        json!({ "code": code })
    }

    fn not_found_response_class() -> ResponseClass {
        ResponseClass::Ok(Reply::Nothing { revision: 9 })
    }

    fn allocated_reply(new: bool) -> Reply {
        Reply::Holds {
            block: "10.0.0.0/32".to_owned(),
            generation: 7,
            new,
            revision: 9,
        }
    }

    #[test]
    fn successful_response_must_match_the_request() {
        let released = Reply::Released {
            generation: 7,
            revision: 9,
        };
        let allocation = json!({ "cidr": "10.0.0.0/32", "claim": "a", "generation": 7 });
        let with = |key: &str, value: &str| {
            let mut allocation = allocation.clone();
            allocation[key] = value.into();
            json!({ "cidr": "10.0.0.0/32", "allocation": allocation })
        };
        let batch = ClientOp::Batch {
            operations: vec![claim_op(), release_op(7)],
        };
        let results = |count: usize| {
            let result = json!({ "status": 201, "body": claim_json("a") });
            json!({ "results": vec![result; count] })
        };
        for (op, status, body, expected) in [
            (
                claim_op(),
                201,
                claim_json("a"),
                Some(allocated_reply(true)),
            ),
            (
                claim_op(),
                200,
                claim_json("a"),
                Some(allocated_reply(false)),
            ),
            (claim_op(), 201, claim_json("b"), None),
            (claim_op(), 201, json!({}), None),
            (release_op(7), 200, claim_json("a"), Some(released.clone())),
            (release_op(6), 200, claim_json("a"), None),
            (
                get_op(),
                200,
                claim_json("a"),
                Some(Reply::Found {
                    block: "10.0.0.0/32".to_owned(),
                    generation: 7,
                    revision: 9,
                }),
            ),
            (
                lookup_op(),
                200,
                with("phase", "Allocated"),
                Some(Reply::HeldBy {
                    name: "a".to_owned(),
                    generation: 7,
                    revision: 9,
                }),
            ),
            (
                lookup_op(),
                200,
                with("phase", "Released"),
                Some(Reply::Nothing { revision: 9 }),
            ),
            (lookup_op(), 200, with("cidr", "10.0.0.0/31"), None),
            (
                batch.clone(),
                200,
                results(2),
                Some(Reply::Batch {
                    replies: vec![allocated_reply(true), released],
                    revision: 9,
                }),
            ),
            (batch.clone(), 200, results(1), None),
            (batch, 200, results(3), None),
        ] {
            let class = classify_response(&op, &sample_response(status, &body));
            match expected {
                Some(reply) => assert_eq!(class, ResponseClass::Ok(reply), "{op:?} {body}"),
                None => assert!(matches!(class, ResponseClass::Invalid(_)), "{op:?} {body}"),
            }
        }
    }

    #[test]
    fn error_code_classifies_response_as_rejected_failed_or_unknown() {
        let refused = |code: &str| {
            ResponseClass::Ok(Reply::Refused {
                code: code.to_owned(),
                revision: 9,
            })
        };
        let fail = |code: &str| ResponseClass::Fail(code.to_owned());
        let unknown = |code: &str| ResponseClass::Unknown(code.to_owned());
        for (op, status, code, expected) in [
            (claim_op(), 507, "pool_exhausted", refused("pool_exhausted")),
            (
                release_op(1),
                412,
                "generation_stale",
                refused("generation_stale"),
            ),
            (
                release_op(1),
                404,
                "claim_not_found",
                refused("claim_not_found"),
            ),
            (get_op(), 404, "claim_not_found", not_found_response_class()),
            (claim_op(), 503, "no_leader", fail("no_leader")),
            (claim_op(), 429, "too_busy", fail("too_busy")),
            (
                claim_op(),
                504,
                "outcome_unknown",
                unknown("outcome_unknown"),
            ),
            (claim_op(), 500, "internal_error", unknown("internal_error")),
            (get_op(), 503, "stale", fail("stale")),
            (get_op(), 500, "internal_error", fail("internal_error")),
        ] {
            let class = classify_response(&op, &sample_response(status, &problem_json(code)));
            assert_eq!(class, expected, "{op:?} {code}");
        }
        for (op, status, code) in [
            (claim_op(), 404, "pool_not_found"),
            (claim_op(), 409, "claim_mismatch"),
            (claim_op(), 409, "address_taken"),
            (lookup_op(), 404, "tenant_not_found"),
            (get_op(), 410, "compacted"),
        ] {
            let class = classify_response(&op, &sample_response(status, &problem_json(code)));
            assert!(matches!(class, ResponseClass::Invalid(_)), "{op:?} {code}");
        }
    }
}
