//! Verifies JWTs from the configured external issuers, and matches their subjects and groups to role bindings.

use std::path::Path;
use std::slice;

use api::problem::{Code, Problem};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use futures::future::join_all;
use ipam_types::access::{Bearer, Identity};
use ipam_types::name::Name;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{DecodingKey, Validation, decode};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::issuer::{Issuer, SUBJECT_CLAIM};
use super::keys::{IssuerSigningKeys, SigningKeysUnavailable};
use super::signature;

/// The clock skew allowed between issuer and node, in seconds.
const CLOCK_SKEW_SECONDS_MAX: u64 = 30;
const MALFORMED_TOKEN_REASON: &str = "it is malformed";
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// The identity in a verified JWT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VerifiedJwtClaims {
    issuer: Box<str>,
    pub(super) subject: Box<str>,
    /// The name of the JWT claim from which `subject` was read.
    subject_claim: Box<str>,
    /// The value of the JWT claim `sub`, even if `subject` was read from another JWT claim.
    sub: Option<Box<str>>,
    groups: Vec<Box<str>>,
    /// The name of the JWT claim in which the groups were looked for.
    groups_claim: Box<str>,
    /// Whether the issuer left the groups out, and says where to fetch them.
    has_group_overage: bool,
    /// The Kubernetes node that runs the token's pod.
    pub(super) node: Option<Name>,
    pub(super) ends_at_ms: u64,
}

impl VerifiedJwtClaims {
    /// The refusal for a valid token that no binding matches.
    pub(super) fn no_binding_problem(&self) -> Problem {
        let (count, claim) = (self.groups.len(), &self.groups_claim);
        let cause = if self.has_group_overage {
            format!(
                "the issuer left the claim `{claim}` out of the token, as Entra ID does for a user with too many groups (group overage). Have it include only the groups that are assigned to the application, or use app roles"
            )
        } else {
            format!("the token has {count} in its claim `{claim}`")
        };
        Problem::unauthenticated(format!(
            "No role binding matches your subject or any of your groups: {cause}."
        ))
        .with("issuer", &*self.issuer)
        .with("subject", &*self.subject)
        .with("subjectClaim", &*self.subject_claim)
        .with("groups", json!(self.groups))
    }
}

#[derive(Deserialize)]
struct JwtClaims {
    exp: f64,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
struct UnverifiedClaims {
    iss: String,
    #[serde(default)]
    aud: Value,
    #[serde(default)]
    events: Value,
}

/// The header of a JWT. `jsonwebtoken`'s own header type fails on an algorithm that it does not know, so an error
/// message could not name that algorithm.
#[derive(Deserialize)]
struct JwtHeader {
    alg: String,
    kid: Option<String>,
    typ: Option<String>,
}

impl JwtHeader {
    fn parse(token: &str) -> Option<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').next()?);
        serde_json::from_slice(&bytes.ok()?).ok()
    }
}

