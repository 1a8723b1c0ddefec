//! Parses the fields of an X.509 certificate (RFC 5280 §4.1) that the TLS library does not expose.

#![expect(
    clippy::redundant_closure_for_method_calls,
    reason = "the methods of yasna are not general over the lifetime that its callbacks need"
)]

use rustls::pki_types::CertificateDer;
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

const COMMON_NAME_OID: &[u64] = &[2, 5, 4, 3];
const BASIC_CONSTRAINTS_OID: &[u64] = &[2, 5, 29, 19];
const EXTENDED_KEY_USAGE_OID: &[u64] = &[2, 5, 29, 37];
pub(super) const SERVER_AUTH_OID: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 1];
pub(super) const CLIENT_AUTH_OID: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];

/// A validity period, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CertificateValidity {
    pub(super) not_before: i64,
    pub(super) not_after: i64,
}

/// A parsed certificate.
#[derive(Debug)]
pub(super) struct CertificateFields {
    /// DER of the issuer's name.
    issuer: Vec<u8>,
    /// DER of the subject's name.
    subject: Vec<u8>,
    validity: CertificateValidity,
    /// The object identifier and the DER value of each extension.
    extensions: Vec<(Vec<u64>, Vec<u8>)>,
}

impl CertificateValidity {
    /// The periods of a leaf and of the certificates in `chain` that lead from it towards its CA.
    /// Of several for one CA the one that expires last counts; unrelated ones do not.
    pub(super) fn periods_along_chain(chain: &[CertificateDer<'_>]) -> Vec<Self> {
        let mut path: Vec<CertificateFields> = chain
            .first()
            .and_then(CertificateFields::parse)
            .into_iter()
            .collect();
        let mut others: Vec<CertificateFields> = chain
            .iter()
            .skip(1)
            .filter_map(CertificateFields::parse)
            .collect();
        while let Some(last) = path.last() {
            let issuers = others.extract_if(.., |other| other.subject == last.issuer);
            let Some(issuer) = issuers.max_by_key(|issuer| issuer.validity.not_after) else {
                break;
            };
            path.push(issuer);
        }
        path.iter().map(|fields| fields.validity).collect()
    }

    /// That of the certificate of a chain that expires first.
    pub(super) fn first_to_expire(chain: &[CertificateDer<'_>]) -> Option<Self> {
        Self::periods_along_chain(chain)
            .into_iter()
            .min_by_key(|one| one.not_after)
    }

    /// Its last tenth has begun: automatic renewal would have happened by now.
    pub(super) fn expires_soon(self, now: i64) -> bool {
        now >= self.not_after - (self.not_after - self.not_before) / 10
    }
}

impl CertificateFields {
    pub(super) fn parse(certificate: &CertificateDer<'_>) -> Option<Self> {
        let read = yasna::parse_der(certificate, |reader| {
            reader.read_sequence(|certificate| {
                let fields = Self::read_tbs_certificate(certificate.next())?;
                while certificate.read_optional(skip_der_value)?.is_some() {}
                Ok(fields)
            })
        });
        read.ok()
    }

    fn read_tbs_certificate(signed: BERReader<'_, '_>) -> ASN1Result<Self> {
        signed.read_sequence(|fields| {
            fields.read_optional(|version| version.read_tagged(Tag::context(0), skip_der_value))?;
            // Serial number, signature algorithm.
            skip_der_value(fields.next())?;
            skip_der_value(fields.next())?;
            let issuer = fields.next().read_der()?;
            let validity = fields.next().read_sequence(|times| {
                Ok(CertificateValidity {
                    not_before: read_unix_seconds(times.next())?,
                    not_after: read_unix_seconds(times.next())?,
                })
            })?;
            let subject = fields.next().read_der()?;
            let mut extensions = Vec::new();
            while let Some(field) = fields.read_optional(|field| field.read_tagged_der())? {
                if field.tag() == Tag::context(3) {
                    extensions = read_extensions(field.value()).unwrap_or_default();
                }
            }
            Ok(Self {
                issuer,
                subject,
                validity,
                extensions,
            })
        })
    }

    /// The common name of the subject.
    pub(super) fn common_name(&self) -> Option<String> {
        let mut name = None;
        let read = yasna::parse_der(&self.subject, |subject| {
            subject.read_sequence_of(|part| {
                part.read_set_of(|attribute| {
                    attribute.read_sequence(|attribute| {
                        let kind = attribute.next().read_oid()?;
                        let value = attribute.next().read_tagged_der()?;
                        if kind.components() == COMMON_NAME_OID {
                            name = String::from_utf8(value.value().to_vec()).ok();
                        }
                        Ok(())
                    })
                })
            })
        });
        name.filter(|name| read.is_ok() && !name.is_empty())
    }

    /// Whether it may be used for a purpose. Without the extension it may be used for any.
    pub(super) fn allows_key_usage(&self, purpose: &[u64]) -> bool {
        self.extension(EXTENDED_KEY_USAGE_OID).is_none_or(|value| {
            let listed = yasna::parse_der(value, |list| {
                list.collect_sequence_of(|purpose| purpose.read_oid())
            });
            listed.is_ok_and(|listed| listed.iter().any(|one| one.components() == purpose))
        })
    }

    /// Whether it is that of a CA.
    pub(super) fn is_ca(&self) -> bool {
        self.extension(BASIC_CONSTRAINTS_OID).is_some_and(|value| {
            let read = yasna::parse_der(value, |constraints| {
                constraints.read_sequence(|fields| {
                    let is_ca = fields.read_optional(|flag| flag.read_bool())?;
                    while fields.read_optional(skip_der_value)?.is_some() {}
                    Ok(is_ca)
                })
            });
            read == Ok(Some(true))
        })
    }

    fn extension(&self, id: &[u64]) -> Option<&[u8]> {
        let found = self.extensions.iter().find(|(known, _)| known == id);
        found.map(|(_, value)| value.as_slice())
    }
}

fn read_extensions(der: &[u8]) -> ASN1Result<Vec<(Vec<u64>, Vec<u8>)>> {
    yasna::parse_der(der, |list| {
        list.collect_sequence_of(|extension| {
            extension.read_sequence(|fields| {
                let id = fields.next().read_oid()?.components().clone();
                fields.read_optional(|critical| critical.read_bool())?;
                Ok((id, fields.next().read_bytes()?))
            })
        })
    })
}

fn skip_der_value(value: BERReader<'_, '_>) -> ASN1Result<()> {
    value.read_der().map(drop)
}

fn read_unix_seconds(time: BERReader<'_, '_>) -> ASN1Result<i64> {
    if time.lookahead_tag()? == TAG_UTCTIME {
        Ok(time.read_utctime()?.datetime().unix_timestamp())
    } else {
        Ok(time.read_generalized_time()?.datetime().unix_timestamp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validity_is_parsed_from_utc_time_and_generalized_time() {
        let key = rcgen::KeyPair::generate().unwrap();
        // Times from 2050 on have another format.
        for (begins, ends) in [(2026, 2036), (2026, 2060)] {
            let mut wanted = rcgen::CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
            wanted.not_before = rcgen::date_time_ymd(begins, 1, 1);
            wanted.not_after = rcgen::date_time_ymd(ends, 1, 1);
            let made = wanted.self_signed(&key).unwrap();
            let validity = CertificateFields::parse(made.der()).unwrap().validity;
            assert_eq!(validity.not_before, wanted.not_before.unix_timestamp());
            assert_eq!(validity.not_after, wanted.not_after.unix_timestamp());
            assert!(!validity.expires_soon(validity.not_before));
            assert!(validity.expires_soon(validity.not_after - 86_400));
        }
        assert!(CertificateFields::parse(&CertificateDer::from(vec![1, 2, 3])).is_none());
    }

    #[test]
    fn common_name_is_taken_from_the_subject() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut wanted = rcgen::CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
        wanted.distinguished_name = rcgen::DistinguishedName::new();
        let name = &mut wanted.distinguished_name;
        name.push(rcgen::DnType::OrganizationName, "somebody");
        name.push(rcgen::DnType::CommonName, "node-1");
        let made = wanted.self_signed(&key).unwrap();
        let name = CertificateFields::parse(made.der()).unwrap().common_name();
        assert_eq!(name.as_deref(), Some("node-1"));
    }
}
