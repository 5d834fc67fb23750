//! The cluster's certificate authority.

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::crypto::ring;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use time::OffsetDateTime;

use super::Error;
use super::files::{self, Readers};
use crate::tls::pem;

/// Validity period of a CA certificate.
const LIFETIME: Duration = Duration::from_secs(3_650 * 86_400);
/// Certificates are backdated so that machines with slow clocks accept them.
const BACKDATED: Duration = Duration::from_secs(2 * 86_400);

/// The signing CA and the bundle of all trusted CA certificates.
pub(super) struct Authority {
    files: Place,
    issuer: Issuer<'static, KeyPair>,
    own: CertificateDer<'static>,
    believed: Vec<CertificateDer<'static>>,
}

/// Paths of the CA bundle and the CA key.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) certificates: PathBuf,
    pub(super) key: PathBuf,
}

impl Place {
    /// Derives the key path from the bundle path.
    pub(super) fn of(certificates: &Path) -> Place {
        Place { certificates: certificates.to_owned(), key: certificates.with_extension("key") }
    }
}

impl Authority {
    /// Loads the CA, or returns `None` if neither file exists. Blocks.
    pub(super) fn open(files: &Place) -> Result<Option<Authority>, Error> {
        let Place { certificates, key } = files;
        let half =
            |there: &Path, missing: &Path| Error::HalfACa { there: there.into(), missing: missing.into() };
        match (certificates.exists(), key.exists()) {
            (false, false) => return Ok(None),
            (true, false) => return Err(half(certificates, key)),
            (false, true) => return Err(half(key, certificates)),
            (true, true) => {}
        }
        let believed = pem::certificates(certificates)?;
        let private = pem::key(key)?;
        // `CertifiedKey::from_der` fails if the key does not match the certificate.
        let fits = |certificate: &&CertificateDer<'static>| {
            let (chain, provider) = (vec![(*certificate).clone()], ring::default_provider());
            CertifiedKey::from_der(chain, private.clone_key(), &provider).is_ok()
        };
        let own = believed.iter().find(fits).cloned();
        let own =
            own.ok_or_else(|| Error::OtherKey { key: key.clone(), certificates: certificates.clone() })?;
        let unfit = |source| Error::Ca { path: key.clone(), source };
        let pair = KeyPair::try_from(&private).map_err(unfit)?;
        let issuer = Issuer::from_ca_cert_der(&own, pair).map_err(unfit)?;
        Ok(Some(Authority { files: files.clone(), issuer, own, believed }))
    }

    /// Creates and writes a new signing CA for `cluster`. The `trusted` certificates stay in the bundle.
    /// Blocks.
    pub(super) fn make(
        files: &Place,
        cluster: &str,
        believed: Vec<CertificateDer<'static>>,
    ) -> Result<Authority, Error> {
        let unfit = |source| Error::Ca { path: files.key.clone(), source };
        let mut params = CertificateParams::default();
        let today = humantime::format_rfc3339_seconds(UNIX_EPOCH + wall_clock::now()).to_string();
        params.distinguished_name = named(&format!("CA of the flashsale cluster {cluster}, {today}"));
        (params.not_before, params.not_after) = valid_for(LIFETIME);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let pair = KeyPair::generate().map_err(unfit)?;
        let own = params.self_signed(&pair).map_err(unfit)?.der().clone();
        let key = pair.serialize_pem();
        let authority = Authority {
            files: files.clone(),
            issuer: Issuer::new(params, pair),
            believed: [vec![own.clone()], believed].concat(),
            own,
        };
        // Write the bundle first: after a crash in between, the old key still matches a certificate in it.
        authority.write_certificates()?;
        files::write(&files.key, &key, Readers::Owner)?;
        Ok(authority)
    }

    /// Returns all trusted CA certificates.
    pub(super) fn believed(&self) -> &[CertificateDer<'static>] {
        &self.believed
    }

    /// Returns the certificate of the signing CA.
    pub(super) fn own(&self) -> &CertificateDer<'static> {
        &self.own
    }

    /// Removes all certificates except the signing CA's from the bundle. Blocks.
    pub(super) fn drop_others(&mut self) -> Result<(), Error> {
        self.believed = vec![self.own.clone()];
        self.write_certificates()
    }

    /// Generates a key and signs a certificate valid for `lifetime`. Returns the certificate and the key in
    /// PEM.
    pub(super) fn sign(
        &self,
        mut params: CertificateParams,
        lifetime: Duration,
    ) -> Result<(String, String), rcgen::Error> {
        (params.not_before, params.not_after) = valid_for(lifetime);
        params.use_authority_key_identifier_extension = true;
        let pair = KeyPair::generate()?;
        let certificate = params.signed_by(&pair, &self.issuer)?;
        Ok((certificate.pem(), pair.serialize_pem()))
    }

    fn write_certificates(&self) -> Result<(), Error> {
        files::write(&self.files.certificates, &pem::text(&self.believed), Readers::Anybody)
    }
}

/// Returns a distinguished name with only a common name.
pub(super) fn named(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

fn valid_for(lifetime: Duration) -> (OffsetDateTime, OffsetDateTime) {
    let now = OffsetDateTime::UNIX_EPOCH + wall_clock::now();
    (now - BACKDATED, now + lifetime)
}
