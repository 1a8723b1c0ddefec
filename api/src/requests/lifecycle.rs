//! Request bodies that confirm, renew and restore claims, reclaim released blocks, and advance a test cluster's clock.

use ipam_types::command::{self, Command, SPACE_DEFAULT};
use ipam_types::name::Name;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json;
use crate::parse;
use crate::problem::Problem;
use crate::validation::RequestValidator;

/// Maximum step of the replicated clock in one request: a hundred years.
const CLOCK_ADVANCE_MS_MAX: u64 = 100 * 365 * 86_400_000;

/// A confirmation that the holder uses its block.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimConfirm {
    /// The claim's owner, which must match. Required if the claim has an owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The generation of the allocation to confirm. Defaults to the claim's current allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}

/// A request to renew a claim's lease, which then starts again from now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimRenew {
    /// The claim's owner, which must match. Required if the claim has an owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The generation of the allocation whose lease to renew. Defaults to the claim's current allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// The new lease duration in seconds. Defaults to the current duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_seconds: Option<u32>,
}

/// A request to restore a released claim with the block that it had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimRestore {
    /// The generation of the released allocation to restore. Defaults to the allocation that was last released under
    /// the claim's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// If the claim's address lies in a DHCP range, set this to confirm that the DHCP server has not leased it to
    /// another client. The request then needs the role `operator`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub in_dhcp_range: bool,
}

/// A request to free a released block before its grace period ends.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AllocationReclaim {
    /// The released block to free, as a CIDR or a single address.
    pub cidr: String,
    /// The address space (routing domain). Defaults to `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space: Option<String>,
    /// The generation of the released allocation.
    pub generation: u64,
}

/// A request to advance the replicated clock of a test cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClockAdvance {
    /// How far to advance the clock, in milliseconds.
    #[schema(minimum = 1)]
    pub ms: u64,
}

/// Parses an optional body: a missing one counts as an empty document.
fn decode_optional_body<T: DeserializeOwned + Default>(body: &[u8]) -> Result<T, Problem> {
    if body.is_empty() {
        return Ok(T::default());
    }
    json::decode_body(body)
}

impl ClaimConfirm {
    /// Parses the body into a command for a claim of `tenant`.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let document: Self = decode_optional_body(body)?;
        let mut check = RequestValidator::default();
        let owner = check.parse_optional_field("owner", document.owner.as_deref(), parse::owner);
        Ok(Command::ClaimConfirm(command::ClaimConfirm {
            tenant: tenant.clone(),
            name: claim.clone(),
            owner: check.finish(owner)?,
            generation: document.generation,
        }))
    }
}

impl ClaimRenew {
    /// Parses the body into a command for a claim of `tenant`.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let document: Self = decode_optional_body(body)?;
        let mut check = RequestValidator::default();
        let owner = check.parse_optional_field("owner", document.owner.as_deref(), parse::owner);
        Ok(Command::ClaimRenew(command::ClaimRenew {
            tenant: tenant.clone(),
            name: claim.clone(),
            owner: check.finish(owner)?,
            generation: document.generation,
            ttl_seconds: document.ttl_seconds,
        }))
    }
}

impl ClaimRestore {
    /// Parses the body.
    pub fn parse(body: &[u8]) -> Result<Self, Problem> {
        decode_optional_body(body)
    }
}

impl AllocationReclaim {
    /// Parses the body into a command for `tenant`.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let cidr = check.parse_field("cidr", &document.cidr, parse::block);
        let space = document.space.as_deref().unwrap_or(SPACE_DEFAULT);
        let space = check.parse_field("space", space, parse::name);
        let found = cidr.and_then(|cidr| Ok((cidr, space?)));
        let (cidr, space) = check.finish(found)?;
        Ok(Command::AllocationReclaim(command::AllocationReclaim {
            tenant: tenant.clone(),
            space,
            cidr,
            generation: document.generation,
        }))
    }
}

impl ClockAdvance {
    /// Parses the body into a command.
    pub fn parse(body: &[u8]) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let ms = check.validate_range("ms", Some(document.ms), 1..=CLOCK_ADVANCE_MS_MAX);
        check.finish(ms)?;
        Ok(Command::ClockAdvance { ms: document.ms })
    }
}
