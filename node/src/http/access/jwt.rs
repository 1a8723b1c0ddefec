//! Verifies JWTs from the configured external issuers, and matches their subjects and groups to role bindings.

use std::path::Path;
use std::slice;

use allocator::access::{Bearer, Identity};
use allocator::name::Name;
use api::problem::{Code, Problem};
use futures::future::join_all;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::issuer::Issuer;
use super::keys::{IssuerSigningKeys, SigningKeysUnavailable};
use super::signature;

/// The clock skew allowed between issuer and node, in seconds.
const CLOCK_SKEW_SECONDS_MAX: u64 = 30;
const MALFORMED_TOKEN_REASON: &str = "it is malformed";

/// The identity in a verified JWT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VerifiedJwtClaims {
    issuer: Box<str>,
    pub(super) subject: Box<str>,
    groups: Vec<Box<str>>,
    /// The claim in which the groups were looked for.
    groups_claim: Box<str>,
    /// The Kubernetes node that runs the token's pod.
    pub(super) node: Option<Name>,
    pub(super) ends_at_ms: u64,
}

impl VerifiedJwtClaims {
    /// The refusal for a valid token that no binding matches.
    pub(super) fn no_binding_problem(&self) -> Problem {
        Problem::unauthenticated(format!(
            "No role binding matches your subject or any of your groups: the token has {} in its claim `{}`.",
            self.groups.len(),
            self.groups_claim
        ))
        .with("issuer", &*self.issuer)
        .with("subject", &*self.subject)
        .with("groups", json!(self.groups))
    }

    /// The subject and groups that a binding may match.
    pub(super) fn subject_and_groups(&self) -> impl Iterator<Item = Bearer> {
        let identity = |name: &str| Identity {
            issuer: self.issuer.clone(),
            name: name.into(),
        };
        let groups = self
            .groups
            .iter()
            .map(move |group| Bearer::Group(identity(group)));
        [Bearer::Subject(Identity {
            issuer: self.issuer.clone(),
            name: self.subject.clone(),
        })]
        .into_iter()
        .chain(groups)
    }
}

#[derive(Deserialize)]
struct JwtClaims {
    exp: f64,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
struct JwtIssuerAndAudience {
    iss: String,
    #[serde(default)]
    aud: Value,
}

/// The configured JWT issuers with their keys.
#[derive(Debug)]
pub(super) struct JwtIssuers(Vec<(Issuer, IssuerSigningKeys)>);

impl JwtIssuers {
    pub(super) fn new(issuers: Vec<Issuer>, data_dir: Option<&Path>) -> Self {
        signature::install_jwt_verifier();
        let with_keys = |issuer: Issuer| {
            (
                issuer.clone(),
                IssuerSigningKeys::for_issuer(issuer, data_dir),
            )
        };
        Self(issuers.into_iter().map(with_keys).collect())
    }

    /// Refreshes their keys for as long as it is polled.
    pub(super) async fn refresh_loop(&self) {
        join_all(self.0.iter().map(|(_, keys)| keys.refresh_loop())).await;
    }

    /// Triggers a reload of all keys.
    pub(super) fn request_reload(&self) {
        self.0.iter().for_each(|(_, keys)| keys.request_reload());
    }

    /// Whether an issuer of that name is configured.
    pub(super) fn is_configured(&self, name: &str) -> bool {
        self.0.iter().any(|(issuer, _)| issuer.name == name)
    }

    /// One warning for each issuer whose keys cannot be loaded.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(_, keys)| keys.warning())
    }

