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

/// A role in one tenant or in all. Each role includes the permissions of those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// May read.
    Viewer,
    /// May claim and release.
    User,
    /// May manage pools.
    Operator,
    /// May do everything, in all tenants.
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
        /// The role.
        role: Role,
        /// The tenant.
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
    /// `User` or `Operator`.
    pub role: Role,
    /// The tenant.
    pub tenant: Name,
    /// The pools; at least one.
    pub pools: BTreeSet<Name>,
}

/// Why a role that is limited to pools does not allow a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolLimitRefusal {
    /// The role that the command needs.
    pub role: Role,
    /// The tenant.
    pub tenant: Name,
    /// The first of the pools in which the caller has that role.
    pub pools: Vec<Name>,
    /// Whether there are further ones.
    pub has_more_pools: bool,
    /// What the command would do.
    pub cause: PoolLimitCause,
}

/// What a role that is limited to pools may not do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolLimitCause {
    /// Use or change another pool; `None` if that belongs to another tenant.
    Outside(Option<Name>),
    /// Resize, move, split or delete this listed pool.
    ListedPool(Name),
    /// Change with whom a pool is shared.
    Sharing,
    /// Act on the tenant as a whole: on root pools, classes or owners.
    TenantWide,
    /// Leave the VLAN domain or ranges of the listed pools. Added in version 7.
    Vlans,
}

/// The `node` role, with which a host claims and releases only for itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGrant {
    /// The tenant.
    pub tenant: Name,
    /// The host. If absent, the host that the bearer's identity proves.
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

    /// The grant, if it is limited to pools.
    pub fn limited(&self) -> Option<&PoolGrant> {
        match self {
            Self::Pools(limited) => Some(limited),
            Self::Role { .. } | Self::Node(_) => None,
        }
    }

    /// Whether this grant has the permission in some pools of the tenant `asked`. The state machine decides on each command.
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
    /// The issuer.
    pub issuer: Box<str>,
    /// The subject, or the group.
    pub name: Box<str>,
    /// The claim of the JWT that must have that name; `None` for the one that the node's configuration names.
    #[serde(with = "crate::versioned::v6")]
    pub jwt_claim: Option<Box<str>>,
}

/// How the bearer of a credential authenticates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Bearer {
    /// With the token that has this hash.
    Token(TokenHash),
    /// With a JWT for this subject.
    Subject(Identity),
    /// With a JWT that lists this group.
    Group(Identity),
    /// With a client certificate that has this common name.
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
    /// The kind of credential that has such a bearer.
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
    /// Its name, which can be reused after the credential is deleted.
    pub name: Name,
    /// How its bearer authenticates.
    pub bearer: Bearer,
    /// Its privileges; at most [`GRANTS_MAX`].
    pub grants: Vec<Grant>,
    /// When it expires, in wall time.
    pub ends_at_ms: Option<u64>,
}

impl CredentialSpec {
    /// Whether one of its roles is limited to pools.
    pub fn has_pool_grant(&self) -> bool {
        self.grants.iter().any(|grant| grant.limited().is_some())
    }
}

/// A credential, as queries return it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialView {
    /// Its specification.
    pub spec: CredentialSpec,
    /// A unique id that is never reused.
    pub id: u64,
    /// The revision at which it was created.
    pub revision: u64,
    /// When it was created.
    pub created_at_ms: u64,
    /// Who created it.
    pub created_by: Box<str>,
    /// When it was last used, accurate to about an hour.
    pub used_at_ms: Option<u64>,
}

/// The credential with which a command was authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresentedCredential {
    /// The credential's id.
    pub id: u64,
    /// The host that the bearer's identity proves.
    pub node: Option<Name>,
    /// The ids of the bearer's other bindings, whose roles in pools add up.
    #[serde(with = "crate::versioned::v6")]
    pub others: Vec<u64>,
}

impl PresentedCredential {
    /// A credential by itself, for no particular host.
    pub fn new(id: u64) -> Self {
        Self {
            id,
            node: None,
            others: Vec::new(),
        }
    }
}

// Names of 0.2.0, which programs that use `ipam-client` may still have.
#[doc(hidden)]
pub use CredentialKind as PassKind;
#[doc(hidden)]
pub use CredentialSpec as PassSpec;
#[doc(hidden)]
pub use CredentialView as PassView;
#[doc(hidden)]
pub use Permission as Deed;
#[doc(hidden)]
pub use PresentedCredential as ShownPass;
