//! The request body that releases all blocks of an owner, or a list of allocations.

use ipam_types::command::{Command, SPACE_DEFAULT};
use ipam_types::name::Name;
use ipam_types::owners::{self, OwnedBefore, OwnerHoldings, OwnerMatch, RELEASE_BLOCKS_MAX};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::fields::PoolRef;
use crate::json;
use crate::parse;
use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult, validate_each};

/// Maximum number of pools in the `pools` filter of an owner's release.
const POOLS_PER_RELEASE_MAX: usize = 64;

/// A request to release an owner's blocks (`owner` or `ownerPrefix`, with `asOfRevision`), or a list of allocations (`holdings`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OwnerRelease {
    /// The owner whose blocks to release, matched exactly. Set exactly one of `owner`, `ownerPrefix` and `holdings`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Release the blocks of this owner and of the owners below it: `node-1` matches `node-1/eth0`, but not `node-10/eth0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_prefix: Option<String>,
    /// Release only blocks allocated at or before this revision, so that a late retry frees nothing newer. Required with `owner`
    /// and `ownerPrefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_revision: Option<u64>,
    /// Release at most this many blocks, lowest address first. If omitted, all are released, unless there are more than 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 10_000)]
    pub limit: Option<u32>,
    /// The pools (1 to 64) whose blocks to release, not including the blocks in their child pools. If absent, the
    /// release covers all pools.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pools: Option<Vec<PoolRef>>,
    /// The exact allocations to release; at most 10,000. An allocation that has already ended counts as released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holdings: Option<Vec<HoldingRef>>,
}

/// Identifies one allocation by its block and generation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HoldingRef {
    /// The tenant that owns the block's pool. Set it only for a block in another tenant's shared pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The address space (routing domain). Defaults to `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space: Option<String>,
    /// The allocation's block, as a CIDR or a single address.
    pub cidr: String,
    /// The allocation's generation.
    pub generation: u64,
}

impl OwnerRelease {
    /// Parses the body into a command for `tenant`.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let what = document.parse_release_target(&mut check);
        Ok(Command::OwnerRelease(Box::new(owners::OwnerRelease {
            tenant: tenant.clone(),
            what: check.finish(what)?,
        })))
    }

    fn parse_release_target(
        &self,
        check: &mut RequestValidator,
    ) -> ValidationResult<OwnerHoldings> {
        const EXPECTED_ONE_RELEASE_TARGET: &str = "exactly one of owner, ownerPrefix and holdings";
        match (&self.owner, &self.owner_prefix, &self.holdings) {
            (Some(owner), None, None) => {
                let owner = check.parse_field("owner", owner, parse::owner);
                self.parse_owner_target(check, owner.map(OwnerMatch::Exact))
            }
            (None, Some(prefix), None) => {
                let prefix = check.parse_field("ownerPrefix", prefix, parse::owner);
                self.parse_owner_target(check, prefix.map(OwnerMatch::Prefix))
            }
            (None, None, Some(holdings)) => self.parse_holdings_list(check, holdings),
            (None, None, None) => {
                check.reject_field("owner", "is missing", EXPECTED_ONE_RELEASE_TARGET)
            }
            (_, _, Some(_)) => check.reject_field(
                "holdings",
                "is set together with another selector",
                EXPECTED_ONE_RELEASE_TARGET,
            ),
            (_, _, None) => check.reject_field(
                "ownerPrefix",
                "is set together with another selector",
                EXPECTED_ONE_RELEASE_TARGET,
            ),
        }
    }

    fn parse_owner_target(
        &self,
        check: &mut RequestValidator,
        owners: ValidationResult<OwnerMatch>,
    ) -> ValidationResult<OwnerHoldings> {
        let as_of_revision = match self.as_of_revision {
            Some(revision) => Ok(revision),
            None => check.reject_field(
                "asOfRevision",
                "is missing",
                "the revision at which the owner's allocations were read",
            ),
        };
        let limit = check.validate_range("limit", self.limit, 1..=RELEASE_BLOCKS_MAX);
        let pools = match &self.pools {
            None => Ok(Vec::new()),
            Some(pools) if (1..=POOLS_PER_RELEASE_MAX).contains(&pools.len()) => {
                validate_each(pools, |index, pool| {
                    check.parse_pool_ref(&format!("pools[{index}]"), pool)
                })
            }
            Some(pools) => check.reject_field(
                "pools",
                format_args!("has {} entries", pools.len()),
                format_args!("1 to {POOLS_PER_RELEASE_MAX}, or absent"),
            ),
        };
        Ok(OwnerHoldings::Owned(OwnedBefore {
            owners: owners?,
            as_of_revision: as_of_revision?,
            limit: limit?,
            pools: pools?,
        }))
    }

    fn parse_holdings_list(
        &self,
        check: &mut RequestValidator,
        holdings: &[HoldingRef],
    ) -> ValidationResult<OwnerHoldings> {
        let conflicting = [
            ("asOfRevision", self.as_of_revision.is_some()),
            ("limit", self.limit.is_some()),
            ("pools", self.pools.is_some()),
        ];
        for (field, _) in conflicting.into_iter().filter(|(_, stated)| *stated) {
            check.record_problem(
                field,
                "has no effect with holdings",
                "only with owner or ownerPrefix",
            );
        }
        let holdings = validate_each(holdings, |index, holding| {
            holding.parse_holding_ref(check, &format!("holdings[{index}]"))
        });
        Ok(OwnerHoldings::Listed(holdings?))
    }
}

impl HoldingRef {
    fn parse_holding_ref(
        &self,
        check: &mut RequestValidator,
        index: &str,
    ) -> ValidationResult<owners::HoldingRef> {
        let tenant = self.tenant.as_deref();
        let tenant = check.parse_optional_field(&format!("{index}.tenant"), tenant, parse::name);
        let space = self.space.as_deref().unwrap_or(SPACE_DEFAULT);
        let space = check.parse_field(&format!("{index}.space"), space, parse::name);
        let cidr = check.parse_field(&format!("{index}.cidr"), &self.cidr, parse::block);
        Ok(owners::HoldingRef {
            tenant: tenant?,
            space: space?,
            cidr: cidr?,
            generation: self.generation,
        })
    }
}
