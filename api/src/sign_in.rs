//! The documents of single sign-on: `OpenID` Connect's authorization code flow with PKCE (RFC 7636), in which the browser keeps all
//! state and a node only exchanges the code.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json;
use crate::problem::Problem;
use crate::validation::RequestValidator;

/// Maximum length of each field of a [`SignInExchange`]. Entra ID's codes have about 2,000 bytes.
const SIGN_IN_FIELD_BYTES_MAX: usize = 8_192;

/// The providers at which users can sign in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignInOptions {
    /// The identity providers at which users can sign in: the node's JWT issuers that have a client ID. Empty if single
    /// sign-on is not configured.
    pub providers: Vec<SignInProvider>,
}

/// The settings that a client needs to send an authorization request to an identity provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignInProvider {
    /// The issuer of the provider's ID tokens.
    pub issuer: String,
    /// The client ID of ipamd at the provider.
    pub client_id: String,
    /// The OAuth scopes to request, separated by spaces.
    pub scope: String,
    /// The provider's URL to which to send the browser. Absent until the node has read the provider's discovery
    /// document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization_endpoint: Option<String>,
    /// Whether an authorization response without the parameter `iss` must be refused (RFC 9207).
    #[serde(default)]
    pub requires_iss: bool,
    /// Why signing in at this provider may fail. Absent if the node knows of no problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A request to exchange an authorization code for an ID token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SignInExchange {
    /// The issuer of one of the node's providers.
    pub issuer: String,
    /// The code that the provider returned.
    pub code: String,
    /// The PKCE verifier of the authorization request's challenge.
    pub code_verifier: String,
    /// The `redirect_uri` of the authorization request: the console's URL on the site that receives this request.
    pub redirect_uri: String,
}

/// The result of signing in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SignedIn {
    /// The ID token, for `Authorization: Bearer`. The caller must check its `nonce`.
    pub id_token: String,
}

impl SignInExchange {
    /// Parses the body of a sign-in request. `site` is the host, with an optional port, to which the request was sent;
    /// `redirectUri` must be the console's URL there.
    pub fn parse(body: &[u8], site: &str) -> Result<Self, Problem> {
        let document: Self = json::decode_body(body)?;
        let mut check = RequestValidator::default();
        let fields = [
            ("code", &document.code),
            ("codeVerifier", &document.code_verifier),
            ("redirectUri", &document.redirect_uri),
        ];
        let misfit = fields
            .into_iter()
            .find(|(_, text)| !(1..=SIGN_IN_FIELD_BYTES_MAX).contains(&text.len()));
        let checked = if let Some((field, text)) = misfit {
            let allowed = format!("1 to {SIGN_IN_FIELD_BYTES_MAX} bytes");
            check.reject_field(field, format!("has {} bytes", text.len()), allowed)
        } else if is_console_url(&document.redirect_uri, site) {
            Ok(())
        } else {
            let allowed = format!("the URL of the console at {site}");
            check.reject_field("redirectUri", "is another address", allowed)
        };
        check.finish(checked).map(|()| document)
    }
}

/// Whether `url` is the web console's URL on the host `site`. Any path prefix is accepted, because a proxy may add one.
fn is_console_url(url: &str, site: &str) -> bool {
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let path = rest.and_then(|rest| rest.strip_prefix(site));
    path.is_some_and(|path| {
        path.starts_with('/') && path.ends_with("/ui/") && !path.contains(['?', '#'])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_uri_must_be_the_console_of_the_same_site() {
        for (url, expected) in [
            ("https://ipam.example/ui/", true),
            ("https://ipam.example/prefix/ui/", true),
            ("https://ipam.example/", false),
            ("https://other.example/ui/", false),
            ("https://ipam.example.other.example/ui/", false),
            ("https://ipam.example@other.example/ui/", false),
            ("https://ipam.example:8443/ui/", false),
            ("https://ipam.example/out?to=//other.example/ui/", false),
            ("//ipam.example/ui/", false),
        ] {
            assert_eq!(is_console_url(url, "ipam.example"), expected, "{url}");
        }
    }
}
