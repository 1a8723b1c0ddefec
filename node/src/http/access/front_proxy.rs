//! Identifies the users on whose behalf a kube-apiserver forwards requests. Their role bindings have the issuer
//! `front-proxy`.

use api::kube::FRONT_PROXY_ISSUER;
use api::problem::{Code, Problem};
use ipam_types::access::{self, Bearer};

use super::{AccessControl, CallerIdentity, ConnectionCredentials, ProxiedUser};

impl AccessControl {
    pub(super) async fn identify_proxied_user(
        &self,
        user: &ProxiedUser,
        shown: ConnectionCredentials<'_>,
    ) -> Result<CallerIdentity, Problem> {
        let named = |name: &str| access::Identity {
            issuer: FRONT_PROXY_ISSUER.into(),
            name: name.into(),
            jwt_claim: None,
        };
        let mut bearers = vec![Bearer::Subject(named(&user.name))];
        bearers.extend(user.groups.iter().map(|group| Bearer::Group(named(group))));
        let credentials = self.credentials_of(&bearers).await?;
        if credentials.is_empty() {
            let detail = format!(
                "No role binding of ipamd matches this Kubernetes user. To leave the decision to RBAC, bind the group system:authenticated of the issuer {FRONT_PROXY_ISSUER}."
            );
            return Err(Problem::new(Code::Forbidden, detail));
        }
        self.uses
            .queue_last_used_updates(&credentials, self.env.wall_ms());
        Ok(CallerIdentity {
            actor: format!("kubernetes:{}", user.name).into(),
            credentials,
            node: None,
            ends_at_ms: shown.cert_expires_at_ms,
        })
    }
}
