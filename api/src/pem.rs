//! Normalizes PEM certificate and key files, and explains why one is unusable. Shared by the server and its clients.
//!
//! The TLS library's own errors are obscure. These functions name the cause and the `openssl` command that fixes it. None of them
//! quotes a key.

/// The error message for a private key that the TLS library refuses. It lists the supported key types.
pub const KEY_UNSUPPORTED: &str = "the private key is damaged or of an unsupported type; supported are RSA of 2048 to 4096 bits, ECDSA P-256 and P-384, and Ed25519. Create one with `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out tls.key`, and a new certificate for it";
const P521_KEY_MESSAGE: &str = "the key is ECDSA P-521, which is not supported; create one with `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out tls.key`, and a new certificate for it";
const ENCRYPTED_KEY_MESSAGE: &str =
    "the private key is encrypted; decrypt it with `openssl pkey -in KEY -out tls.key`";
const DER_FILE_MESSAGE: &str = "the file is DER, not PEM; convert it with `openssl pkey -inform der -in KEY -out tls.key`, or a certificate with `openssl x509 -inform der -in CERT -out tls.crt`";
/// The error message for an X.509 v1 certificate, which `openssl x509 -req` writes unless it is given extensions.
pub const VERSION_1: &str = "the certificate is X.509 v1, and v3 is required; sign it again with extensions: `openssl req -x509 -in CSR -CA ca.crt -CAkey ca.key -days 365 -copy_extensions copy -addext basicConstraints=CA:FALSE -out tls.crt`";
/// The error message for a CA certificate that is used as a server's or client's certificate. `openssl req -x509`
/// writes a CA certificate by default.
pub const CA_AS_LEAF: &str = "the certificate is a CA certificate (CA:TRUE), which cannot identify a server or client; create a self-signed one with `openssl req -x509 -key tls.key -subj /CN=HOST -days 365 -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=DNS:HOST -out tls.crt`";
const UNSUPPORTED_SIGNATURE_MESSAGE: &str = "the certificate or its CA uses an unsupported algorithm, such as ECDSA P-521, SHA-1, or RSA below 2048 bits; `openssl x509 -in CERT -noout -text` shows which. Issue it again with RSA, P-256, P-384 or Ed25519 keys and SHA-256";

/// The DER encoding of the object identifier of secp521r1 (RFC 5480 §2.1.1.1).
const P521_OID_DER: &[u8] = &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23];
/// The DER tag of a sequence, followed by a length of one or two bytes.
const DER_SEQUENCE_PREFIXES: [[u8; 2]; 2] = [[0x30, 0x81], [0x30, 0x82]];

/// A PEM file as the TLS library expects it, however it was saved: without byte order marks, the
/// zero bytes of UTF-16 or indentation, and with a line feed after each line. DER is left as it is.
pub fn normalized(file: &[u8]) -> Vec<u8> {
    if is_der(file) {
        return file.to_vec();
    }
    // Keep only ASCII, which is all that PEM uses. This also drops the byte order marks in the middle of concatenated
    // files.
    let ascii = file.iter().filter(|byte| (1..0x80).contains(*byte));
    let text: String = ascii.copied().map(char::from).collect();
    let text = text.replace("----------BEGIN", "-----\n-----BEGIN");
    let lines = text.split(['\n', '\r']).map(str::trim);
    let lines = lines.filter(|line| !line.is_empty());
    lines.flat_map(|line| line.bytes().chain(*b"\n")).collect()
}

/// Returns an error message if a [`normalized`] file is an encrypted key or is DER instead of PEM, and otherwise
/// `None`.
pub fn format_problem(pem: &[u8]) -> Option<&'static str> {
    // Look for the marker of an encrypted key in both PKCS #8 and OpenSSL's traditional format.
    if contains_bytes(pem, b"BEGIN ENCRYPTED PRIVATE KEY")
        || contains_bytes(pem, b"Proc-Type: 4,ENCRYPTED")
    {
        Some(ENCRYPTED_KEY_MESSAGE)
    } else {
        is_der(pem).then_some(DER_FILE_MESSAGE)
    }
}

/// Why the TLS library has refused this DER-encoded private key.
pub fn key_problem(der: &[u8]) -> &'static str {
    if contains_bytes(der, P521_OID_DER) {
        P521_KEY_MESSAGE
    } else {
        KEY_UNSUPPORTED
    }
}

/// The cause and the remedy of a certificate error of the TLS library, given its text.
pub fn explain(error: &str) -> Option<&'static str> {
    [
        ("UnsupportedCertVersion", VERSION_1),
        ("CaUsedAsEndEntity", CA_AS_LEAF),
        (
            "UnsupportedSignatureAlgorithm",
            UNSUPPORTED_SIGNATURE_MESSAGE,
        ),
    ]
    .into_iter()
    .find_map(|(word, explanation)| error.contains(word).then_some(explanation))
}

fn is_der(file: &[u8]) -> bool {
    DER_SEQUENCE_PREFIXES
        .iter()
        .any(|start| file.starts_with(start))
}

fn contains_bytes(bytes: &[u8], wanted: &[u8]) -> bool {
    bytes.windows(wanted.len()).any(|window| window == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_is_parsed_regardless_of_encoding_and_line_endings() {
        let block = "-----BEGIN A-----\nQUJD\n-----END A-----\n";
        let both = block.repeat(2);
        let marked = format!("\u{feff}{block}").repeat(2);
        for saved in [
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            both.replace('\n', " \r\n  ").into_bytes(),
            both.replace('\n', "\r").into_bytes(),
            block.trim_end().repeat(2).into_bytes(),
        ] {
            assert_eq!(normalized(&saved), both.as_bytes());
        }
    }
}
