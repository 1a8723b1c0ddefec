//! Decides which changes to the placement of a pool or claim need no replacement. If that depends on other objects, a dry run does.
//!
//! Each function removes those attributes from the plan's `replace`, and marks what the change makes unknown.

use std::collections::BTreeMap;

use api::problem::Code;
use serde_json::{Value, json};

use crate::attributes::Kind;
use crate::convert::{self, qualified};
use crate::diagnostic::Failure;
use crate::remote::Remote;
use crate::reshape::{self, Step};
use crate::schema::Role;
use crate::value::{entries, is_known, unknown};

/// A change to an existing resource, while it is planned.
pub(crate) struct Change<'a> {
    pub(crate) remote: Remote<'a>,
    pub(crate) prior: &'a Value,
    pub(crate) config: &'a Value,
    /// The new ID of each pool that this plan renames, by its old ID.
    pub(crate) renames: &'a BTreeMap<String, String>,
    pub(crate) state: Value,
    /// The attributes that force a replacement.
    pub(crate) replace: Vec<&'static str>,
}

impl Change<'_> {
    pub(crate) async fn plan_pool(&mut self) -> Result<(), Failure> {
        let (prior, config) = (self.prior, self.config);
        if self.allow(&["name"]) {
            let id = qualified(self.remote.tenant.as_str(), &self.state["name"]);
            self.state["id"] = id.map_or_else(unknown, Value::from);
        }
        if self.follows_rename("parent") {
            self.allow(&["parent"]);
        } else if self.replace.contains(&"parent") && self.is_same_parent().await? {
            self.state["parent"] = prior["parent"].clone();
            self.allow(&["parent"]);
        } else if let Some(request) = reshape::relocation(prior, &self.state)
            && is_known(&self.state["space"])
            && self.is_possible(Step::Move(request)).await?
        {
            self.allow(&["parent", "space"]);
            self.recompute(&["space", "networks"]);
            if prior["parent"].is_null() != config["parent"].is_null() {
                self.recompute(&["cidr", "prefix_length"]);
            }
        }

        let differs = |name: &str| self.state[name] != prior[name];
        let is_resized = ["cidrs", "cidr", "prefix_length"].into_iter().any(differs);
        if is_resized
            || ["cidr_settings", "subnet", "gateway"]
                .into_iter()
                .any(differs)
        {
            self.recompute(&["networks"]);
        }
        if !is_resized {
            return Ok(());
        }
        let held = reshape::blocks(&prior["allocated_cidrs"]);
        let wanted = reshape::wanted_blocks(prior, &self.state);
        if wanted.is_some_and(|wanted| {
            !wanted
                .iter()
                .any(|new| held.iter().any(|old| old.overlaps(*new)))
        }) {
            self.replace.push(if config["cidrs"].is_null() {
                "cidr"
            } else {
                "cidrs"
            });
            return Ok(());
        }
        self.allow(&["cidr", "prefix_length"]);
        self.recompute(&["allocated_cidrs"]);
        if !config["parent"].is_null() {
            self.plan_block();
        }
        Ok(())
    }

    pub(crate) async fn plan_claim(&mut self) -> Result<(), Failure> {
        if self.allow(&["owner"]) {
            self.recompute(&["generation"]);
        }
        if self.follows_rename("pool") {
            self.allow(&["pool"]);
        }
        let is_size = |name: &str| ["cidr", "prefix_length"].contains(&name);
        if !self
            .replace
            .iter()
            .all(|name| (is_choice(name) || is_size(name)) && is_known(&self.state[*name]))
        {
            return Ok(());
        }
        // Another way to ask for the block that the claim already has is no reason to renumber.
        if self.replace.iter().any(|name| is_choice(name)) {
            if !self.is_satisfied().await? {
                return Ok(());
            }
            if self.replace.contains(&"pool") {
                // It is an alias, and a refresh would bring the real name back.
                self.state["pool"] = self.prior["pool"].clone();
            }
            self.replace.retain(|name| !is_choice(name));
        }
        if let Some(block) = reshape::grown(self.prior, &self.state)
            && self.is_possible(Step::Grow(block.length())).await?
        {
            self.replace.clear();
            self.plan_block();
            self.state["ip"] = block.first().to_string().into();
            self.recompute(&["address", "subnet", "gateway", "generation"]);
        }
        Ok(())
    }

    /// Lets these attributes change in place, and returns whether any does.
    fn allow(&mut self, names: &[&str]) -> bool {
        let count = self.replace.len();
        self.replace.retain(|name| !names.contains(name));
        self.replace.len() < count
    }

    /// Makes these attributes unknown, unless they are configured.
    fn recompute(&mut self, names: &[&str]) {
        for name in names.iter().filter(|name| self.config[**name].is_null()) {
            self.state[*name] = unknown();
        }
    }

    /// Plans `cidr` and `prefix_length`. A block that grows is known, so that resources that depend on it need not be replaced.
    fn plan_block(&mut self) {
        let grown =
            reshape::grown(self.prior, &self.state).filter(|_| self.config["cidrs"].is_null());
        self.recompute(&["cidr", "prefix_length"]);
        if let Some(block) = grown
            .filter(|_| is_known(&self.config["cidr"]) && is_known(&self.config["prefix_length"]))
        {
            if self.config["cidr"].is_null() {
                self.state["cidr"] = block.to_string().into();
            }
            self.state["prefix_length"] = block.length().into();
        }
    }

    /// Whether a pool reference changes only because this plan renames that pool.
    fn follows_rename(&self, name: &str) -> bool {
        let [before, after] =
            [self.prior, &self.state].map(|one| qualified(self.remote.tenant.as_str(), &one[name]));
        after.is_some() && before.and_then(|before| self.renames.get(&before)) == after.as_ref()
    }

    /// Whether the configured parent is a former name of the pool's parent.
    async fn is_same_parent(&self) -> Result<bool, Failure> {
        if !self.state["parent"].is_string() || self.prior["parent"].is_null() {
            return Ok(false);
        }
        let patch = convert::request(Kind::Pool, &json!({ "parent": self.state["parent"] }));
        accepted(self.remote.try_pool_edit(&patch).await)
    }

    /// Whether ipamd would answer the configured choice of pools and ranges with the existing claim.
    async fn is_satisfied(&self) -> Result<bool, Failure> {
        let choices = entries(self.config).filter(|(name, _)| is_choice(name) || *name == "family");
        let mut attributes: Value = choices
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        attributes["name"] = self.prior["name"].clone();
        attributes["owner"] = self.prior["owner"].clone();
        if self.follows_rename("pool") {
            attributes["pool"] = self.prior["pool"].clone();
        }
        accepted(
            self.remote
                .try_create(convert::request(Kind::Claim, &attributes))
                .await,
        )
    }

    async fn is_possible(&self, step: Step) -> Result<bool, Failure> {
        accepted(self.remote.try_step(&step, self.prior).await)
    }
}

/// Whether an attribute of a claim only says where to look for a block.
fn is_choice(name: &str) -> bool {
    let mut attributes = Kind::Claim.attributes().iter();
    name == "pool" || attributes.any(|one| one.name == name && one.role == Role::Request)
}

/// Whether a dry run succeeded. An outage or a missing role is an error, because it must not lead to a replacement.
fn accepted(result: Result<(), Failure>) -> Result<bool, Failure> {
    let Err(failure) = result else {
        return Ok(true);
    };
    match failure.code() {
        Some(
            Code::ClaimMismatch
            | Code::PoolNotFound
            | Code::NoPoolMatches
            | Code::ClassNotFound
            | Code::AddressTaken
            | Code::CidrOverlap
            | Code::PlanBlocked
            | Code::InvalidField
            | Code::PrefixLengthOutOfBounds
            | Code::VersionRefused,
        ) => Ok(false),
        _ => Err(failure),
    }
}
