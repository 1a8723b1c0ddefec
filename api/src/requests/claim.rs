//! Request bodies that create and edit claims, and name generation for claims without a name.

use std::fmt;

use ipam_types::command::{
    ClaimFrom, ClaimSpec, ClassChoice, Command, ExportedMarks, ExportedStatus, NodeBlock,
    Placement, PoolRef,
};
use ipam_types::edit::{ClaimChange, ClaimEdit};
use ipam_types::lifecycle::ClaimLifecycle;
use ipam_types::name::Name;

use crate::fields::{ClaimPurpose, ClaimTarget};
use crate::patch::{self, PatchKeys};
use crate::pool_selector::PoolSelector;
use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult};
pub use crate::views::claim::ClaimCreate;
use crate::{headers, json, parse};

/// The sources of a name for a claim that has none.
#[derive(Clone, Copy)]
pub struct Naming<'a> {
    /// The header `Idempotency-Key`.
    pub idempotency_key: Option<&'a [u8]>,
    /// Generates 128 random bits, for a generated name.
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
        let document: Self = json::decode_body(body)?;
        let by_key = match (&document.name, naming.idempotency_key) {
            (Some(_), key) => {
                headers::refuse_idempotency_key(key)?;
                None
            }
            (None, Some(key)) => Some(headers::name_of_idempotency_key(key)?),
            (None, None) => None,
        };
        let fallback = || by_key.unwrap_or_else(|| generated_name((naming.random)()));
        let mut check = RequestValidator::default();
        let spec = document.parse_new_claim(&mut check, tenant, fallback);
        check
            .finish(spec)
            .map(|spec| Command::ClaimCreate(Box::new(spec)))
    }

    /// Parses the request into the specification of a new claim. `fallback` supplies the name if the request has none.
    pub(super) fn parse_new_claim(
        &self,
        check: &mut RequestValidator,
        tenant: &Name,
        fallback: impl FnOnce() -> Name,
    ) -> ValidationResult<ClaimSpec> {
        const EXPECTED_ONE_CLAIM_SOURCE: &str = "one of pool, poolSelector and class";
        let name = check.parse_optional_field("name", self.name.as_deref(), parse::name);
        let chooser = self
            .pool_selector
            .as_ref()
            .filter(|_| self.exported_selector().is_none());
        let from = match (&self.pool, chooser, &self.node_block) {
            (_, None, None) if self.selects_pool_by_class() => self.parse_class_choice(check),
            (Some(pool), None, None) => check.parse_pool_ref("pool", pool).map(ClaimFrom::Pool),
            (None, Some(selector), None) => selector.parse_selector(check).map(ClaimFrom::Selector),
            (None, None, Some(block)) => {
                let parent = check.parse_pool_ref("nodeBlock.parent", &block.parent);
                parent.map(ClaimFrom::Pool)
            }
            (None, None, None) => {
                check.reject_field("pool", "is missing", EXPECTED_ONE_CLAIM_SOURCE)
            }
            (Some(_), Some(_), _) => check.reject_field(
                "poolSelector",
                "is set together with pool",
                EXPECTED_ONE_CLAIM_SOURCE,
            ),
            (_, _, Some(_)) => check.reject_field(
                "nodeBlock",
                "is set together with another pool field",
                "nodeBlock alone, or absent",
            ),
        };
        if !self.selects_pool_by_class() {
            for (field, is_stated) in [
                ("class", self.class.is_some()),
                ("scope", !self.scope.is_empty()),
                ("target", self.target == Some(ClaimTarget::ScopeRange)),
            ] {
                if is_stated && from.is_ok() {
                    check.record_problem(
                        field,
                        "is set for a claim that chooses its pool itself",
                        "only for a claim of a class",
                    );
                }
            }
        }
        let node_block = self.node_block.as_ref().map(|block| {
            let node = check.parse_field("nodeBlock.owner", &block.owner, parse::name);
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
            check.record_problem("cidr", "is set together with prefixLength", allowed);
        }
        let name = name.map(|name| name.unwrap_or_else(fallback));
        Ok(ClaimSpec {
            node_block: node_block.transpose()?,
            ..self.parse_spec(check, tenant, name, from)?
        })
    }

    /// Returns the `poolSelector` of an exported claim that also names its `pool`. Such a selector only records how the
    /// pool was originally chosen.
    fn exported_selector(&self) -> Option<&PoolSelector> {
        self.pool_selector
            .as_ref()
            .filter(|_| self.exported.is_some() && self.pool.is_some())
    }

    /// Whether a class chooses the claim's pool: the request names a class, or has only a `family` and so uses that
    /// family's default class.
    fn selects_pool_by_class(&self) -> bool {
        let is_default = self.pool.is_none() && self.family.is_some();
        self.pool_selector.is_none()
            && self.node_block.is_none()
            && (self.class.is_some() || is_default)
    }

    fn parse_class_choice(&self, check: &mut RequestValidator) -> ValidationResult<ClaimFrom> {
        let name = check.parse_optional_field("class", self.class.as_deref(), parse::name);
        let pool = match &self.pool {
            None => None,
            Some(pool) if pool.tenant.is_none() => {
                Some(check.parse_field("pool", &pool.name, parse::name)?)
            }
            Some(_) => {
                return check.reject_field("pool.tenant", "is set together with class", "absent");
            }
        };
        Ok(ClaimFrom::Class(Box::new(ClassChoice {
            name: name?,
            scope: (&self.scope).into(),
            range: self.target == Some(ClaimTarget::ScopeRange),
            pool,
        })))
    }

    /// Parses the fields that a new claim and an edit have in common into a `ClaimSpec`.
    fn parse_spec(
        &self,
        check: &mut RequestValidator,
        tenant: &Name,
        name: ValidationResult<Name>,
        from: ValidationResult<ClaimFrom>,
    ) -> ValidationResult<ClaimSpec> {
        let cidr = check.parse_optional_field("cidr", self.cidr.as_deref(), parse::block);
        let preferred =
            check.parse_optional_field("preferred", self.preferred.as_deref(), parse::block);
        let within = check.parse_list_field("within", &self.within, parse::range);
        let owner = check.parse_optional_field("owner", self.owner.as_deref(), parse::owner);
        let labels = check.validate_labels("labels", &self.labels);
        let annotations = check.validate_labels("annotations", &self.annotations);
        let description = check.validate_description("description", &self.description);
        let manager =
            check.parse_optional_field("manager", self.manager.as_deref(), parse::manager);
        let selector = self.exported_selector().map(|it| it.parse_selector(check));
        let placement = match (self.router, self.in_dhcp_range) {
            (false, false) => Ok(Placement::Ordinary),
            (true, false) => Ok(Placement::Router),
            (false, true) => Ok(Placement::InDhcpRange),
            (true, true) => check.reject_field(
                "inDhcpRange",
                "is set together with router",
                "one of the two",
            ),
        };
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
            manager: manager?,
            placement: placement?,
            exported_marks: ExportedMarks {
                moved: self.moved,
                taken_in: self.taken_in,
                selector: selector.transpose()?,
            },
            exported: self.exported.map(|status| {
                Box::new(ExportedStatus {
                    phase: status.phase,
                    ends_at_ms: status.ends_at.map(|time| time.0),
                })
            }),
        })
    }
}

