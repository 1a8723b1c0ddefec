//! Parameters of `pool_map` and `pool_cells`.

use ipam_types::prefix::{Address, Family, Prefix};

use super::parameters::QueryParameters;
use super::{LIMIT_MAX, Reading, check_prefix_length_for_family};
use crate::parse;
use crate::problem::Problem;

/// Parameters of `pool_map`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Map {
    /// The consistency of the read.
    pub reading: Reading,
    /// `prefixLength`: the prefix length of a cell.
    pub prefix_length: Option<u8>,
    /// `from`: the address to start at.
    pub from: Option<Address>,
    /// The parameter `limit`: the maximum number of runs (ranges of adjacent blocks of one kind) on the page.
    pub limit: u64,
}

impl Map {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("pool_map", query)?;
        Ok(Self {
            reading: parameters.read_consistency(),
            prefix_length: parameters.number("prefixLength"),
            from: parameters.parse_value("from", parse::address)?,
            limit: parameters.number("limit").unwrap_or(LIMIT_MAX),
        })
    }

    /// Checks `prefixLength` and `from` against the pool's address family.
    pub fn require_family(&self, family: Family) -> Result<(), Problem> {
        check_prefix_length_for_family(family, self.prefix_length)?;
        match self.from {
            Some(from) if Family::of(from) != family => Err(Problem::invalid_parameter(
                "from",
                format_args!("is {from}, and the pool is {family}"),
                format_args!("an address of {family}"),
            )),
            Some(_) | None => Ok(()),
        }
    }
}

/// Parameters of `pool_cells`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cells {
    /// The consistency of the read.
    pub reading: Reading,
    /// `within`: the CIDR to divide.
    pub within: Option<Prefix>,
    /// `prefixLength`: the prefix length of a cell.
    pub prefix_length: Option<u8>,
}

impl Cells {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("pool_cells", query)?;
        Ok(Self {
            reading: parameters.read_consistency(),
            within: parameters.parse_value("within", parse::cidr)?,
            prefix_length: parameters.number("prefixLength"),
        })
    }
}
