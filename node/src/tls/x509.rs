//! Parses the fields of an X.509 certificate (RFC 5280 §4.1) that the TLS library does not expose.

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{ExtendedKeyUsage, FromDer, X509Certificate};

/// A validity period, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CertificateValidity {
    pub(super) not_before: i64,
    pub(super) not_after: i64,
}

/// A parsed certificate.
#[derive(Debug)]
pub(super) struct CertificateFields<'a>(X509Certificate<'a>);

impl CertificateValidity {
    /// The validity periods of the leaf, and of the certificates in `chain` that lead from the leaf towards its CA. If
    /// `chain` has several certificates for one CA, only the last to expire counts. Unrelated certificates are ignored.
    pub(super) fn periods_along_chain(chain: &[CertificateDer<'_>]) -> Vec<Self> {
        let mut path: Vec<_> = chain
            .first()
            .and_then(CertificateFields::parse)
            .into_iter()
            .collect();
        let mut others: Vec<_> = chain
            .iter()
            .skip(1)
            .filter_map(CertificateFields::parse)
            .collect();
        while let Some(last) = path.last() {
            let name = last.0.issuer().as_raw();
            let issuers = others.extract_if(.., |other| other.0.subject().as_raw() == name);
            let Some(issuer) = issuers.max_by_key(|issuer| issuer.validity().not_after) else {
                break;
            };
            path.push(issuer);
        }
        path.iter().map(CertificateFields::validity).collect()
    }

    /// The validity period of the certificate in `chain` that expires first.
    pub(super) fn first_to_expire(chain: &[CertificateDer<'_>]) -> Option<Self> {
        Self::periods_along_chain(chain)
            .into_iter()
            .min_by_key(|one| one.not_after)
    }

    /// Whether the last tenth of the validity period has begun, by which time an automatic renewal would have happened.
    pub(super) fn expires_soon(self, now: i64) -> bool {
        now >= self.not_after - (self.not_after - self.not_before) / 10
    }
}

impl<'a> CertificateFields<'a> {
    pub(super) fn parse(certificate: &'a CertificateDer<'_>) -> Option<Self> {
        let (rest, parsed) = X509Certificate::from_der(certificate).ok()?;
        rest.is_empty().then_some(Self(parsed))
    }

    /// The last common name of the subject, if its bytes are UTF-8. Its string type does not matter.
    pub(super) fn common_name(&self) -> Option<String> {
        let name = self.0.subject().iter_common_name().last()?;
        let name = str::from_utf8(name.as_slice()).ok()?;
        (!name.is_empty()).then(|| name.to_owned())
    }

    /// Whether the certificate's extended key usage allows a purpose. A certificate without that extension may be used
    /// for any purpose.
    pub(super) fn allows_key_usage(&self, has_purpose: fn(&ExtendedKeyUsage<'_>) -> bool) -> bool {
        let usage = self.0.extended_key_usage();
        usage.is_ok_and(|usage| usage.is_none_or(|usage| has_purpose(usage.value)))
    }

    /// Whether this is a CA certificate.
    pub(super) fn is_ca(&self) -> bool {
        self.0.is_ca()
    }

    fn validity(&self) -> CertificateValidity {
        CertificateValidity {
            not_before: self.0.validity().not_before.timestamp(),
            not_after: self.0.validity().not_after.timestamp(),
        }
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CustomExtension, DnType, DnValue, ExtendedKeyUsagePurpose};

    use super::*;

    #[test]
    fn validity_is_parsed_from_utc_time_and_generalized_time() {
        let key = rcgen::KeyPair::generate().unwrap();
        // Times before 1950 and from 2050 on have another format, which ends with 9999.
        for (begins, ends) in [(2026, 2036), (1950, 2049), (1969, 2050), (1601, 9999)] {
            let mut wanted = rcgen::CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
            wanted.not_before = rcgen::date_time_ymd(begins, 1, 1);
            wanted.not_after = rcgen::date_time_ymd(ends, 1, 1);
            let made = wanted.self_signed(&key).unwrap();
            let validity = CertificateFields::parse(made.der()).unwrap().validity();
            assert_eq!(validity.not_before, wanted.not_before.unix_timestamp());
            assert_eq!(validity.not_after, wanted.not_after.unix_timestamp());
            assert!(!validity.expires_soon(validity.not_before));
            assert!(validity.expires_soon(validity.not_after - 86_400));
        }
        assert!(CertificateFields::parse(&CertificateDer::from(vec![1, 2, 3])).is_none());
    }

    #[test]
    fn unusual_serial_numbers_names_and_extensions_are_accepted() {
        let long_oid = [2, 999, u64::MAX, u64::MAX, u64::MAX, u64::MAX];
        let mut wanted = rcgen::CertificateParams::default();
        wanted.serial_number = Some(b"serial number of more than twenty bytes".to_vec().into());
        let name = &mut wanted.distinguished_name;
        let universal = DnValue::UniversalString("somebody".try_into().unwrap());
        name.push(DnType::CustomDnType(long_oid.into()), universal);
        // A second common name, after the default one.
        name.push(DnType::CustomDnType(vec![2, 5, 4, 3]), "node_1");
        wanted.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::Other(long_oid.into()),
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        // An unknown extension twice, and malformed certificate policies.
        wanted.custom_extensions = [&long_oid[..], &long_oid, &[2, 5, 29, 32]]
            .map(|oid| CustomExtension::from_oid_content(oid, vec![0xff]))
            .into();
        let key = rcgen::KeyPair::generate().unwrap();
        let made = wanted.self_signed(&key).unwrap();
        // rcgen cannot write these, and parsing does not check the signature.
        for (case, from, to) in [
            ("long serial number", b"serial", b"serial"),
            ("negative serial number", b"serial", b"\x80erial"),
            ("padded serial number", b"serial", b"\0\0rial"),
            ("PrintableString with _", b"\x0c\x06node", b"\x13\x06node"),
            ("TeletexString", b"\x0c\x06node", b"\x14\x06node"),
        ] {
            let mut der = made.der().to_vec();
            let at = der.windows(from.len()).rposition(|it| it == from).unwrap();
            der[at..][..to.len()].copy_from_slice(to);
            let der = CertificateDer::from(der);
            let fields = CertificateFields::parse(&der).expect(case);
            assert_eq!(fields.common_name().as_deref(), Some("node_1"), "{case}");
            assert!(fields.allows_key_usage(|it| it.client_auth), "{case}");
            assert!(!fields.allows_key_usage(|it| it.server_auth), "{case}");
        }
    }
}
