//! Request bodies that create and edit claims, and name generation for claims without a name.

use std::fmt;

use allocator::command::{ClaimFrom, ClaimSpec, ClassChoice, Command, NodeBlock, PoolRef};
use allocator::edit::{ClaimChange, ClaimEdit};
use allocator::lifecycle::ClaimLifecycle;
use allocator::name::Name;

use crate::fields::{ClaimPurpose, ClaimTarget};
use crate::patch::{self, Stated};
use crate::problem::Problem;
use crate::validation::{Check, Checked};
pub use crate::views::claim::ClaimCreate;
use crate::{headers, json, parse};

/// The sources of a name for a claim that has none.
#[derive(Clone, Copy)]
pub struct Naming<'a> {
    /// The header `Idempotency-Key`.
    pub idempotency_key: Option<&'a [u8]>,
    /// Draws 128 random bits, for a name made by the server.
    pub random: &'a dyn Fn() -> u128,
}

impl fmt::Debug for Naming<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Naming")
            .field("idempotency_key", &self.idempotency_key)
            .finish_non_exhaustive()
    }
}

/// The name that the server makes from random bits.
pub fn generated_name(random: u128) -> Name {
    Name::new(&format!("claim-{random:032x}")).expect("claim- and hex digits are a name")
}

impl ClaimCreate {
    /// Parses the body into a command for `tenant`.
    ///
    /// # Errors
    /// `invalid_json`, `invalid_field`; `invalid_parameter` for an `Idempotency-Key` together with a name.
    pub fn parse(body: &[u8], tenant: &Name, naming: Naming<'_>) -> Result<Command, Problem> {
        let document: Self = json::decode(body)?;
        let by_key = match (&document.name, naming.idempotency_key) {
            (Some(_), key) => {
                headers::refuse_idempotency_key(key)?;
                None
            }
            (None, Some(key)) => Some(headers::name_of_idempotency_key(key)?),
            (None, None) => None,
        };
        let fallback = || by_key.unwrap_or_else(|| generated_name((naming.random)()));
        let mut check = Check::default();
        let spec = document.create(&mut check, tenant, fallback);
        check
            .finish(spec)
            .map(|spec| Command::ClaimCreate(Box::new(spec)))
    }

    /// The claim to make; `fallback` gives its name if it states none.
    pub(super) fn create(
        &self,
        check: &mut Check,
        tenant: &Name,
        fallback: impl FnOnce() -> Name,
    ) -> Checked<ClaimSpec> {
        const ONE_OF_THEM: &str = "one of pool, poolSelector and class";
        let name = check.optional("name", self.name.as_deref(), parse::name);
        let from = match (&self.pool, &self.pool_selector, &self.node_block) {
            (_, None, None) if self.is_of_class() => self.class_choice(check),
            (Some(pool), None, None) => check.pool_ref("pool", pool).map(ClaimFrom::Pool),
            (None, Some(selector), None) => selector.read(check).map(ClaimFrom::Selector),
            (None, None, Some(block)) => {
                let parent = check.pool_ref("nodeBlock.parent", &block.parent);
                parent.map(ClaimFrom::Pool)
            }
            (None, None, None) => check.refuse("pool", "is missing", ONE_OF_THEM),
            (Some(_), Some(_), _) => {
                check.refuse("poolSelector", "is set together with pool", ONE_OF_THEM)
            }
            (_, _, Some(_)) => check.refuse(
                "nodeBlock",
                "is set together with another pool field",
                "nodeBlock alone, or absent",
            ),
        };
        if !self.is_of_class() {
            for (field, is_stated) in [
                ("class", self.class.is_some()),
                ("scope", !self.scope.is_empty()),
                ("target", self.target == Some(ClaimTarget::ScopeRange)),
            ] {
                if is_stated && from.is_ok() {
                    check.note(
                        field,
                        "is set for a claim that chooses its pool itself",
                        "only for a claim of a class",
                    );
                }
            }
        }
        let node_block = self.node_block.as_ref().map(|block| {
            let node = check.text("nodeBlock.owner", &block.owner, parse::name);
            node.map(|node| {
                Box::new(NodeBlock {
                    node,
                    prefix_length: block.prefix_length,
                    blocks_max: block.blocks_max,
                    keep_empty_seconds: block.keep_empty_seconds,
                })
            })
        });
        if self.prefix_length.is_some() && self.cidr.is_some() {
            let allowed = "either prefixLength or cidr";
            check.note("cidr", "is set together with prefixLength", allowed);
        }
        let name = name.map(|name| name.unwrap_or_else(fallback));
        Ok(ClaimSpec {
            node_block: node_block.transpose()?,
            ..self.spec(check, tenant, name, from)?
        })
    }

    /// Whether it names a class, or only a family and so its default class.
    fn is_of_class(&self) -> bool {
        let is_default = self.pool.is_none() && self.family.is_some();
        self.pool_selector.is_none()
            && self.node_block.is_none()
            && (self.class.is_some() || is_default)
    }

