//! Query string parsing and validation for each operation.
//!
//! 1. No parameter is ignored: an unknown, repeated or out-of-range one is `invalid_parameter`.
//! 2. Lists are paginated by key, not by offset, so concurrent creates and deletes neither repeat nor hide other items.

mod access;
mod backup;
mod history;
mod lists;
mod map;
mod parameters;
mod removal;
mod search;
#[cfg(test)]
mod tests;
mod watch;

use ipam_types::command::SPACE_DEFAULT;
use ipam_types::listing::Listing;
use ipam_types::name::Name;
use ipam_types::prefix::Family;
use serde::Deserialize;

use super::page::{ListIdentity, format_cursor, invalid_page_token_problem, parse_cursor};
use crate::parse;
use crate::problem::Problem;
use crate::routes::{DRY_RUN, READING, RECOVERY};
pub use access::{ChangeList, PassList};
pub use backup::{BackupLog, LogCursor};
pub use history::{ChangeLog, EventList, HistoryList, Lookup};
pub use lists::{
    AllocationList, AllocationListAll, ClaimList, ClaimListAll, ClassList, PoolList, PoolListAll,
    TenantList,
};
pub use map::{Cells, Map};
use parameters::QueryParameters;
pub use removal::{Cascade, PoolDelete};
pub use search::{Search, SearchKey};
pub use watch::Watch;

pub use crate::routes::LIMIT_MAX;

/// The number of items on a page if the request has no `limit`.
pub const LIMIT_DEFAULT: u64 = 100;

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Consistency {
    /// The node's own state, which may lag.
    #[default]
    Local,
    /// A state that includes every write acknowledged before the read began.
    Linearizable,
}

/// The query parameters common to all reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Reading {
    /// The parameter `consistency`: whether the read is local or linearizable.
    pub consistency: Consistency,
    /// `maxStalenessMs`: return 503 `stale` if the state may be older than this.
    pub max_staleness_ms: Option<u64>,
}

impl Reading {
    /// Parses the query string of a read that has only the consistency parameters.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        Ok(QueryParameters::parse(query, &[READING])?.read_consistency())
    }
}

/// The query parameters common to all writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Mutation {
    /// `dryRun`: return the result, but change nothing.
    pub dry_run: bool,
}

impl Mutation {
    /// Parses the query string of a write whose only parameter is `dryRun`.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        Ok(Self {
            dry_run: QueryParameters::parse(query, &[DRY_RUN])?.flag("dryRun"),
        })
    }
}

/// Parameters of `pool_create`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolCreation {
    /// The parameter `dryRun`: whether to return the result without creating the pool.
    pub dry_run: bool,
    /// The parameter `recovery`: whether the request recreates a pool that is in use but missing from the restored
    /// backup.
    pub recovery: bool,
}

impl PoolCreation {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::parse(query, &[RECOVERY, DRY_RUN])?;
        Ok(Self {
            dry_run: parameters.flag("dryRun"),
            recovery: parameters.flag("recovery"),
        })
    }
}

/// Parameters of `claim_release`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Release {
    /// The parameter `dryRun`: whether to return the result without releasing the claim.
    pub dry_run: bool,
    /// The parameter `generation`: the allocation to release. `None` releases the claim's current allocation.
    pub generation: Option<u64>,
}

impl Release {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("claim_release", query)?;
        Ok(Self {
            dry_run: parameters.flag("dryRun"),
            generation: parameters.number("generation"),
        })
    }
}

/// Parameters of `pool_free`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Free {
    /// The read's consistency options.
    pub reading: Reading,
    /// The parameter `prefixLength`: the length of the free blocks to list. `None` lists the largest possible free
    /// blocks, largest first.
    pub prefix_length: Option<u8>,
    /// The parameter `limit`: the maximum number of blocks to list.
    pub limit: u64,
    /// The parameter `count`: whether to only count the free blocks instead of listing them.
    pub count: bool,
}

impl Free {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("pool_free", query)?;
        Ok(Self {
            reading: parameters.read_consistency(),
            prefix_length: parameters.number("prefixLength"),
            limit: parameters.limit(),
            count: parameters.flag("count"),
        })
    }

    /// Checks that the prefix length is valid for the pool's address family.
    pub fn require_length_of(&self, family: Family) -> Result<(), Problem> {
        check_prefix_length_for_family(family, self.prefix_length)
    }
}

