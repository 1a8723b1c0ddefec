//! Authenticates a kube-apiserver by its front proxy certificate, and reads the user and the project from its headers.

use api::kube::Status;
use hyper::HeaderMap;
use ipam_types::name::Name;

use crate::http::access::ProxiedUser;
use crate::http::caller::ClientConnection;

const REMOTE_USER_HEADER: &str = "x-remote-user";
const REMOTE_GROUP_HEADER: &str = "x-remote-group";
/// This header and the next are the user extras with which Milo names a request's project. Their keys are
/// percent-encoded.
const MILO_PARENT_TYPE_HEADER: &str = "x-remote-extra-iam.miloapis.com%2fparent-type";
const MILO_PARENT_NAME_HEADER: &str = "x-remote-extra-iam.miloapis.com%2fparent-name";
/// The maximum length of a proxied user's name, which is stored with each of the user's changes.
const USER_NAME_BYTES_MAX: usize = 1_024;

/// A kube-apiserver that forwards requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FrontProxy {
    /// The common names that the kube-apiserver's client certificate may have; `*` stands for any.
    pub names: Vec<String>,
    /// The tenant of requests that name no project.
    pub tenant: Name,
}

impl FrontProxy {
    /// Checks that the connection's client certificate has an allowed name and has not expired. The TLS handshake has
    /// already verified its CA.
    pub(super) fn check_certificate_name_and_expiry(
        &self,
        caller: Option<&ClientConnection>,
        now_ms: u64,
    ) -> Result<(), Status> {
        let is_allowed = |name: &str| {
            self.names
                .iter()
                .any(|allowed| allowed == "*" || allowed == name)
        };
        let is_current = caller
            .and_then(ClientConnection::cert_expires_at_ms)
            .is_some_and(|end| end > now_ms);
        if is_current
            && caller
                .and_then(ClientConnection::certificate_name)
                .is_some_and(is_allowed)
        {
            return Ok(());
        }
        Err(Status::new(
            401,
            "This port serves only a kube-apiserver with a valid front proxy certificate: check --aggregated-ca and --aggregated-names. Other clients use /kube/TENANT on the HTTP port.",
        ))
    }

    /// Reads the user and the tenant from the headers of a request whose front proxy certificate was verified.
    pub(super) fn parse_user_and_tenant(
        &self,
        headers: &HeaderMap,
    ) -> Result<(ProxiedUser, Name), Status> {
        let name = single_header_value(headers, REMOTE_USER_HEADER)?
            .filter(|name| (1..=USER_NAME_BYTES_MAX).contains(&name.len()));
        let name = name
            .ok_or_else(|| Status::new(401, "The front proxy named no user in X-Remote-User."))?;
        let groups = headers
            .get_all(REMOTE_GROUP_HEADER)
            .iter()
            .filter_map(|group| str::from_utf8(group.as_bytes()).ok());
        let tenant = match (
            single_header_value(headers, MILO_PARENT_TYPE_HEADER)?,
            single_header_value(headers, MILO_PARENT_NAME_HEADER)?,
        ) {
            (None, None) => Some(self.tenant.clone()),
            (Some("Project"), Some(project)) => Name::new(project).ok(),
            // Refuse any parent other than a project: permission in an organization's RBAC must not give access to the
            // platform's pools.
            _ => None,
        };
        let tenant = tenant.ok_or_else(|| {
            Status::new(
                403,
                "The request is for a parent that is not a project; use a project's control plane.",
            )
        })?;
        Ok((
            ProxiedUser {
                name: name.to_owned(),
                groups: groups.map(str::to_owned).collect(),
            },
            tenant,
        ))
    }
}

/// Refuses a direct request with front proxy or impersonation headers.
pub(super) fn reject_proxy_headers(headers: &HeaderMap) -> Result<(), Status> {
    let has = |prefix: &str| headers.keys().any(|name| name.as_str().starts_with(prefix));
    if has("x-remote-") {
        return Err(Status::new(
            401,
            "X-Remote-* headers are accepted only from a kube-apiserver, on its own port. Send a token instead.",
        ));
    }
    if has("impersonate-") {
        return Err(Status::new(
            403,
            "Impersonation is not supported. Use a token with the roles that you want to try.",
        ));
    }
    Ok(())
}

fn single_header_value<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Status> {
    let mut values = headers
        .get_all(name)
        .iter()
        .map(|value| str::from_utf8(value.as_bytes()));
    match (values.next(), values.next()) {
        (None, _) => Ok(None),
        (Some(Ok(text)), None) => Ok(Some(text)),
        (Some(_), _) => Err(Status::new(
            401,
            format!("The header {name} is repeated, or is not UTF-8."),
        )),
    }
}
