//! Types for access control: roles, permissions, and the credentials that grant roles.
//!
//! [`Permission`] is the only table of the role that each action requires. Both commands and API routes refer to it.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::name::{Name, Owner};

/// Maximum number of grants per credential.
pub const GRANTS_MAX: usize = 64;
/// Maximum number of pools that a request lists for one role.
pub const GRANT_POOLS_MAX: usize = 256;
/// Maximum number of tokens and bindings together.
pub const PASSES_MAX: u64 = 500_000;
/// How long an expired token is still listed, in wall time.
pub const ENDED_KEPT_MS: u64 = 7 * 86_400_000;

/// An access role, in one tenant or in all. Each role includes the permissions of the roles before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// The role that may only read.
    Viewer,
    /// The role that may also claim and release blocks.
    User,
    /// The role that may also manage pools.
    Operator,
    /// The role that may do everything, in all tenants.
    Admin,
}

impl Role {
    /// All roles, from the least privileged.
    pub const ALL: [Self; 4] = [Self::Viewer, Self::User, Self::Operator, Self::Admin];

    /// The role's name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::User => "user",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Defines [`Permission`] from a table with each permission, the role that it requires, and its description.
macro_rules! permissions {
    ($($permission:ident $role:ident $doc:literal;)+) => {
        /// A class of actions that requires a role.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Permission {
            $(#[doc = $doc] $permission,)+
        }

        impl Permission {
            /// All permissions, with their descriptions.
            pub const ALL: &'static [(Self, &'static str)] = &[$((Self::$permission, $doc)),+];

            /// The least privileged role that has this permission.
            pub const fn role(self) -> Role {
                match self {
                    $(Self::$permission => Role::$role,)+
                }
            }
        }
    };
}

permissions! {
    Read Viewer "read pools, claims, allocations, history and events";
    Claim User "claim, confirm, renew, edit and release; release and reconcile owners";
    Manage Operator "create, edit and delete pools; reclaim released blocks early";
    Administer Admin "manage tenants, quotas, tokens, bindings and the cluster";
}

/// A privilege that a credential gives its bearer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    /// A role in one tenant, or in all if none is named.
    Role {
        /// The access role that is granted.
        role: Role,
        /// The tenant in which the role applies; `None` for all tenants.
        tenant: Option<Name>,
    },
    /// The `node` role: only the access that a host needs for its own workloads.
    Node(Box<NodeGrant>),
    /// A role that reads its whole tenant, and writes only in some pools. Added in version 6.
    Pools(Box<PoolGrant>),
}

/// A role that is limited to some pools and their descendants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolGrant {
    /// The access role that applies in the pools: `User` or `Operator`.
    pub role: Role,
    /// The tenant that owns the pools.
    pub tenant: Name,
    /// The pools to which the role is limited; at least one.
    pub pools: BTreeSet<Name>,
}

/// Why a role that is limited to pools does not allow a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolLimitRefusal {
    /// The role that the command needs.
    pub role: Role,
    /// The tenant in which the caller's role is limited to pools.
    pub tenant: Name,
    /// The names of the pools in which the caller has the needed role. A long list is truncated.
    pub pools: Vec<Name>,
    /// Whether `pools` was truncated.
    pub has_more_pools: bool,
    /// The action of the command that the limited role does not allow.
    pub cause: PoolLimitCause,
}

/// What a role that is limited to pools may not do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolLimitCause {
    /// The command uses or changes a pool outside the role's pools. Has that pool's name, or `None` if the pool belongs
    /// to another tenant.
    Outside(Option<Name>),
    /// The command resizes, moves, splits or deletes this pool, which is one of the pools that the grant lists.
    ListedPool(Name),
    /// The command changes with which tenants a pool is shared.
    Sharing,
    /// The command acts on the tenant as a whole: on root pools, classes or owners.
    TenantWide,
    /// The command would take a pool out of the VLAN domain or VLAN ranges of the role's pools. Added in version 7.
    Vlans,
}

/// The `node` role, with which a host claims and releases only for itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGrant {
    /// The tenant in which the host may claim and release.
    pub tenant: Name,
    /// The host's name. If `None`, the host that the bearer's identity proves.
    pub node: Option<Name>,
    /// The pools that the host may use in addition to its own. If empty, all pools of the tenant.
    pub pools: Vec<Name>,
    /// Whether the host may create root pools.
    pub make_pools: bool,
}

impl Grant {
    /// The tenant that the grant applies to; `None` for all tenants.
    pub fn tenant(&self) -> Option<&Name> {
        match self {
            Self::Role { tenant, .. } => tenant.as_ref(),
            Self::Node(node) => Some(&node.tenant),
            Self::Pools(limited) => Some(&limited.tenant),
        }
    }