fn check_prefix_length_for_family(family: Family, length: Option<u8>) -> Result<(), Problem> {
    let bits = family.bits();
    match length {
        Some(length) if length > bits => Err(Problem::invalid_parameter(
            "prefixLength",
            format_args!("is {length}, and the pool is {family}"),
            format_args!("0 to {bits}"),
        )),
        Some(_) | None => Ok(()),
    }
}

/// Parameters of `allocation_show` and `allocation_delete`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InSpace {
    /// The read's consistency options.
    pub reading: Reading,
    /// The parameter `space`: the allocation's address space. Defaults to `default`.
    pub space: Name,
}

impl InSpace {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        Self::from_parameters(&QueryParameters::for_operation("allocation_show", query)?)
    }

    /// Parses the query string of the `DELETE`, which is always rejected, even as a dry run.
    pub fn parse_mutation(query: Option<&str>) -> Result<Self, Problem> {
        Self::from_parameters(&QueryParameters::for_operation("allocation_delete", query)?)
    }

    fn from_parameters(parameters: &QueryParameters) -> Result<Self, Problem> {
        Ok(Self {
            reading: parameters.read_consistency(),
            space: parse_space_parameter(parameters)?,
        })
    }
}

fn parse_space_parameter(parameters: &QueryParameters) -> Result<Name, Problem> {
    let default = || Name::new(SPACE_DEFAULT).expect("the default space is a name");
    let stated = parameters.parse_value("space", parse::name)?;
    Ok(stated.unwrap_or_else(default))
}

/// Parameters of `digest_show`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Digest {
    /// The read's consistency options.
    pub reading: Reading,
    /// The parameter `revision`: the revision whose state to hash. `None` means the latest revision.
    pub revision: Option<u64>,
}

impl Digest {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("digest_show", query)?;
        Ok(Self {
            reading: parameters.read_consistency(),
            revision: parameters.number("revision"),
        })
    }
}

/// The parameters of a paginated list. `F` is the type of its filter, and `K` is the key by which its items are
/// ordered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct List<F, K> {
    /// The read's consistency options.
    pub reading: Reading,
    /// The maximum number of items on the page.
    pub limit: u64,
    /// The key after which the page starts, from `pageToken`.
    pub after: Option<K>,
    /// The listing that the page continues, from `pageToken`.
    pub listing: Option<Listing>,
    /// The filter that an item must match.
    pub filter: F,
    identity: ListIdentity,
}

/// A key that a page token carries.
pub trait PageKey: Sized {
    /// Encodes the key as text for a page token.
    fn to_text(&self) -> String;
    /// Decodes a key from the text in a page token. Returns `None` if the text is not a valid key.
    fn from_text(text: &str) -> Option<Self>;
}

impl<F, K: PageKey> List<F, K> {
    /// `nextPageToken` for a page that ends with `key`.
    pub fn next_page_token(&self, key: &K) -> String {
        self.page_token_in_listing(None, key)
    }

    /// `nextPageToken` for a page of `listing` that ends with `key`. Nodes before 0.8.0 refuse a token with a listing.
    pub fn page_token_in_listing(&self, listing: Option<Listing>, key: &K) -> String {
        (self.identity).encode_page_token(&format_cursor(listing, key.to_text()))
    }

    fn new(
        operation: &str,
        scope: &str,
        parameters: &QueryParameters,
        filter: F,
    ) -> Result<Self, Problem> {
        let filters = parameters.canonical_filters();
        let parts = [operation, scope]
            .into_iter()
            .chain(filters.iter().map(String::as_str));
        let identity = ListIdentity::new(parts);
        let (listing, after) = match parameters.text("pageToken") {
            None => (None, None),
            Some(token) => parse_cursor(&identity.decode_page_token(token)?)
                .and_then(|(listing, key)| Some((listing, Some(K::from_text(key)?))))
                .ok_or_else(invalid_page_token_problem)?,
        };
        Ok(Self {
            reading: parameters.read_consistency(),
            limit: parameters.limit(),
            after,
            listing,
            filter,
            identity,
        })
    }
}

/// Refuses every parameter, for operations that have none.
pub fn none(query: Option<&str>) -> Result<(), Problem> {
    QueryParameters::parse(query, &[]).map(|_| ())
}

impl QueryParameters {
    fn limit(&self) -> u64 {
        self.number("limit").unwrap_or(LIMIT_DEFAULT)
    }

    fn read_consistency(&self) -> Reading {
        Reading {
            consistency: self.enum_value("consistency").unwrap_or_default(),
            max_staleness_ms: self.number("maxStalenessMs"),
        }
    }
}
