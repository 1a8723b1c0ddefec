//! JWT signature verification with ring, the same cryptography library that TLS uses.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::signature::{self, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::signature as ring;

/// The accepted JWT signature algorithms. All of them are asymmetric.
const JWT_ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
    Algorithm::ES256,
    Algorithm::ES384,
    Algorithm::EdDSA,
];

/// The minimum size of an RSA key's modulus: 2,048 bits.
const RSA_MODULUS_BYTES_MIN: usize = 256;

static JWT_CRYPTO_PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(JwtSignatureVerifier::new(*algorithm, key)?)),
    key_utils: KeyUtils::new_unimplemented(),
};

/// Returns the algorithm `name` if it is accepted, or else the reason for refusing a token that uses it.
pub(super) fn accepted_algorithm(name: &str) -> Result<Algorithm, String> {
    let known = name.parse().ok();
    let accepted = known.filter(|it| JWT_ALGORITHMS.contains(it));
    accepted.ok_or_else(|| {
        let all = JWT_ALGORITHMS.map(|it| format!("{it:?}")).join(", ");
        let name = name.escape_default().to_string();
        format!(
            "its algorithm `{name:.16}` is not supported; the issuer must sign with one of {all}"
        )
    })
}

/// Installs the ring-based verifier as `jsonwebtoken`'s crypto provider. Only the first call in a process has an
/// effect.
pub(super) fn install_jwt_verifier() {
    JWT_CRYPTO_PROVIDER.install_default().ok();
}

struct JwtSignatureVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl JwtSignatureVerifier {
    fn new(algorithm: Algorithm, key: &DecodingKey) -> Result<Self, Error> {
        if key.family() != algorithm.family() {
            return Err(ErrorKind::InvalidAlgorithm.into());
        }
        if let DecodingKeyKind::RsaModulusExponent { n, .. } = key.kind()
            && n.len() < RSA_MODULUS_BYTES_MIN
        {
            return Err(ErrorKind::InvalidRsaKey("too short".to_owned()).into());
        }
        Ok(Self {
            algorithm,
            key: key.clone(),
        })
    }

    fn rsa_parameters(&self) -> Option<&'static ring::RsaParameters> {
        Some(match self.algorithm {
            Algorithm::RS256 => &ring::RSA_PKCS1_2048_8192_SHA256,
            Algorithm::RS384 => &ring::RSA_PKCS1_2048_8192_SHA384,
            Algorithm::RS512 => &ring::RSA_PKCS1_2048_8192_SHA512,
            Algorithm::PS256 => &ring::RSA_PSS_2048_8192_SHA256,
            Algorithm::PS384 => &ring::RSA_PSS_2048_8192_SHA384,
            Algorithm::PS512 => &ring::RSA_PSS_2048_8192_SHA512,
            _ => return None,
        })
    }

    fn elliptic_curve_algorithm(&self) -> Option<&'static dyn ring::VerificationAlgorithm> {
        Some(match self.algorithm {
            Algorithm::ES256 => &ring::ECDSA_P256_SHA256_FIXED,
            Algorithm::ES384 => &ring::ECDSA_P384_SHA384_FIXED,
            Algorithm::EdDSA => &ring::ED25519,
            _ => return None,
        })
    }
}

impl Verifier<Vec<u8>> for JwtSignatureVerifier {
    fn verify(&self, message: &[u8], given: &Vec<u8>) -> Result<(), signature::Error> {
        let verified = match (
            self.key.kind(),
            self.rsa_parameters(),
            self.elliptic_curve_algorithm(),
        ) {
            (DecodingKeyKind::RsaModulusExponent { n, e }, Some(parameters), _) => {
                ring::RsaPublicKeyComponents { n, e }.verify(parameters, message, given)
            }
            (DecodingKeyKind::SecretOrDer(key), _, Some(algorithm)) => {
                ring::UnparsedPublicKey::new(algorithm, key).verify(message, given)
            }
            _ => return Err(signature::Error::new()),
        };
        verified.map_err(|_| signature::Error::new())
    }
}

impl JwtVerifier for JwtSignatureVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}