    fn class_choice(&self, check: &mut Check) -> Checked<ClaimFrom> {
        let name = check.optional("class", self.class.as_deref(), parse::name);
        let pool = match &self.pool {
            None => None,
            Some(pool) if pool.tenant.is_none() => {
                Some(check.text("pool", &pool.name, parse::name)?)
            }
            Some(_) => return check.refuse("pool.tenant", "is set together with class", "absent"),
        };
        Ok(ClaimFrom::Class(Box::new(ClassChoice {
            name: name?,
            scope: (&self.scope).into(),
            range: self.target == Some(ClaimTarget::ScopeRange),
            pool,
        })))
    }

    /// The fields that a new claim and an edit have in common.
    fn spec(
        &self,
        check: &mut Check,
        tenant: &Name,
        name: Checked<Name>,
        from: Checked<ClaimFrom>,
    ) -> Checked<ClaimSpec> {
        let cidr = check.optional("cidr", self.cidr.as_deref(), parse::block);
        let preferred = check.optional("preferred", self.preferred.as_deref(), parse::block);
        let within = check.texts("within", &self.within, parse::range);
        let owner = check.optional("owner", self.owner.as_deref(), parse::owner);
        let labels = check.labels("labels", &self.labels);
        let annotations = check.labels("annotations", &self.annotations);
        let description = check.description("description", &self.description);
        Ok(ClaimSpec {
            tenant: tenant.clone(),
            name: name?,
            from: from?,
            reservation: self.purpose == Some(ClaimPurpose::Reservation),
            prefix_length: self.prefix_length,
            cidr: cidr?,
            within: within?,
            family: self.family,
            owner: owner?,
            lifecycle: ClaimLifecycle {
                ttl_seconds: self.ttl_seconds,
                grace_seconds: self.grace_seconds,
                reclaim_policy: self.reclaim_policy,
            },
            labels: labels?,
            annotations: annotations?,
            description: description?,
            ordinary: self.purpose == Some(ClaimPurpose::Claim),
            node_block: None,
            recovery: self.recovery,
            preferred: preferred?,
            grown_from: self.grown_from,
        })
    }
}

/// An edit of a claim: a merge patch of [`ClaimCreate`].
#[derive(Debug)]
pub struct ClaimPatch;

impl ClaimPatch {
    /// Parses the body into a command.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let (document, stated) = patch::decode::<ClaimCreate>(body, &[])?;
        let mut check = Check::default();
        let changes = document.changes(&mut check, &stated, tenant, claim);
        Ok(Command::ClaimEdit(Box::new(ClaimEdit {
            tenant: tenant.clone(),
            name: claim.clone(),
            changes: check.finish(changes)?,
        })))
    }
}

impl ClaimCreate {
    fn changes(
        &self,
        check: &mut Check,
        stated: &Stated,
        tenant: &Name,
        claim: &Name,
    ) -> Checked<Vec<ClaimChange>> {
        let name = check.optional("name", self.name.as_deref(), parse::name);
        let pool = self.pool.as_ref();
        let pool = pool.map(|pool| check.pool_ref("pool", pool)).transpose();
        let selector = self.pool_selector.as_ref();
        let selector = selector.map(|selector| selector.read(check)).transpose();
        // Where the claim is from is judged by the two fields above.
        let from = ClaimFrom::Pool(PoolRef {
            tenant: None,
            name: claim.clone(),
        });
        if stated.has("nodeBlock") && !stated.is_null("nodeBlock") {
            let allowed = "only for a new claim";
            check.note("nodeBlock", "is set in an edit", allowed);
        }
        if self.recovery {
            check.note("recovery", "is set in an edit", "only for a new claim");
        }
        let spec = self.spec(check, tenant, Ok(claim.clone()), Ok(from));
        let (name, pool, selector, spec) = (name?, pool?, selector?, spec?);
        let class = check.optional("class", self.class.as_deref(), parse::name)?;
        let is_range = self.target == Some(ClaimTarget::ScopeRange);
        let labels = stated.labels("labels", spec.labels);
        let annotations = stated.labels("annotations", spec.annotations);
        Ok(stated.of([
            ("name", ClaimChange::Name(name)),
            ("pool", ClaimChange::Pool(pool)),
            ("poolSelector", ClaimChange::PoolSelector(selector)),
            ("class", ClaimChange::Class(class)),
            ("scope", ClaimChange::Scope((&self.scope).into())),
            ("target", ClaimChange::Range(is_range)),
            ("purpose", ClaimChange::Reservation(spec.reservation)),
            (
                "prefixLength",
                ClaimChange::PrefixLength(spec.prefix_length),
            ),
            ("cidr", ClaimChange::Cidr(spec.cidr)),
            ("within", ClaimChange::Within(spec.within)),
            ("family", ClaimChange::Family(spec.family)),
            ("owner", ClaimChange::Owner(spec.owner)),
            (
                "ttlSeconds",
                ClaimChange::TtlSeconds(spec.lifecycle.ttl_seconds),
            ),
            (
                "graceSeconds",
                ClaimChange::GraceSeconds(spec.lifecycle.grace_seconds),
            ),
            (
                "reclaimPolicy",
                ClaimChange::ReclaimPolicy(spec.lifecycle.reclaim_policy),
            ),
            ("labels", ClaimChange::Labels(labels)),
            ("annotations", ClaimChange::Annotations(annotations)),
            ("description", ClaimChange::Description(spec.description)),
        ]))
    }
}
