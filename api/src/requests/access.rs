//! Request bodies that create tokens and role bindings.

use ipam_types::access::{
    Bearer, CredentialSpec, GRANT_POOLS_MAX, GRANTS_MAX, Grant, Identity, NodeGrant, PoolGrant,
    Role, TokenHash,
};
use ipam_types::command::Command;
use ipam_types::name::Name;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::fields::Ignored;
use crate::problem::Problem;
use crate::validation::{RequestValidator, ValidationResult};
use crate::views::access::RoleRequest;
use crate::{json, parse};

/// Maximum lifetime of a token: a hundred years.
const TOKEN_TTL_SECONDS_MAX: u64 = 100 * 365 * 86_400;
/// Maximum length of an issuer, subject or group name.
const IDENTITY_BYTES_MAX: usize = 1_024;

/// A request to create a token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenCreate {
    /// The token's name. It can be reused after the token is revoked or has expired.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub name: String,
    /// The roles that the token grants.
    pub roles: Vec<RoleRequest>,
    /// The token's lifetime in seconds. By default it never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<u64>,
    /// Accepted and ignored, so that a response can be sent back as a request.
    #[serde(default, skip_serializing)]
    #[schema(value_type = Object)]
    pub status: Ignored,
}

/// A request to grant roles to an identity from an external token issuer or a client certificate. Set exactly one of `subject`,
/// `group` and `certificate`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BindingCreate {
    /// The binding's name.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub name: String,
    /// The issuer of the caller's JWTs. Required with `subject` or `group`, and not allowed with `certificate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The JWT subject that gets the roles, such as `system:serviceaccount:NAMESPACE:NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The group, as named in the issuer's JWTs, whose members get the roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The JWT claim that must contain the subject or group, such as `sub` or `email`. Set it if the nodes have several
    /// entries for the issuer with different JWT claims, because by default a subject is then compared only with `sub`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt_claim: Option<String>,
    /// The common name (CN) of the client certificate that gets the roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The roles that the binding grants.
    pub roles: Vec<RoleRequest>,
    /// Accepted and ignored, so that a response can be sent back as a request.
    #[serde(default, skip_serializing)]
    #[schema(value_type = Object)]
    pub status: Ignored,
}

impl TokenCreate {
    /// Parses the body into a command, given the token's hash and the current Unix time.
    pub fn parse(body: &[u8], hash: TokenHash, now_ms: u64) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let name = check.parse_field("name", &document.name, parse::name);
        let grants = parse_grants(&mut check, &document.roles);
        let lifecycle = document.expires_in_seconds;
        let lifecycle =
            check.validate_range("expiresInSeconds", lifecycle, 1..=TOKEN_TTL_SECONDS_MAX);
        let spec = name.and_then(|name| {
            Ok(CredentialSpec {
                name,
                bearer: Bearer::Token(hash),
                grants: grants?,
                ends_at_ms: lifecycle?.map(|seconds| now_ms + seconds * 1_000),
            })
        });
        Ok(Command::CredentialCreate(Box::new(check.finish(spec)?)))
    }
}

impl BindingCreate {
    /// Parses the body into a command.
    pub fn parse(body: &[u8]) -> Result<Command, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let name = check.parse_field("name", &document.name, parse::name);
        let grants = parse_grants(&mut check, &document.roles);
        let bearer = document.parse_binding_subject(&mut check);
        let spec = name.and_then(|name| {
            Ok(CredentialSpec {
                name,
                bearer: bearer?,
                grants: grants?,
                ends_at_ms: None,
            })
        });
        Ok(Command::CredentialCreate(Box::new(check.finish(spec)?)))
    }

    fn parse_binding_subject(&self, check: &mut RequestValidator) -> ValidationResult<Bearer> {
        let mut text = |field: &'static str, text: &Option<String>| match text {
            Some(text) if text.is_empty() || text.len() > IDENTITY_BYTES_MAX => {
                let allowed = format!("1 to {IDENTITY_BYTES_MAX} bytes");
                check.reject_field(field, format!("has {} bytes", text.len()), allowed)
            }
            Some(text) => Ok(Some(Box::from(text.as_str()))),
            None => Ok(None),
        };
        let issuer: Option<Box<str>> = text("issuer", &self.issuer)?;
        let subject = text("subject", &self.subject)?;
        let group = text("group", &self.group)?;
        let certificate = text("certificate", &self.certificate)?;
        let jwt_claim = text("jwtClaim", &self.jwt_claim)?;
        if jwt_claim.is_some() && certificate.is_some() {
            return check.reject_field("jwtClaim", "is set", "only with `subject` or `group`");
        }
        let of = |issuer, name| Identity {
            issuer,
            name,
            jwt_claim,
        };
        match (issuer, subject, group, certificate) {
            (Some(issuer), Some(name), None, None) => Ok(Bearer::Subject(of(issuer, name))),
            (Some(issuer), None, Some(name), None) => Ok(Bearer::Group(of(issuer, name))),
            (None, None, None, Some(name)) => Ok(Bearer::Certificate(name)),
            _ => check.reject_field(
                "subject",
                "does not identify the binding's subject",
                "`issuer` with `subject`, `issuer` with `group`, or `certificate`",
            ),
        }
    }
}

