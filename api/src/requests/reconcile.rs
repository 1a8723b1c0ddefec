//! The request body of a reconcile, which lists the owners or claims that still exist so that the blocks of the others can be
//! released.

use ipam_types::command::Command;
use ipam_types::name::Name;
use ipam_types::reconcile::{self, LIVE_MAX, Live, Scope};
use serde::de::{Error as _, Unexpected};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::fields::Labels;
use crate::json;
use crate::parse;
use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult};

/// The default of `sightings`: the number of reconcile requests from which a holder must be missing before its blocks
/// are released.
const MISSED_RECONCILES_DEFAULT: u8 = 2;

/// A request that lists the holders in a scope that still exist. ipamd releases the blocks of any other holder once it
/// has been missing from `sightings` requests and for `graceSeconds`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OwnersReconcile {
    /// The claims to reconcile.
    pub scope: ReconcileScope,
    /// The owners that still exist, spelled exactly as in their claims; at most 5,000. An empty list means that none exists. Claims
    /// without an owner are not affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live: Option<Vec<String>>,
    /// Alternative to `live`: the names of the claims that still exist. An owner is live if any of its claims is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live_claims: Option<Vec<String>>,
    /// A number that must increase with each request for the same scope. Repeating the latest epoch changes nothing,
    /// and an older epoch gets 412.
    pub epoch: u64,
    /// How long a holder must have been missing before its blocks are released, in seconds of the replicated clock. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_seconds: Option<u32>,
    /// The number of reconcile requests from which a holder must be missing before its blocks are released: 1 or 2.
    /// Defaults to 2.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "deserialize_missed_reconciles"
    )]
    #[schema(minimum = 1, maximum = 2)]
    pub sightings: Option<u8>,
    /// The maximum number of blocks to release. If the request would release more, it releases nothing and returns 409
    /// `too_many_suspects`. If absent, this check is skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_at_most: Option<u64>,
    /// The revision that the caller had seen when it listed the live holders. A holder with any later allocation or activity does
    /// not count as missing in this call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_revision: Option<u64>,
    /// Whether to return the result without changing anything, like the query parameter `dryRun`.
    #[serde(default)]
    pub dry_run: bool,
}

/// The claims that a reconcile covers. Set either `ownerPrefix` or `labels`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReconcileScope {
    /// Covers the claims of this owner and of the owners below it: `node-1` matches `node-1/eth0`, but not `node-10`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_prefix: Option<String>,
    /// Covers the claims that have all these labels. Give at least one label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
}

impl OwnersReconcile {
    /// Parses the body into a command for `tenant`, and whether it is a dry run.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<(Command, bool), Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let (scope, live) = (
            document.parse_scope(&mut check),
            document.parse_live_set(&mut check),
        );
        let both = scope.and_then(|scope| Ok((scope, live?)));
        let (scope, live) = check.finish(both)?;
        let reconcile = reconcile::Reconcile {
            tenant: tenant.clone(),
            scope,
            live,
            epoch: document.epoch,
            grace_seconds: document.grace_seconds.unwrap_or(0),
            sightings: document.sightings.unwrap_or(MISSED_RECONCILES_DEFAULT),
            release_at_most: document.release_at_most,
            as_of_revision: document.as_of_revision,
        };
        Ok((
            Command::OwnersReconcile(Box::new(reconcile)),
            document.dry_run,
        ))
    }

    fn parse_scope(&self, check: &mut RequestValidator) -> ValidationResult<Scope> {
        const EXPECTED_ONE_SCOPE_FIELD: &str = "exactly one of ownerPrefix and labels";
        match (&self.scope.owner_prefix, &self.scope.labels) {
            (Some(prefix), None) => check
                .parse_field("scope.ownerPrefix", prefix, parse::owner)
                .map(Scope::OwnerPrefix),
            (None, Some(labels)) if labels.is_empty() => {
                check.reject_field("scope.labels", "is empty", "at least one label")
            }
            (None, Some(labels)) => check
                .validate_labels("scope.labels", labels)
                .map(Scope::Labels),
            (None, None) => check.reject_field("scope", "is empty", EXPECTED_ONE_SCOPE_FIELD),
            (Some(_), Some(_)) => check.reject_field("scope", "has both", EXPECTED_ONE_SCOPE_FIELD),
        }
    }

    fn parse_live_set(&self, check: &mut RequestValidator) -> ValidationResult<Live> {
        const EXPECTED_ONE_LIVE_FIELD: &str = "exactly one of live and liveClaims";
        let few = |check: &mut RequestValidator, field: &str, live: &[String]| {
            if live.len() <= LIVE_MAX {
                return Ok(());
            }
            check.reject_field(
                field,
                format_args!("has {} entries", live.len()),
                format_args!("at most {LIVE_MAX}; split the scope"),
            )
        };
        match (&self.live, &self.live_claims) {
            (Some(owners), None) => {
                few(check, "live", owners)?;
                check
                    .parse_list_field("live", owners, parse::owner)
                    .map(Live::Owners)
            }
            (None, Some(claims)) => {
                few(check, "liveClaims", claims)?;
                check
                    .parse_list_field("liveClaims", claims, parse::name)
                    .map(Live::Claims)
            }
            (None, None) => check.reject_field("live", "is missing", EXPECTED_ONE_LIVE_FIELD),
            (Some(_), Some(_)) => check.reject_field(
                "liveClaims",
                "is set together with live",
                EXPECTED_ONE_LIVE_FIELD,
            ),
        }
    }
}

/// Deserializes `sightings`, which must be 1 or 2. The field needs its own parser, because the JSON reader treats every
/// `u8` as a prefix length.
fn deserialize_missed_reconciles<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<u8>, D::Error> {
    match Option::<u64>::deserialize(deserializer)? {
        None => Ok(None),
        Some(1) => Ok(Some(1)),
        Some(2) => Ok(Some(2)),
        Some(other) => Err(D::Error::invalid_value(
            Unexpected::Unsigned(other),
            &"1 or 2",
        )),
    }
}
