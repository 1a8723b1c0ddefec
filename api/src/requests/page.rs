//! Opaque page tokens for paginated lists.
//!
//! A token is `1.<list>.<cursor>`: a version, a fingerprint of the list (operation, tenant, filters) and the cursor in
//! hex. A token of another list is therefore rejected. The cursor is the last key, after the counters of its listing.

use ipam_types::listing::Listing;
use sha2::{Digest, Sha256};

use crate::problem::Problem;

/// The version of the token format.
const PAGE_TOKEN_VERSION: &str = "1";

/// A fingerprint of a list's operation, tenant and filters, which ties a page token to that list. The `limit` is not
/// part of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListIdentity(String);

impl ListIdentity {
    pub(crate) fn new<'a>(parts: impl IntoIterator<Item = &'a str>) -> Self {
        let mut hasher = Sha256::new();
        for part in parts {
            hasher.update(part.as_bytes());
            hasher.update([0]);
        }
        Self(hex::encode(&hasher.finalize()[..8]))
    }

    /// The token for the page that starts after `key`.
    pub(crate) fn encode_page_token(&self, key: &str) -> String {
        format!("{PAGE_TOKEN_VERSION}.{}.{}", self.0, hex::encode(key))
    }

    /// Returns the key that a page token contains. Fails if the token is malformed or belongs to another list.
    pub(crate) fn decode_page_token(&self, token: &str) -> Result<String, Problem> {
        let rest = token
            .strip_prefix(PAGE_TOKEN_VERSION)
            .and_then(|rest| rest.strip_prefix('.'));
        let (list, key) = rest
            .and_then(|rest| rest.split_once('.'))
            .ok_or_else(invalid_page_token_problem)?;
        if list != self.0 {
            let allowed = "a token from the same list with the same filters";
            return Err(Problem::invalid_parameter(
                "pageToken",
                "belongs to another list",
                allowed,
            ));
        }
        hex::decode(key)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .ok_or_else(invalid_page_token_problem)
    }
}

/// The text of a cursor: `@`, the listing's counters and the key. No key starts with `@`, so a node can tell a cursor
/// without a listing, which is just its key.
pub(crate) fn format_cursor(listing: Option<Listing>, key: String) -> String {
    let Some(it) = listing else {
        return key;
    };
    format!(
        "@{} {} {} {} {} {key}",
        it.revision, it.generation, it.latest_revision, it.order_revision, it.next_ended
    )
}

/// Splits the text of a cursor into its listing and its key; `None` if the text is malformed.
pub(crate) fn parse_cursor(text: &str) -> Option<(Option<Listing>, &str)> {
    let Some(rest) = text.strip_prefix('@') else {
        return Some((None, text));
    };
    let mut words = rest.splitn(6, ' ');
    let mut number = || words.next()?.parse().ok();
    let listing = Listing {
        revision: number()?,
        generation: number()?,
        latest_revision: number()?,
        order_revision: number()?,
        next_ended: number()?,
    };
    Some((Some(listing), words.next()?))
}

pub(crate) fn invalid_page_token_problem() -> Problem {
    Problem::invalid_parameter(
        "pageToken",
        "is not a page token",
        "nextPageToken of the previous page",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_token_round_trips_only_for_its_own_list() {
        let pools = ListIdentity::new(["pool_list", "acme", "family=IPv4"]);
        let token = pools.encode_page_token("p-17");
        assert_eq!(pools.decode_page_token(&token).unwrap(), "p-17");
        let others = [
            ["claim_list", "acme", "family=IPv4"],
            ["pool_list", "umbrella", "family=IPv4"],
            ["pool_list", "acme", ""],
        ];
        for other in others {
            let problem = ListIdentity::new(other)
                .decode_page_token(&token)
                .unwrap_err();
            assert_eq!(problem.facts["parameter"], "pageToken");
        }
    }

    #[test]
    fn malformed_page_token_is_rejected() {
        let list = ListIdentity::new(["pool_list", "acme"]);
        let token = list.encode_page_token("p");
        let cut = &token[..token.len() - 1];
        let later = token.replacen('1', "2", 1);
        let not_text = list.encode_page_token("").clone() + "ff";
        for bad in [
            "",
            "1",
            "1.",
            "p",
            cut,
            later.as_str(),
            not_text.as_str(),
            "1.é.é",
        ] {
            assert_eq!(
                list.decode_page_token(bad).unwrap_err().code,
                "invalid_parameter",
                "{bad}"
            );
        }
    }
}