fn parse_grants(
    check: &mut RequestValidator,
    roles: &[RoleRequest],
) -> ValidationResult<Vec<Grant>> {
    if !(1..=GRANTS_MAX).contains(&roles.len()) {
        let allowed = format!("1 to {GRANTS_MAX} roles");
        return check.reject_field("roles", format!("has {}", roles.len()), allowed);
    }
    let each = roles.iter().enumerate();
    // Validate all roles before returning an error, so that one response reports every invalid role.
    let grants: Vec<ValidationResult<Grant>> = each
        .map(|(index, role)| parse_grant(check, &format!("roles[{index}]"), role))
        .collect();
    grants.into_iter().collect()
}

fn parse_grant(
    check: &mut RequestValidator,
    field: &str,
    asked: &RoleRequest,
) -> ValidationResult<Grant> {
    let tenant = asked.tenant.as_deref();
    let tenant = check.parse_optional_field(&format!("{field}.tenant"), tenant, parse::name);
    let node = asked.node.as_deref();
    let node = check.parse_optional_field(&format!("{field}.node"), node, parse::name);
    let pools: Vec<ValidationResult<Name>> = asked
        .pools
        .iter()
        .map(|pool| check.parse_field(&format!("{field}.pools"), pool, parse::name))
        .collect();
    let pools: ValidationResult<Vec<Name>> = pools.into_iter().collect();
    let (tenant, node, pools) = (tenant?, node?, pools?);
    if asked.role == "node" {
        let Some(tenant) = tenant else {
            return check.reject_field(
                &format!("{field}.tenant"),
                "is missing",
                "the node's tenant",
            );
        };
        return Ok(Grant::Node(Box::new(NodeGrant {
            tenant,
            node,
            pools,
            make_pools: asked.make_pools,
        })));
    }
    let role = Role::ALL
        .into_iter()
        .find(|role| role.as_str() == asked.role);
    let Some(role) = role else {
        let allowed = "viewer, user, operator, admin or node";
        let given = parse::quote_truncated(&asked.role);
        return check.reject_field(&format!("{field}.role"), format!("is {given}"), allowed);
    };
    if node.is_some() || asked.make_pools {
        let allowed = "only `tenant` and `pools` with this role";
        return check.reject_field(field, "has fields that only the role node accepts", allowed);
    }
    if !pools.is_empty() {
        return parse_pool_grant(check, field, role, tenant, pools);
    }
    if role == Role::Admin && tenant.is_some() {
        let allowed = "no tenant: the role admin applies to all tenants";
        return check.reject_field(&format!("{field}.tenant"), "is set", allowed);
    }
    Ok(Grant::Role { role, tenant })
}

fn parse_pool_grant(
    check: &mut RequestValidator,
    field: &str,
    role: Role,
    tenant: Option<Name>,
    pools: Vec<Name>,
) -> ValidationResult<Grant> {
    if !matches!(role, Role::User | Role::Operator) {
        let allowed = "pools only with the roles user, operator and node: reads are not limited";
        return check.reject_field(&format!("{field}.pools"), "is set", allowed);
    }
    if pools.len() > GRANT_POOLS_MAX {
        let allowed = format!("at most {GRANT_POOLS_MAX} pools; list their parent instead");
        let problem = format!("has {}", pools.len());
        return check.reject_field(&format!("{field}.pools"), problem, allowed);
    }
    let Some(tenant) = tenant else {
        let allowed = "the tenant of the pools";
        return check.reject_field(&format!("{field}.tenant"), "is missing", allowed);
    };
    Ok(Grant::Pools(Box::new(PoolGrant {
        role,
        tenant,
        pools: pools.into_iter().collect(),
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invalid_token_request_detail(body: &str) -> String {
        let token = TokenCreate::parse(body.as_bytes(), TokenHash([0; 32]), 0);
        token.unwrap_err().detail
    }

    #[test]
    fn invalid_role_is_rejected_with_its_field() {
        for (roles, expected) in [
            ("", "roles has 0"),
            (r#"{"role": "root"}"#, "roles[0].role is \"root\""),
            (
                r#"{"role": "admin", "tenant": "a"}"#,
                "roles[0].tenant is set",
            ),
            (
                r#"{"role": "node", "node": "n"}"#,
                "roles[0].tenant is missing",
            ),
            (
                r#"{"role": "user", "tenant": "a", "node": "n"}"#,
                "only the role node accepts",
            ),
            (
                r#"{"role": "viewer", "tenant": "a", "pools": ["p"]}"#,
                "roles[0].pools is set",
            ),
            (
                r#"{"role": "user", "pools": ["p"]}"#,
                "roles[0].tenant is missing",
            ),
            (
                r#"{"role": "user", "tenant": "a b"}"#,
                "roles[0].tenant is \"a b\"",
            ),
            (r#"{"role": "user", "tenat": "a"}"#, "tenat"),
        ] {
            let rendered =
                invalid_token_request_detail(&format!(r#"{{"name": "t", "roles": [{roles}]}}"#));
            assert!(rendered.contains(expected), "{roles}: {rendered}");
        }
    }

    #[test]
    fn binding_names_exactly_one_identity() {
        let parse = |rest: &str| {
            let body = format!(r#"{{"name": "b", "roles": [{{"role": "viewer"}}]{rest}}}"#);
            BindingCreate::parse(body.as_bytes())
        };
        for good in [
            r#", "issuer": "https://i", "subject": "s""#,
            r#", "issuer": "https://i", "group": "g""#,
            r#", "certificate": "c""#,
        ] {
            assert!(parse(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            r#", "subject": "s""#,
            r#", "issuer": "https://i""#,
            r#", "issuer": "https://i", "subject": "s", "group": "g""#,
            r#", "issuer": "https://i", "certificate": "c""#,
            r#", "certificate": "c", "jwtClaim": "sub""#,
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