/// An edit of a claim: a merge patch of [`ClaimCreate`].
#[derive(Debug)]
pub struct ClaimPatch;

impl ClaimPatch {
    /// Parses the body into a command.
    pub fn parse(body: &[u8], tenant: &Name, claim: &Name) -> Result<Command, Problem> {
        let (document, stated) =
            patch::decode_merge_patch::<ClaimCreate>(body, ClaimCreate::FIELDS, &[])?;
        let mut check = RequestValidator::default();
        let changes = document.parse_changes(&mut check, &stated, tenant, claim);
        Ok(Command::ClaimEdit(Box::new(ClaimEdit {
            tenant: tenant.clone(),
            name: claim.clone(),
            changes: check.finish(changes)?,
        })))
    }
}

impl ClaimCreate {
    fn parse_changes(
        &self,
        check: &mut RequestValidator,
        stated: &PatchKeys,
        tenant: &Name,
        claim: &Name,
    ) -> ValidationResult<Vec<ClaimChange>> {
        let name = check.parse_optional_field("name", self.name.as_deref(), parse::name);
        let pool = self.pool.as_ref();
        let pool = pool
            .map(|pool| check.parse_pool_ref("pool", pool))
            .transpose();
        let selector = self.pool_selector.as_ref();
        let selector = selector
            .map(|selector| selector.parse_selector(check))
            .transpose();
        // Give `parse_spec` a placeholder source. The patch's `pool` and `poolSelector` were already parsed above.
        let from = ClaimFrom::Pool(PoolRef {
            tenant: None,
            name: claim.clone(),
        });
        if stated.has("nodeBlock") && !stated.is_null("nodeBlock") {
            let allowed = "only for a new claim";
            check.record_problem("nodeBlock", "is set in an edit", allowed);
        }
        for (field, is_stated) in [
            ("recovery", self.recovery),
            ("exported", self.exported.is_some()),
            ("moved", self.moved.is_some()),
            ("takenIn", self.taken_in.is_some()),
        ] {
            if is_stated {
                check.record_problem(field, "is set in an edit", "only for a new claim");
            }
        }
        let spec = self.parse_spec(check, tenant, Ok(claim.clone()), Ok(from));
        let (name, pool, selector, spec) = (name?, pool?, selector?, spec?);
        let class = check.parse_optional_field("class", self.class.as_deref(), parse::name)?;
        let is_range = self.target == Some(ClaimTarget::ScopeRange);
        let labels = stated.labels_change("labels", spec.labels);
        let annotations = stated.labels_change("annotations", spec.annotations);
        Ok(stated.filter_present_changes([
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
            ("manager", ClaimChange::Manager(spec.manager)),
            ("router", ClaimChange::Router(self.router)),
            ("inDhcpRange", ClaimChange::InDhcpRange(self.in_dhcp_range)),
        ]))
    }
}
