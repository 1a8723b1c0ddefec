//! An authenticated caller and its credentials.

use std::collections::BTreeSet;

use allocator::rules::VersionedRule;
use allocator::state::Held;
use ipam_types::access::{Grant, Permission, PresentedCredential};
use ipam_types::name::Name;

use crate::replica::active_tenants::Requester;

/// An authenticated caller.
#[derive(Debug, Clone)]
pub(crate) struct CallerIdentity {
    /// The caller's name in the history and the audit log.
    pub(in crate::http) actor: Box<str>,
    pub(super) credentials: Vec<Held>,
    /// The Kubernetes node that the caller's JWT names, if any.
    pub(super) node: Option<Name>,
    /// When the caller's token or certificate expires, in wall time.
    pub(in crate::http) ends_at_ms: Option<u64>,
}

impl CallerIdentity {
    /// All of the caller's access roles.
    pub(crate) fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.credentials
            .iter()
            .flat_map(|credential| &credential.spec.grants)
    }

    /// Returns the caller's first credential that has a grant for which `is_wanted` is true.
    pub(super) fn credential_with(&self, is_wanted: impl Fn(&Grant) -> bool) -> Option<&Held> {
        let mut credentials = self.credentials.iter();
        credentials.find(|credential| credential.spec.grants.iter().any(&is_wanted))
    }

    /// The tenants that the caller may see; `None` for all.
    pub(in crate::http) fn tenants(&self) -> Option<BTreeSet<&Name>> {
        self.grants().map(Grant::tenant).collect()
    }

    /// Whether the caller has an access role in `tenant`, or in all tenants.
    pub(super) fn has_role_in_tenant(&self, tenant: &Name) -> bool {
        let mut tenants = self.grants().map(Grant::tenant);
        tenants.any(|own| own.is_none_or(|own| own == tenant))
    }

    /// The key of the caller's share of concurrent requests. A service account has a separate share for each host on
    /// which it runs.
    pub(in crate::http) fn fairness_key(&self) -> Requester {
        Requester::of((&self.actor, self.node.as_ref().map(Name::as_str)))
    }

    /// Returns `credential` in the form that a command carries. The result also lists the caller's other credentials
    /// that may claim from specific pools of `tenant`, because such access roles add up. From the state `version` 9 on,
    /// it also lists those that make the caller an operator, because a recovery in a shared pool may need that role in
    /// the pool's tenant.
    pub(super) fn presented_credential(
        &self,
        credential: &Held,
        tenant: Option<&Name>,
        version: u32,
    ) -> PresentedCredential {
        let lists_operators = version >= VersionedRule::RecoveryRespectsTenants.since_version();
        let is_operator = |grant: &Grant| {
            grant.covers(Permission::Manage, grant.tenant())
                || grant.covers_in_pools(Permission::Manage, grant.tenant())
        };
        let is_listed = |other: &&Held| {
            let mut grants = other.spec.grants.iter();
            other.id != credential.id
                && grants.any(|it| {
                    it.covers_in_pools(Permission::Claim, tenant)
                        || (lists_operators && is_operator(it))
                })
        };
        PresentedCredential {
            id: credential.id,
            node: self.node.clone(),
            others: self
                .credentials
                .iter()
                .filter(is_listed)
                .map(|it| it.id)
                .collect(),
        }
    }
}

/// A user that a kube-apiserver has authenticated, and authorized by its own rules.
#[derive(Debug)]
pub(crate) struct ProxiedUser {
    pub(crate) name: String,
    pub(crate) groups: Vec<String>,
}

#[cfg(test)]
mod tests {
    use ipam_types::access::{Bearer, CredentialSpec, Role, TokenHash};

    use super::*;

    #[test]
    fn command_carries_the_bindings_that_make_its_caller_an_operator_elsewhere() {
        let name = |text| Name::new(text).unwrap();
        let binding = |id, role, tenant| {
            let tenant = Some(name(tenant));
            let spec = CredentialSpec {
                name: name("binding"),
                bearer: Bearer::Token(TokenHash([0; 32])),
                grants: vec![Grant::Role { role, tenant }],
                ends_at_ms: None,
            };
            Held {
                id,
                spec: spec.into(),
                used_at_ms: None,
            }
        };
        let caller = CallerIdentity {
            actor: "caller".into(),
            credentials: vec![
                binding(1, Role::User, "guest"),
                binding(2, Role::Operator, "provider"),
                binding(3, Role::User, "provider"),
            ],
            node: None,
            ends_at_ms: None,
        };
        let (own, guest) = (&caller.credentials[0], name("guest"));
        let others = |version| {
            caller
                .presented_credential(own, Some(&guest), version)
                .others
        };
        assert_eq!((others(8), others(9)), (vec![], vec![2]));
    }
}