    /// Verifies a token.
    ///
    /// # Errors
    /// `unauthenticated` if it is not valid; `stale` if this node lacks the keys to decide that.
    pub(super) async fn verify_token(&self, token: &str) -> Result<VerifiedJwtClaims, Problem> {
        let invalid =
            |reason: &str| Problem::unauthenticated(format!("The token is not valid: {reason}."));
        let JwtIssuerAndAudience { iss, aud } =
            insecure_decode_claims(token).map_err(|_| invalid(MALFORMED_TOKEN_REASON))?;
        // One issuer may be configured twice, such as for the console and for scripts. The audience tells them apart.
        let audiences = aud.as_array().map_or(slice::from_ref(&aud), Vec::as_slice);
        let is_audience = |name: &String| audiences.iter().any(|it| it == name);
        let known = self.0.iter().filter(|(issuer, _)| issuer.name == iss);
        let known = known.min_by_key(|(issuer, _)| !issuer.audiences.iter().any(is_audience));
        let (issuer, keys) =
            known.ok_or_else(|| invalid("its issuer is not configured on this node"))?;
        let header = decode_header(token).map_err(|_| invalid(MALFORMED_TOKEN_REASON))?;
        if !signature::JWT_ALGORITHMS.contains(&header.alg) {
            return Err(invalid("its algorithm is not supported"));
        }
        let mut validation = Validation::new(header.alg);
        validation.leeway = CLOCK_SKEW_SECONDS_MAX;
        validation.validate_nbf = true;
        validation.set_audience(&issuer.audiences);
        validation.set_issuer(&[&issuer.name]);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        let mut reason = "none of its issuer's keys fits";
        let keys = keys.find_or_await_reload(header.kid.as_deref()).await;
        for key in keys.map_err(|why| keys_unavailable_problem(issuer, why))? {
            match decode::<JwtClaims>(token, &key, &validation) {
                Ok(data) => {
                    return issuer
                        .to_verified_claims(&data.claims)
                        .map_err(|why| invalid(&why));
                }
                Err(error) => reason = jwt_rejection_reason(error.kind()),
            }
        }
        Err(invalid(reason))
    }
}

impl Issuer {
    fn to_verified_claims(&self, claims: &JwtClaims) -> Result<VerifiedJwtClaims, String> {
        let subject = jwt_claim_at_path(&claims.others, &self.subject).and_then(Value::as_str);
        let subject = subject.ok_or_else(|| format!("it has no claim `{}`", self.subject))?;
        // As in Kubernetes: anyone could enter another user's address at a provider that does not verify it.
        let verified = claims.others.get("email_verified");
        if self.subject == "email" && verified.is_some_and(|it| *it != true && it != "true") {
            return Err("its email address is not verified".to_owned());
        }
        let groups = match jwt_claim_at_path(&claims.others, &self.groups) {
            Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
            Some(Value::String(group)) => vec![group.as_str()],
            _ => Vec::new(),
        };
        let node = claims.others.get("kubernetes.io");
        let node = node.and_then(|claims| claims["node"]["name"].as_str());
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the conversion saturates, which means no expiry"
        )]
        let ends_at_ms = (claims.exp * 1_000.0) as u64;
        Ok(VerifiedJwtClaims {
            issuer: self.name.as_str().into(),
            subject: subject.into(),
            groups: groups.into_iter().map(Box::from).collect(),
            groups_claim: self.groups.as_str().into(),
            node: node.and_then(|node| Name::new(node).ok()),
            ends_at_ms: ends_at_ms.saturating_add(CLOCK_SKEW_SECONDS_MAX * 1_000),
        })
    }
}

/// The claim of that name, or else at that path. Names may contain dots themselves, as in
/// `https://example.com/groups` or `resource_access.my.client.roles`.
fn jwt_claim_at_path<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        path.match_indices('.').find_map(|(dot, _)| {
            let inner = claims.get(&path[..dot])?.as_object()?;
            jwt_claim_at_path(inner, &path[dot + 1..])
        })
    })
}

/// `stale` is the 503 on which every released client tries the next node.
fn keys_unavailable_problem(issuer: &Issuer, why: SigningKeysUnavailable) -> Problem {
    let name = &issuer.name;
    let cause = match why {
        SigningKeysUnavailable::NoKeys => format!("no key of the issuer {name} has been fetched"),
        SigningKeysUnavailable::Outdated => {
            format!("its key is unknown, and the keys of {name} cannot be fetched")
        }
    };
    let detail = format!(
        "This node cannot verify the token: {cause}. Its /readyz says why. Try another node."
    );
    Problem::new(Code::Stale, detail)
}

fn jwt_rejection_reason(kind: &ErrorKind) -> &'static str {
    match kind {
        ErrorKind::ExpiredSignature => "it has expired",
        ErrorKind::ImmatureSignature => "it is not valid yet",
        ErrorKind::InvalidAudience => "it is for another audience",
        ErrorKind::InvalidSignature => "its signature is invalid",
        ErrorKind::InvalidAlgorithm => "its algorithm does not match the key",
        ErrorKind::MissingRequiredClaim(_) => "it lacks exp, iss, aud or sub",
        _ => "it is malformed",
    }
}