/// Why a token was not decoded.
enum DecodeFailure {
    /// None of the known keys verifies the token. A newer key may.
    Key(&'static str),
    /// The token itself is invalid, so no other key would help.
    Token(&'static str),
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
        let issuers = Self(issuers.into_iter().map(with_keys).collect());
        for (Issuer { name, subject, .. }, _) in &issuers.0 {
            if subject != SUBJECT_CLAIM && !issuers.has_one_subject_claim(name) {
                tracing::warn!(
                    "the issuer {name} is configured with different subject claims, so a binding matches {subject} only if it was created with --jwt-claim {subject}"
                );
            }
        }
        issuers
    }

    /// Refreshes the signing keys of all issuers. Never returns.
    pub(super) async fn refresh_loop(&self) {
        join_all(self.0.iter().map(|(_, keys)| keys.refresh_loop())).await;
    }

    /// Triggers a reload of all keys.
    pub(super) fn request_reload(&self) {
        self.0.iter().for_each(|(_, keys)| keys.request_reload());
    }

    /// Returns the `--jwt-issuer` entries for the issuer `name`. An issuer may be configured more than once.
    pub(super) fn entries_of(&self, name: &str) -> impl Iterator<Item = &Issuer> {
        let entries = self.0.iter().map(|(issuer, _)| issuer);
        entries.filter(move |issuer| issuer.name == name)
    }

    fn has_one_subject_claim(&self, name: &str) -> bool {
        let mut claims = self.entries_of(name).map(|issuer| &issuer.subject);
        let first = claims.next();
        claims.all(|claim| Some(claim) == first)
    }

    /// Returns the subjects and groups by which role bindings can match a token.
    ///
    /// Equal text in two JWT claims may stand for two callers: a user could choose a script's `sub` as their username.
    /// So a subject's binding that names no JWT claim matches only `sub`, unless all `--jwt-issuer` entries of its
    /// issuer read the subject from the same JWT claim.
    pub(super) fn bearers_of(&self, token: &VerifiedJwtClaims) -> Vec<Bearer> {
        let identity = |name: &str, claim: Option<&str>| Identity {
            issuer: token.issuer.clone(),
            name: name.into(),
            jwt_claim: claim.map(Box::from),
        };
        let sub = token.sub.as_deref();
        let default = if self.has_one_subject_claim(&token.issuer) {
            Some(&*token.subject)
        } else {
            sub
        };
        let subjects = [
            default.map(|name| identity(name, None)),
            Some(identity(&token.subject, Some(&token.subject_claim))),
            sub.map(|name| identity(name, Some(SUBJECT_CLAIM))),
        ];
        let groups = token.groups.iter().flat_map(|group| {
            [None, Some(&*token.groups_claim)].map(|claim| Bearer::Group(identity(group, claim)))
        });
        let subjects = subjects.into_iter().flatten().map(Bearer::Subject);
        let mut bearers: Vec<Bearer> = subjects.chain(groups).collect();
        bearers.dedup();
        bearers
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
        let UnverifiedClaims { iss, aud, events } =
            insecure_decode_claims(token).map_err(|_| invalid(MALFORMED_TOKEN_REASON))?;
        // Prefer the issuer's entry that accepts the token's audience. An issuer may be configured twice, such as for
        // the console and for scripts.
        let audiences = aud.as_array().map_or(slice::from_ref(&aud), Vec::as_slice);
        let is_audience = |name: &String| audiences.iter().any(|it| it == name);
        let known = self.0.iter().filter(|(issuer, _)| issuer.name == iss);
        let known = known.min_by_key(|(issuer, _)| !issuer.audiences.iter().any(is_audience));
        let (issuer, keys) =
            known.ok_or_else(|| invalid("its issuer is not configured on this node"))?;
        let header = JwtHeader::parse(token).ok_or_else(|| invalid(MALFORMED_TOKEN_REASON))?;
        if is_logout_token(&header, &events) {
            return Err(invalid("it is a logout token"));
        }
        let algorithm = signature::accepted_algorithm(&header.alg).map_err(|why| invalid(&why))?;
        let mut validation = Validation::new(algorithm);
        validation.leeway = CLOCK_SKEW_SECONDS_MAX;
        validation.validate_nbf = true;
        validation.set_audience(&issuer.audiences);
        validation.set_issuer(&[&issuer.name]);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        let id = header.kid.as_deref();
        let mut decoded = decode_with_any_key(token, &keys.find(id), &validation);
        // If no known key verifies the token, reload the keys and try again, even if the key id is known: some issuers
        // keep the id when they replace a key.
        if matches!(decoded, Err(DecodeFailure::Key(_))) {
            let current = keys.reload_and_find(id).await;
            let current = current.map_err(|why| keys_unavailable_problem(issuer, why))?;
            decoded = decode_with_any_key(token, &current, &validation);
        }
        match decoded {
            Ok(claims) => issuer
                .to_verified_claims(&claims)
                .map_err(|why| invalid(&why)),
            Err(DecodeFailure::Key(reason) | DecodeFailure::Token(reason)) => Err(invalid(reason)),
        }
    }
}

impl Issuer {
    fn to_verified_claims(&self, claims: &JwtClaims) -> Result<VerifiedJwtClaims, String> {
        let subject = jwt_claim_at_path(&claims.others, &self.subject).and_then(Value::as_str);
        let subject = subject.ok_or_else(|| format!("it has no claim `{}`", self.subject))?;
        // Refuse an unverified email address as the subject, as Kubernetes does. At a provider that does not verify
        // addresses, anyone could enter another user's address.
        let verified = claims.others.get("email_verified");
        if self.subject == "email" && verified.is_some_and(|it| *it != true && it != "true") {
            return Err("its email address is not verified".to_owned());
        }
        let groups = match jwt_claim_at_path(&claims.others, &self.groups) {
            Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
            Some(Value::String(group)) => vec![group.as_str()],
            _ => Vec::new(),
        };
        // If a user has too many groups, Entra ID leaves them out of the token. It sends a distributed JWT claim
        // instead (OpenID Connect Core §5.6.2), or `hasgroups` in the implicit flow.
        let distributed = claims.others.get("_claim_names");
        let is_elsewhere = distributed.is_some_and(|names| names.get(&self.groups).is_some())
            || (self.groups == "groups" && claims.others.get("hasgroups") == Some(&json!(true)));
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
            has_group_overage: is_elsewhere && groups.is_empty(),
            subject_claim: self.subject.as_str().into(),
            sub: claims
                .others
                .get(SUBJECT_CLAIM)
                .and_then(Value::as_str)
                .map(Box::from),
            groups: groups.into_iter().map(Box::from).collect(),
            groups_claim: self.groups.as_str().into(),
            node: node.and_then(|node| Name::new(node).ok()),
            ends_at_ms: ends_at_ms.saturating_add(CLOCK_SKEW_SECONDS_MAX * 1_000),
        })
    }
}

