//! The API's HTTP header names, and parsers for the request headers (`If-Revision`, `Idempotency-Key` and others).

use ipam_types::name::Name;
use sha2::{Digest, Sha256};

use crate::parse::whole_number;
use crate::problem::{Code, Problem};
use crate::scalar::JSON_SAFE_INTEGER_MAX;

/// The media type of a merge patch (RFC 7396).
pub const MERGE_PATCH: &str = "application/merge-patch+json";

/// The response header with the revision of the state that the response shows. Every response has it.
pub const IPAM_REVISION: &str = "ipam-revision";
/// The response header with the leader's ID. Every response has it, unless the node knows no leader.
pub const IPAM_LEADER: &str = "ipam-leader";
/// The response header with an upper bound on the age of the node's state, in milliseconds. Sent for local reads,
/// unless the age is unknown.
pub const IPAM_STALENESS_MS: &str = "ipam-staleness-ms";
/// The response header with the ID of the cluster that a backup is from.
pub const IPAM_CLUSTER_ID: &str = "ipam-cluster-id";
/// The response header with the index of a backup's last log entry.
pub const IPAM_LOG_INDEX: &str = "ipam-log-index";
/// The request header with which a read asks for a state of at least the given revision.
pub const IF_MIN_REVISION: &str = "if-min-revision";
/// The request header that makes an edit or delete fail unless the object has the given revision.
pub const IF_REVISION: &str = "if-revision";
/// The request header with which a watch resumes. It has the ID of the last event that the client received.
pub const LAST_EVENT_ID: &str = "last-event-id";
/// The request header from which a claim without a name derives its name, so that the claim is safe to repeat.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// Longest `Idempotency-Key`, in bytes.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// The revision in `If-Min-Revision` or `If-Revision`.
///
/// # Errors
/// `invalid_parameter`, naming the header.
pub fn revision(header: &str, value: &str) -> Result<u64, Problem> {
    whole_number(value, 0, JSON_SAFE_INTEGER_MAX)
        .map_err(|wrong| wrong.into_parameter_problem(header))
}

/// Derives a claim's name from an `Idempotency-Key`: `k-` and the first 32 hex digits of the key's SHA-256.
///
/// # Errors
/// `invalid_parameter` if the key is empty or too long.
pub fn name_of_idempotency_key(value: &[u8]) -> Result<Name, Problem> {
    if value.is_empty() || value.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        let problem = format!("has {} bytes", value.len());
        let allowed = format!("1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes");
        return Err(Problem::invalid_parameter(
            "Idempotency-Key",
            problem,
            allowed,
        ));
    }
    let digits = hex::encode(&Sha256::digest(value)[..16]);
    Ok(Name::new(&format!("k-{digits}")).expect("k- and hex digits are a name"))
}

/// Refuses the header `Idempotency-Key` on a request that has another key or needs none.
///
/// # Errors
/// `invalid_parameter` if the header is present.
pub fn refuse_idempotency_key(value: Option<&[u8]>) -> Result<(), Problem> {
    match value {
        None => Ok(()),
        Some(_) => Err(Problem::invalid_parameter(
            "Idempotency-Key",
            "is not supported by this operation",
            "only on the POST of a single claim without a name",
        )),
    }
}

/// Rejects `If-Revision` on an operation that has no revision to compare, since the caller relies on the check.
///
/// # Errors
/// `invalid_parameter` if the header is present.
pub fn refuse_if_revision(is_there: bool) -> Result<(), Problem> {
    if is_there {
        return Err(Problem::invalid_parameter(
            "If-Revision",
            "is not supported by this operation",
            "only on the edit or DELETE of a tenant, pool or claim",
        ));
    }
    Ok(())
}

/// Evaluates `If-Match` (RFC 9110 §13.1.1). The API has no entity tags, so only `*` matches.
///
/// # Errors
/// `revision_mismatch`, which points to `If-Revision`.
pub fn judge_if_match(value: Option<&[u8]>) -> Result<(), Problem> {
    match value.map(<[u8]>::trim_ascii) {
        None | Some(b"*") => Ok(()),
        Some(_) => Err(Problem::new(
            Code::RevisionMismatch,
            "This API has no entity tags, so If-Match never matches. Send If-Revision with the `status.revision` that you read.",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idempotency_key_is_hashed_into_a_claim_name() {
        // printf 'order-17' | sha256sum
        let name = name_of_idempotency_key(b"order-17").unwrap();
        assert_eq!(name.as_str(), "k-72a90ea3da8b5dd01bde2f27314e02e2");
        assert_eq!(
            name_of_idempotency_key(b"").unwrap_err().code,
            "invalid_parameter"
        );
        assert_eq!(
            name_of_idempotency_key(&[b'x'; 256]).unwrap_err().code,
            "invalid_parameter"
        );
    }

    #[test]
    fn if_match_accepts_only_a_star() {
        for (value, holds) in [
            (None, true),
            (Some("*"), true),
            (Some(" * "), true),
            (Some("\"nothing-like-it\""), false),
            (Some("W/\"7\""), false),
        ] {
            let checked = judge_if_match(value.map(str::as_bytes));
            assert_eq!(checked.is_ok(), holds, "{value:?}");
            assert!(checked.err().is_none_or(
                |problem| problem.status == 412 && problem.detail.contains("If-Revision")
            ));
        }
    }

    #[test]
    fn revision_headers_accept_only_plain_integers() {
        assert_eq!(revision("If-Revision", "17"), Ok(17));
        for bad in [
            "",
            "-1",
            "+1",
            "1.0",
            "0x1",
            "99999999999999999999",
            "\"17\"",
        ] {
            assert_eq!(
                revision("If-Revision", bad).unwrap_err().code,
                "invalid_parameter",
                "{bad}"
            );
        }
    }
}
