//! Reads the bearer token, and the Kubernetes node name in a service account token.

use std::fs;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use crate::failure::CniError;

/// Reads the token file. Every call reads it again, because tokens are rotated.
pub(crate) fn read_token_file(path: &Path) -> Result<String, CniError> {
    let text = fs::read_to_string(path).map_err(|error| CniError::from_file_error(path, &error))?;
    let token = text.trim();
    if token.is_empty() {
        let message = format!("the token file {} is empty", path.display());
        return Err(CniError::invalid_config(message));
    }
    Ok(token.to_owned())
}

/// Returns the Kubernetes node that a service account token is bound to (Kubernetes 1.30 and later). With such a token,
/// ipamd allocates addresses only under that host name.
pub(crate) fn node_name_from_token(token: &str) -> Option<String> {
    let payload = token.split('.').nth(1)?;
    let claims = URL_SAFE_NO_PAD.decode(payload).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    let node = claims.pointer("/kubernetes.io/node/name")?.as_str()?;
    Some(node.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_token_names_its_kubernetes_node() {
        let token = |claims: &str| format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims));
        let bound =
            token(r#"{"kubernetes.io":{"namespace":"ipam","node":{"name":"worker-1","uid":"u"}}}"#);
        assert_eq!(node_name_from_token(&bound).as_deref(), Some("worker-1"));
        assert_eq!(
            node_name_from_token(&token(r#"{"kubernetes.io":{"namespace":"ipam"}}"#)),
            None
        );
        assert_eq!(node_name_from_token("ipam_0123"), None);
    }
}
