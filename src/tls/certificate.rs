//! X.509 certificate parsing.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::Error;

/// Number of days before expiry at which warnings start.
pub(super) const WARN_DAYS: u64 = 30;

/// Fields of a parsed certificate. Its signature has not been verified.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    /// Subject alternative names: hosts, IP addresses and node URIs.
    pub(crate) names: Vec<String>,
    /// Expiry, as time since the Unix epoch.
    pub(crate) until: Duration,
    /// Subject and authority key identifiers.
    key: Option<Vec<u8>>,
    signer: Option<Vec<u8>>,
}

impl Certificate {
    /// Parses a certificate. `path` is used in error messages.
    pub(crate) fn read(certificate: &CertificateDer<'_>, path: &Path) -> Result<Certificate, Error> {
        let garbled = |reason: String| Error::Garbled { path: path.to_owned(), reason };
        let (_, read) = X509Certificate::from_der(certificate).map_err(|error| garbled(error.to_string()))?;
        let names = read.subject_alternative_name().map_err(|error| garbled(error.to_string()))?;
        let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(name).collect();
        let until = u64::try_from(read.validity().not_after.timestamp()).unwrap_or(0);
        let (mut key, mut signer) = (None, None);
        for extension in read.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => key = Some(id.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(id) => {
                    signer = id.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }
        Ok(Certificate { names, until: Duration::from_secs(until), key, signer })
    }

    /// Returns whether the key identifiers show an issuer other than `ca`. Returns `false` if either is
    /// missing.
    pub(crate) fn is_of_another(&self, ca: &Certificate) -> bool {
        matches!((&self.signer, &ca.key), (Some(signer), Some(key)) if signer != key)
    }

    /// Returns the expiry date as `YYYY-MM-DD`.
    pub(crate) fn last_day(&self) -> String {
        let moment = humantime::format_rfc3339_seconds(UNIX_EPOCH + self.until).to_string();
        moment.split('T').next().unwrap_or_default().to_owned()
    }

    /// Returns the number of whole days until expiry, or `None` if the certificate has expired.
    pub(crate) fn days_left(&self) -> Option<u64> {
        Some(self.until.checked_sub(wall_clock::now())?.as_secs() / 86_400)
    }
}

fn name(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) | GeneralName::URI(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok().map(|ip| ip.to_string())
        }
        _ => None,
    }
}
