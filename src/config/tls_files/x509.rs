//! X.509 certificate parsing.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_PKCS1_RSAENCRYPTION;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::Error;

/// Number of days before expiry at which warnings start.
pub(super) const EXPIRY_WARNING_DAYS: u64 = 30;

/// Fields of a parsed certificate. Its signature has not been verified.
#[derive(Clone, Debug)]
pub struct CertificateInfo {
    /// Subject alternative names: hosts, IP addresses and node URIs.
    pub subject_alt_names: Vec<String>,
    /// Expiry, as time since the Unix epoch.
    pub not_after: Duration,
    pub(super) has_rsa_key: bool,
    subject: Vec<u8>,
    issuer: Vec<u8>,
    subject_key_id: Option<Vec<u8>>,
    authority_key_id: Option<Vec<u8>>,
}

impl CertificateInfo {
    /// Parses a certificate. `path` is used in error messages.
    pub fn parse(certificate: &CertificateDer<'_>, path: &Path) -> Result<CertificateInfo, Error> {
        let malformed = |reason: String| Error::Malformed { path: path.to_owned(), reason };
        let (_, parsed) =
            X509Certificate::from_der(certificate).map_err(|error| malformed(error.to_string()))?;
        let names = parsed.subject_alternative_name().map_err(|error| malformed(error.to_string()))?;
        let subject_alt_names =
            names.iter().flat_map(|names| &names.value.general_names).filter_map(format_name).collect();
        let not_after = u64::try_from(parsed.validity().not_after.timestamp()).unwrap_or(0);

        let mut subject_key_id = None;
        let mut authority_key_id = None;
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => subject_key_id = Some(id.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(id) => {
                    authority_key_id = id.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }

        Ok(CertificateInfo {
            subject_alt_names,
            not_after: Duration::from_secs(not_after),
            has_rsa_key: parsed.public_key().algorithm.algorithm == OID_PKCS1_RSAENCRYPTION,
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            subject_key_id,
            authority_key_id,
        })
    }

    /// Returns whether the key identifiers show an issuer other than `ca`. Returns `false` if either
    /// identifier is missing.
    pub fn has_other_issuer(&self, ca: &CertificateInfo) -> bool {
        matches!((&self.authority_key_id, &ca.subject_key_id), (Some(authority_key_id), Some(ca_key_id)) if authority_key_id != ca_key_id)
    }

    pub(super) fn names_as_issuer(&self, ca: &CertificateInfo) -> bool {
        self.issuer == ca.subject && !self.has_other_issuer(ca)
    }

    /// Returns the expiry date as `YYYY-MM-DD`.
    pub fn expiry_date(&self) -> String {
        let timestamp = api_model::whole_seconds_text(UNIX_EPOCH + self.not_after);
        timestamp.split('T').next().unwrap_or_default().to_owned()
    }

    /// Returns the number of whole days until expiry, or `None` if the certificate has expired.
    pub fn days_until_expiry(&self) -> Option<u64> {
        Some(self.not_after.checked_sub(telemetry::wall_clock::now())?.as_secs() / 86_400)
    }
}

fn format_name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) | GeneralName::URI(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok().map(|ip| ip.to_string())
        }
        _ => None,
    }
}
