//! An HTTP request of a history, and the command that a node would make of it.

use api::requests as parse;
use ipam_types::command::{self, Command};
use ipam_types::name::Name;
use serde_json::Value;

/// The method, path and body of a request.
pub(super) type RequestParts = (&'static str, String, Value);

/// A request below `/v1/tenants/TENANT`.
#[derive(Debug, Clone)]
pub struct TenantRequest {
    /// The HTTP method.
    pub method: &'static str,
    /// The tenant.
    pub tenant: &'static str,
    /// The rest of the path, without its leading slash. If it is empty, the request creates the tenant.
    pub path: String,
    /// The body; `null` for none.
    pub body: Value,
}

impl TenantRequest {
    /// The command; `None` if a node would refuse the request without one.
    pub(crate) fn to_command(&self) -> Option<Command> {
        let tenant = Name::new(self.tenant).ok()?;
        let body = self.body.to_string().into_bytes();
        let mut segments = self.path.split('/');
        let (kind, name, verb) = (segments.next()?, segments.next(), segments.next());
        let name = Name::new(name.unwrap_or("none")).ok()?;
        let target = parse::PlanTarget {
            tenant: tenant.clone(),
            pool: name.clone(),
            dry_run: false,
        };
        let if_revision = None;
        let command = match (self.method, kind, verb.unwrap_or_default()) {
            ("POST", "", _) => parse::TenantCreate::parse(&body),
            ("POST", "pools", "") => parse::PoolCreate::parse(&body, &tenant),
            ("PATCH", "pools", _) => parse::PoolPatch::parse(&body, &tenant, &name, None),
            ("DELETE", "pools", _) => Ok(Command::PoolDelete {
                tenant,
                pool: name,
                if_revision,
            }),
            ("POST", "pools", "resize") => parse::PoolResize::parse(&body, target),
            ("POST", "pools", "split") => parse::PoolSplit::parse(&body, target),
            ("POST", "pools", "merge") => parse::PoolMerge::parse(&body, target),
            ("POST", "pools", "move") => parse::PoolMove::parse(&body, target),
            ("POST", "pools", "insert") => parse::PoolInsert::parse(&body, target),
            ("POST", "pools", "rename") => parse::PoolRename::parse(&body, target),
            ("DELETE", "aliases", _) => Ok(Command::AliasDelete {
                tenant,
                alias: name,
            }),
            ("POST", "classes", _) => parse::ClassCreate::parse(&body, &tenant),
            ("PATCH", "classes", _) => parse::ClassPatch::parse(&body, &tenant, &name, None),
            ("DELETE", "classes", _) => Ok(Command::ClassDelete {
                tenant,
                class: name,
                if_revision,
            }),
            ("POST", "claims", "") => {
                let naming = parse::Naming {
                    idempotency_key: None,
                    random: &|| 0,
                };
                parse::ClaimCreate::parse(&body, &tenant, naming)
            }
            ("PATCH", "claims", _) => parse::ClaimPatch::parse(&body, &tenant, &name),
            ("DELETE", "claims", _) => Ok(Command::ClaimRelease(command::ClaimRelease {
                tenant,
                name,
                generation: None,
            })),
            ("POST", "claims", "confirm") => parse::ClaimConfirm::parse(&body, &tenant, &name),
            ("POST", "claims", "renew") => parse::ClaimRenew::parse(&body, &tenant, &name),
            ("POST", "claims", "grow") => parse::ClaimGrow::parse(&body, &tenant, &name),
            ("POST", "claims", "handover") => parse::ClaimHandover::parse(&body, &tenant, &name),
            ("POST", "claims", "rename") => parse::ClaimRename::parse(&body, &tenant, &name),
            ("POST", "claims", "move") => parse::ClaimMove::parse(&body, &tenant, &name),
            _ => panic!("no command is known for {self:?}"),
        };
        command.ok()
    }
}
