//! Query parameters and pagination keys of the text search (`object_search` and `object_search_all`).

use ipam_types::search::SearchCursor;

use super::parameters::QueryParameters;
use super::{List, PageKey};
use crate::problem::Problem;

/// Parameters of a search. The filter is the list of words, all of which must match.
pub type Search = List<Vec<String>, SearchKey>;

/// The sort key of a search result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SearchKey {
    /// The hit's rank. Lower ranks come first, and belong to exact matches of names and addresses.
    pub rank: u8,
    /// The hit's position in the scan, which orders hits of the same rank.
    pub place: SearchCursor,
}

impl SearchKey {
    /// The rank of a hit that matches no name or address exactly.
    pub const INEXACT: u8 = u8::MAX;
}

/// Maximum bytes of the search text.
const SEARCH_TEXT_BYTES_MAX: usize = 256;

impl Search {
    /// Parses the query string of a search in `tenant`, or in all tenants if `tenant` is empty.
    pub fn parse(query: Option<&str>, tenant: &str) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("object_search", query)?;
        let text = parameters.text("q").unwrap_or_default();
        let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
        if words.is_empty() || text.len() > SEARCH_TEXT_BYTES_MAX {
            let problem = if words.is_empty() {
                "is missing"
            } else {
                "is too long"
            };
            let allowed = format!("words, in at most {SEARCH_TEXT_BYTES_MAX} bytes");
            return Err(Problem::invalid_parameter("q", problem, allowed));
        }
        Self::new("object_search", tenant, &parameters, words)
    }

    /// Whether the query string asks for the history too.
    pub fn includes_history(query: Option<&str>) -> Result<bool, Problem> {
        Ok(QueryParameters::for_operation("object_search", query)?.flag("history"))
    }
}

/// Encodes the key as `TABLE INDEX RANK`. The rank of an inexact match is left out.
impl PageKey for SearchKey {
    fn to_text(&self) -> String {
        let SearchCursor { table, index } = self.place;
        match self.rank {
            Self::INEXACT => format!("{table} {index}"),
            rank => format!("{table} {index} {rank}"),
        }
    }

    fn from_text(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ' ');
        let cursor = SearchCursor {
            table: parts.next()?.parse().ok()?,
            index: parts.next()?.parse().ok()?,
        };
        let rank = parts.next().map_or(Ok(Self::INEXACT), str::parse).ok()?;
        Some(Self {
            rank,
            place: cursor,
        })
    }
}
