//! Tokens, bindings, and who somebody is.

use allocator::access::{Bearer, CredentialView, Grant};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use allocator::name::Name;

use crate::scalar::Time;

/// Makes a role, for the request and for the view.
macro_rules! roles {
    ($($(#[$meta:meta])+ $name:ident;)+) => {$(
        /// What somebody may do.
        #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        $(#[$meta])+
        pub struct $name {
            /// `viewer`, `user`, `operator`, `admin` or `node`; each of the first four may do what those before it may.
            pub role: String,
            /// In this tenant; in all by default.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub tenant: Option<String>,
            /// For `node`: the machine whose blocks it claims and releases; by default the one that its token names.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub node: Option<String>,
            /// For `node`: the pools that it may use; all of the tenant by default.
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            pub pools: Vec<String>,
            /// For `node`: it may create root pools.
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

/// A token. The secret itself is shown once, when the token is made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// Its name.
    #[schema(schema_with = crate::scalar::name_schema)]
    pub name: Name,
    /// What it lets its bearer do.
    pub roles: Vec<Role>,
    /// The secret, for `Authorization: Bearer`. Nobody can show it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// What the system assigned.
    pub status: PassStatus,
    /// What the operator should know about this change. Only in the response to a write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A binding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// Its name.
    #[schema(schema_with = crate::scalar::name_schema)]
    pub name: Name,
    /// The issuer of the tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// A group of subjects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The common name of a client's certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// What it lets them do.
    pub roles: Vec<Role>,
    /// What the system assigned.
    pub status: PassStatus,
    /// What the operator should know about this change. Only in the response to a write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// What the system knows of a token or binding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PassStatus {
    /// When it was made.
    pub created_at: Time,
    /// Who made it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// When it ends; absent where it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When it was last used, to the hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Time>,
    /// The revision at which it was made.
    pub revision: u64,
}

/// Who the node takes the caller for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoAmI {
    /// Only those are let in whom the cluster knows. Otherwise everyone may do everything.
    pub access_control: bool,
    /// As history and audit write it: `token:NAME`, `subject:NAME` or `certificate:NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// What the caller may do.
    pub roles: Vec<Role>,
    /// When that ends.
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
    /// As it is; with the secret where it was just made.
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
            certificate: None,
            roles: view.spec.grants.iter().map(Role::from).collect(),
            status: PassStatus::from(view),
            warnings: Vec::new(),
        };
        match &view.spec.bearer {
            Bearer::Subject(identity) => {
                binding.issuer = Some(identity.issuer.to_string());
                binding.subject = Some(identity.name.to_string());
            }
            Bearer::Group(identity) => {
                binding.issuer = Some(identity.issuer.to_string());
                binding.group = Some(identity.name.to_string());
            }
            Bearer::Certificate(name) => binding.certificate = Some(name.to_string()),
            Bearer::Token(_) => {}
        }
        binding
    }
}
