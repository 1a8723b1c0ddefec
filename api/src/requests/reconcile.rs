//! Declares which owners or claims still exist.

use allocator::command::Command;
use allocator::name::Name;
use allocator::reconcile::{self, LIVE_MAX, Live, Scope};
use serde::de::{Error as _, Unexpected};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::fields::Labels;
use crate::json;
use crate::parse;
use crate::problem::Problem;
use crate::validation::{Check, Checked};

/// In how many calls a holder has to be a suspect where it is not stated.
const SIGHTINGS_DEFAULT: u8 = 2;

/// Declares who is there in a scope. What the others hold there is released, once they were not there
/// in enough calls and for long enough.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OwnersReconcile {
    /// The claims that it is about.
    pub scope: ReconcileScope,
    /// The owners that are there, each exactly as its claims state it; at most 5,000, and none is
    /// meaningful. Claims without an owner are left alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live: Option<Vec<String>>,
    /// In place of `live`: the claims that are there. An owner is there as long as one of its claims is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live_claims: Option<Vec<String>>,
    /// Grows from call to call of one scope. A repeat of the last one changes nothing; an older one is
    /// 412.
    pub epoch: u64,
    /// For how many seconds, by the log's clock, a holder has to be a suspect before it is released; 0
    /// where it is not stated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_seconds: Option<u32>,
    /// In how many calls a holder has to be a suspect before it is released: 1 or 2, which is the
    /// default.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "one_or_two"
    )]
    #[schema(minimum = 1, maximum = 2)]
    pub sightings: Option<u8>,
    /// Rather nothing than more blocks than this: 409 `too_many_suspects`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_at_most: Option<u64>,
    /// The revision that the caller had seen when it listed who is there: who was given something or
    /// did something later is no suspect in this call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_revision: Option<u64>,
    /// As the parameter `dryRun`: the exact answer, and nothing changes.
    #[serde(default)]
    pub dry_run: bool,
}

/// The claims that a live set is about: `{ownerPrefix}` or `{labels}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReconcileScope {
    /// Those of this owner and of all whose first segments it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_prefix: Option<String>,
    /// Those that have all these labels; at least one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
}

impl OwnersReconcile {
    /// The command that a body asks for in `tenant`, and whether it is to be tried only.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<(Command, bool), Problem> {
        let document: Self = json::decode(body)?;
        let mut check = Check::default();
        let (scope, live) = (document.scope(&mut check), document.live(&mut check));
        let both = scope.and_then(|scope| Ok((scope, live?)));
        let (scope, live) = check.finish(both)?;
        let reconcile = reconcile::Reconcile {
            tenant: tenant.clone(),
            scope,
            live,
            epoch: document.epoch,
            grace_seconds: document.grace_seconds.unwrap_or(0),
            sightings: document.sightings.unwrap_or(SIGHTINGS_DEFAULT),
            release_at_most: document.release_at_most,
            as_of_revision: document.as_of_revision,
        };
        Ok((
            Command::OwnersReconcile(Box::new(reconcile)),
            document.dry_run,
        ))
    }

    fn scope(&self, check: &mut Check) -> Checked<Scope> {
        const ONE_OF: &str = "exactly one of ownerPrefix and labels";
        match (&self.scope.owner_prefix, &self.scope.labels) {
            (Some(prefix), None) => check
                .text("scope.ownerPrefix", prefix, parse::owner)
                .map(Scope::OwnerPrefix),
            (None, Some(labels)) if labels.is_empty() => {
                check.refuse("scope.labels", "is empty", "at least one label")
            }
            (None, Some(labels)) => check.labels("scope.labels", labels).map(Scope::Labels),
            (None, None) => check.refuse("scope", "is empty", ONE_OF),
            (Some(_), Some(_)) => check.refuse("scope", "has both", ONE_OF),
        }
    }

    fn live(&self, check: &mut Check) -> Checked<Live> {
        const ONE_OF: &str = "exactly one of live and liveClaims";
        let few = |check: &mut Check, field: &str, live: &[String]| {
            if live.len() <= LIVE_MAX {
                return Ok(());
            }
            check.refuse(
                field,
                format_args!("has {} entries", live.len()),
                format_args!("at most {LIVE_MAX}; divide the scope"),
            )
        };
        match (&self.live, &self.live_claims) {
            (Some(owners), None) => {
                few(check, "live", owners)?;
                check.texts("live", owners, parse::owner).map(Live::Owners)
            }
            (None, Some(claims)) => {
                few(check, "liveClaims", claims)?;
                check
                    .texts("liveClaims", claims, parse::name)
                    .map(Live::Claims)
            }
            (None, None) => check.refuse("live", "is missing", ONE_OF),
            (Some(_), Some(_)) => check.refuse("liveClaims", "stands beside live", ONE_OF),
        }
    }
}

/// A whole number of one byte is otherwise a prefix length.
fn one_or_two<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u8>, D::Error> {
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