/// Whether a JWT is a logout token, which has the same issuer, audience and signature as an ID token. A logout token
/// always has the logout event, and may have the type `logout+jwt` (`OpenID` Connect Back-Channel Logout 1.0, section
/// 2.4).
fn is_logout_token(header: &JwtHeader, events: &Value) -> bool {
    let media_type = header.typ.as_deref().unwrap_or_default().to_lowercase();
    media_type.trim_start_matches("application/") == "logout+jwt"
        || events.get(LOGOUT_EVENT).is_some()
}

fn decode_with_any_key(
    token: &str,
    keys: &[DecodingKey],
    validation: &Validation,
) -> Result<JwtClaims, DecodeFailure> {
    let mut failure = DecodeFailure::Key("none of its issuer's keys fits");
    for key in keys {
        match decode(token, key, validation) {
            Ok(data) => return Ok(data.claims),
            Err(error) => failure = classify_decode_error(error.kind()),
        }
        if matches!(failure, DecodeFailure::Token(_)) {
            break;
        }
    }
    Err(failure)
}

/// Returns the JWT claim named `path`, or else the nested value at that dotted path. Names may contain dots themselves,
/// as in `https://example.com/groups` or `resource_access.my.client.roles`.
fn jwt_claim_at_path<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        path.match_indices('.').find_map(|(dot, _)| {
            let inner = claims.get(&path[..dot])?.as_object()?;
            jwt_claim_at_path(inner, &path[dot + 1..])
        })
    })
}

/// Returns the problem for a token that this node lacks the keys to verify. Its code is `stale`, because every released
/// client tries the next node after that 503.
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

fn classify_decode_error(kind: &ErrorKind) -> DecodeFailure {
    use DecodeFailure::{Key, Token};
    match kind {
        ErrorKind::InvalidSignature => Key("its signature is invalid"),
        ErrorKind::InvalidAlgorithm => Key("its algorithm does not match the key"),
        ErrorKind::InvalidRsaKey(_) => Key("its issuer's RSA key has fewer than 2,048 bits"),
        ErrorKind::ExpiredSignature => Token("it has expired"),
        ErrorKind::ImmatureSignature => Token("it is not valid yet"),
        ErrorKind::InvalidAudience => Token("it is for another audience"),
        ErrorKind::MissingRequiredClaim(_) => Token("it lacks exp, iss, aud or sub"),
        _ => Token(MALFORMED_TOKEN_REASON),
    }
}
