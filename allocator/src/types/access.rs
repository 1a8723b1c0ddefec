//! Types for access control: roles, permissions, and the credentials that grant roles.
//!
//! [`Permission`] is the only table of the role that each action requires. Both commands and API routes refer to it.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::name::{Name, Owner};

/// Most roles that one pass gives.
pub const GRANTS_MAX: usize = 64;
/// Most tokens and bindings together.
pub const PASSES_MAX: u64 = 500_000;
/// How long a token is listed after its end, by wall time.
pub const ENDED_KEPT_MS: u64 = 7 * 86_400_000;

/// What somebody is to a tenant, or to all; each may do what those before it may.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Sees.
    Viewer,
    /// Claims.
    User,
    /// Manages pools.
    Operator,
    /// Does everything, in all tenants.
    Admin,
}

impl Role {
    /// All, the least first.
    pub const ALL: [Self; 4] = [Self::Viewer, Self::User, Self::Operator, Self::Admin];

    /// As the API writes it.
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

/// Makes [`Permission`] of a table: a deed, the role that it takes, and what it is.
macro_rules! permissions {
    ($($permission:ident $role:ident $doc:literal;)+) => {
        /// What somebody does.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Permission {
            $(#[doc = $doc] $permission,)+
        }

        impl Permission {
            /// All, with what each is.
            pub const ALL: &'static [(Self, &'static str)] = &[$((Self::$permission, $doc)),+];

            /// The least role that may do it.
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

/// What a pass lets its bearer do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    /// A role in a tenant; in all, where none is named.
    Role {
        /// The role.
        role: Role,
        /// The tenant.
        tenant: Option<Name>,
    },
    /// What a machine needs for what runs on it, and no more.
    Node(Box<NodeGrant>),
}

/// The role of a machine: it claims and releases for itself alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGrant {
    /// The tenant.
    pub tenant: Name,
    /// The machine. Where none is named, the one that the bearer proves to be on.
    pub node: Option<Name>,
    /// The pools that it may use, beside those that it owns; all of the tenant, where none is named.
    pub pools: Vec<Name>,
    /// It may make root pools.
    pub make_pools: bool,
}

impl Grant {
    /// The tenant that it is for; `None` for all.
    pub fn tenant(&self) -> Option<&Name> {
        match self {
            Self::Role { tenant, .. } => tenant.as_ref(),
            Self::Node(node) => Some(&node.tenant),
        }
    }

    /// It is a role that may do that, in that tenant or, where none is named, in all.
    pub fn covers(&self, permission: Permission, asked: Option<&Name>) -> bool {
        match self {
            Self::Role { role, tenant } => {
                *role >= permission.role() && (tenant.is_none() || tenant.as_ref() == asked)
            }
            Self::Node(_) => false,
        }
    }
}

/// An owner is a machine, or something on it.
pub fn is_of_node(owner: &Owner, node: &Name) -> bool {
    let rest = owner.as_str().strip_prefix(node.as_str());
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The SHA-256 of a token: all that is kept of it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenHash(pub [u8; 32]);

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenHash(..)")
    }
}

/// Somebody as an issuer of identities calls him.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    /// The issuer.
    pub issuer: Box<str>,
    /// The subject, or the group.
    pub name: Box<str>,
}

/// Whom a pass is for: how he proves that it is his.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Bearer {
    /// Whoever has the token.
    Token(TokenHash),
    /// The subject of an issuer's tokens.
    Subject(Identity),
    /// All of a group, as the issuer says.
    Group(Identity),
    /// Whose certificate has that common name.
    Certificate(Box<str>),
}

/// What kind of pass it is; each has names of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CredentialKind {
    /// For whoever has a token.
    Token,
    /// For somebody whom others know.
    Binding,
}

impl Bearer {
    /// The kind of a pass for him.
    pub fn kind(&self) -> CredentialKind {
        match self {
            Self::Token(_) => CredentialKind::Token,
            Self::Subject(_) | Self::Group(_) | Self::Certificate(_) => CredentialKind::Binding,
        }
    }
}

/// A pass as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialSpec {
    /// Its name, which may be used again when it is gone.
    pub name: Name,
    /// Whom it is for.
    pub bearer: Bearer,
    /// What he may do; at most [`GRANTS_MAX`].
    pub grants: Vec<Grant>,
    /// When it ends, in wall time.
    pub ends_at_ms: Option<u64>,
}

/// A pass as it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialView {
    /// As it was asked for.
    pub spec: CredentialSpec,
    /// A number that no other pass ever had or gets.
    pub id: u64,
    /// Revision at which it was made.
    pub revision: u64,
    /// When it was made.
    pub created_at_ms: u64,
    /// By whom.
    pub created_by: Box<str>,
    /// When it was last used, to the hour or so.
    pub used_at_ms: Option<u64>,
}

/// The pass that let a command in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresentedCredential {
    /// Its number.
    pub id: u64,
    /// The machine that its bearer has proved to be on.
    pub node: Option<Name>,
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