    /// Returns the role and its pools if this grant is limited to pools, otherwise `None`.
    pub fn limited(&self) -> Option<&PoolGrant> {
        match self {
            Self::Pools(limited) => Some(limited),
            Self::Role { .. } | Self::Node(_) => None,
        }
    }

    /// Whether this grant is limited to pools of the tenant `asked`, and has the permission there. The state machine
    /// then checks that each command stays within those pools.
    pub fn covers_in_pools(&self, permission: Permission, asked: Option<&Name>) -> bool {
        self.limited()
            .is_some_and(|it| it.role >= permission.role() && asked == Some(&it.tenant))
    }

    /// Whether this grant has the permission in the tenant `asked` or, if that is `None`, in all tenants.
    pub fn covers(&self, permission: Permission, asked: Option<&Name>) -> bool {
        match self {
            Self::Role { role, tenant } => {
                *role >= permission.role() && (tenant.is_none() || tenant.as_ref() == asked)
            }
            Self::Node(_) => false,
            Self::Pools(limited) => {
                permission == Permission::Read && asked == Some(&limited.tenant)
            }
        }
    }
}

/// Whether the owner is this host or one of its workloads.
pub fn is_of_node(owner: &Owner, node: &Name) -> bool {
    let rest = owner.as_str().strip_prefix(node.as_str());
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The SHA-256 hash of a token. The token itself is never stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenHash(..)")
    }
}

/// A subject or group of an external identity provider.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    /// The identity provider that issues the JWTs.
    pub issuer: Box<str>,
    /// The name of the subject or group.
    pub name: Box<str>,
    /// The JWT claim, such as `sub`, that must have `name` as its value. `None` for the JWT claim that the node's
    /// configuration names.
    #[serde(with = "crate::versioned::v6")]
    pub jwt_claim: Option<Box<str>>,
}

/// How the bearer of a credential authenticates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Bearer {
    /// The bearer presents the token that has this hash.
    Token(TokenHash),
    /// The bearer presents a JWT for this subject.
    Subject(Identity),
    /// The bearer presents a JWT that lists this group.
    Group(Identity),
    /// The bearer presents a client certificate that has this common name.
    Certificate(Box<str>),
}

/// The kind of a credential. Each kind has its own namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CredentialKind {
    /// A token issued by ipamd.
    Token,
    /// A binding of an external identity to roles.
    Binding,
}

impl Bearer {
    /// The kind of credential, token or binding, that authenticates in this way.
    pub fn kind(&self) -> CredentialKind {
        match self {
            Self::Token(_) => CredentialKind::Token,
            Self::Subject(_) | Self::Group(_) | Self::Certificate(_) => CredentialKind::Binding,
        }
    }
}

/// The specification of a credential.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialSpec {
    /// The credential's name, which can be reused after the credential is deleted.
    pub name: Name,
    /// How the credential's bearer authenticates.
    pub bearer: Bearer,
    /// The privileges that the credential gives; at most [`GRANTS_MAX`].
    pub grants: Vec<Grant>,
    /// When the credential expires, in wall time; `None` if it never expires.
    pub ends_at_ms: Option<u64>,
}

impl CredentialSpec {
    /// Whether any of the credential's roles is limited to pools.
    pub fn has_pool_grant(&self) -> bool {
        self.grants.iter().any(|grant| grant.limited().is_some())
    }
}

/// A credential, as queries return it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialView {
    /// The credential's name, bearer, grants and expiry.
    pub spec: CredentialSpec,
    /// A unique id that is never reused.
    pub id: u64,
    /// The revision at which the credential was created.
    pub revision: u64,
    /// When the credential was created.
    pub created_at_ms: u64,
    /// Who created the credential.
    pub created_by: Box<str>,
    /// When the credential was last used, accurate to about an hour; `None` if no use is recorded.
    pub used_at_ms: Option<u64>,
}

/// The credential with which a command was authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresentedCredential {
    /// The credential's id.
    pub id: u64,
    /// The host that the bearer's identity proves, if any, for a grant of the `node` role.
    pub node: Option<Name>,
    /// The ids of the other bindings that match the bearer. The bearer may write in the pools of all their pool-limited
    /// roles together, and recover addresses in a shared pool of which one of them makes the bearer an operator.
    #[serde(with = "crate::versioned::v6")]
    pub others: Vec<u64>,
}

impl PresentedCredential {
    /// Returns the credential with this id, without a host and without other bindings.
    pub fn new(id: u64) -> Self {
        Self {
            id,
            node: None,
            others: Vec::new(),
        }
    }
}
