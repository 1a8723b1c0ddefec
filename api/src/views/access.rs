//! Response types for access control: tokens, role bindings and the caller's identity.

use ipam_types::access::{Bearer, CredentialView, Grant};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use ipam_types::name::Name;

use crate::scalar::Time;

/// Defines the role struct twice, for requests and for responses.
macro_rules! roles {
    ($($(#[$meta:meta])+ $name:ident;)+) => {$(
        /// A role, and the tenant in which it applies.
        #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        $(#[$meta])+
        pub struct $name {
            /// The access role: `viewer`, `user`, `operator`, `admin` or `node`. Each of the first four includes the
            /// permissions of those before it.
            pub role: String,
            /// The tenant in which the role applies. Defaults to all tenants.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub tenant: Option<String>,
            /// For the role `node`: the host whose blocks the caller may claim and release. Defaults to the host named
            /// in the caller's token.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub node: Option<String>,
            /// The pools to which the role is limited. The roles `user` and `operator` may write only in these pools
            /// and their descendants, and the role `node` only in these pools. Defaults to all pools of the tenant.
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            pub pools: Vec<String>,
            /// For the role `node`: whether the caller may create root pools.
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            #[schema(default = false)]
            pub make_pools: bool,
        }
    )+};
}

roles! {
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    #[schema(as = RoleRequest)]
    RoleRequest;
    #[serde(rename_all = "camelCase")]
    #[schema(as = Role)]
    Role;
}

/// An API token. Its secret is shown only when it is created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// The token's name.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub name: Name,
    /// The roles that the token grants.
    pub roles: Vec<Role>,
    /// The token's secret, for `Authorization: Bearer`. Present only in the response that creates the token, and cannot
    /// be retrieved again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Fields set by the server.
    pub status: PassStatus,
    /// Warnings for the operator about this change of the token. Present only in the response to a write, if there are
    /// any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A role binding: grants roles to an external subject, group or client certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// The binding's name.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub name: Name,
    /// The issuer of the JWTs that name the `subject` or `group`. Absent in a binding for a certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The JWT subject that gets the roles. Absent in a binding for a group or certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The group whose members get the roles. Absent in a binding for a subject or certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The JWT claim that must contain the subject or group, such as `email`. Absent if the binding does not name one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt_claim: Option<String>,
    /// The common name (CN) of the client certificate that gets the roles. Absent in a binding for a subject or group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The roles that the binding grants.
    pub roles: Vec<Role>,
    /// Fields set by the server.
    pub status: PassStatus,
    /// Warnings for the operator about this change of the binding. Present only in the response to a write, if there
    /// are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The status of a token or binding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PassStatus {
    /// When the token or binding was created.
    pub created_at: Time,
    /// The caller who created the token or binding, such as `token:admin`. Absent if access control was disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// When the token expires. Absent for a binding, and for a token that never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the token or binding was last used, accurate to an hour. Absent if no use is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Time>,
    /// The revision at which the token or binding was created.
    pub revision: u64,
}

/// The caller's identity and roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoAmI {
    /// Whether access control is enabled. If not, every caller may do everything.
    pub access_control: bool,
    /// The caller's name in the history and the audit log: `token:NAME`, `subject:NAME` or `certificate:NAME`. Absent
    /// if the caller is not authenticated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The caller's roles.
    pub roles: Vec<Role>,
    /// When the caller's credential expires. Absent if it has no expiry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
}

impl From<&Grant> for Role {
    fn from(grant: &Grant) -> Self {
        match grant {
            Grant::Role { role, tenant } => Self {
                role: role.to_string(),
                tenant: tenant.as_ref().map(Name::to_string),
                ..Self::default()
            },
            Grant::Pools(limited) => Self {
                role: limited.role.to_string(),
                tenant: Some(limited.tenant.to_string()),
                pools: limited.pools.iter().map(Name::to_string).collect(),
                ..Self::default()
            },
            Grant::Node(node) => Self {
                role: "node".to_owned(),
                tenant: Some(node.tenant.to_string()),
                node: node.node.as_ref().map(Name::to_string),
                pools: node.pools.iter().map(Name::to_string).collect(),
                make_pools: node.make_pools,
            },
        }
    }
}

impl From<&CredentialView> for PassStatus {
    fn from(view: &CredentialView) -> Self {
        Self {
            created_at: Time(view.created_at_ms),
            created_by: Some(view.created_by.to_string()).filter(|by| !by.is_empty()),
            expires_at: view.spec.ends_at_ms.map(Time),
            last_used_at: view.used_at_ms.map(Time),
            revision: view.revision,
        }
    }
}

impl Token {
    /// Builds the response. The secret is included only for a new token.
    pub fn of(view: &CredentialView, secret: Option<&str>) -> Self {
        Self {
            name: view.spec.name.clone(),
            roles: view.spec.grants.iter().map(Role::from).collect(),
            token: secret.map(str::to_owned),
            status: PassStatus::from(view),
            warnings: Vec::new(),
        }
    }
}

impl From<&CredentialView> for Binding {
    fn from(view: &CredentialView) -> Self {
        let mut binding = Self {
            name: view.spec.name.clone(),
            issuer: None,
            subject: None,
            group: None,
            jwt_claim: None,
            certificate: None,
            roles: view.spec.grants.iter().map(Role::from).collect(),
            status: PassStatus::from(view),
            warnings: Vec::new(),
        };
        match &view.spec.bearer {
            Bearer::Subject(identity) => {
                binding.issuer = Some(identity.issuer.to_string());
                binding.subject = Some(identity.name.to_string());
                binding.jwt_claim = identity.jwt_claim.as_deref().map(str::to_owned);
            }
            Bearer::Group(identity) => {
                binding.issuer = Some(identity.issuer.to_string());
                binding.group = Some(identity.name.to_string());
                binding.jwt_claim = identity.jwt_claim.as_deref().map(str::to_owned);
            }
            Bearer::Certificate(name) => binding.certificate = Some(name.to_string()),
            Bearer::Token(_) => {}
        }
        binding
    }
}
