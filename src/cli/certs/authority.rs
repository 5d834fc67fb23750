//! The cluster's certificate authority and the files that it writes.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use config::tls_files::pem;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use time::OffsetDateTime;

use super::Error;

/// Validity period of a CA certificate.
const CA_LIFETIME: Duration = Duration::from_secs(3_650 * 86_400);
/// How far in the past a certificate's validity starts, so that machines with slow clocks accept it.
const VALIDITY_BACKDATE: Duration = Duration::from_secs(2 * 86_400);
pub(super) const KEY_FILE_MODE: u32 = 0o600;
pub(super) const CERTIFICATE_FILE_MODE: u32 = 0o644;

/// The signing CA and the bundle of all trusted CA certificates.
pub(super) struct CertificateAuthority {
    paths: CaPaths,
    issuer: Issuer<'static, KeyPair>,
    pub(super) signing_certificate: CertificateDer<'static>,
    pub(super) trusted_certificates: Vec<CertificateDer<'static>>,
}

/// Paths of the CA bundle and the CA key.
#[derive(Clone, Debug)]
pub(super) struct CaPaths {
    pub(super) bundle: PathBuf,
    pub(super) key: PathBuf,
}

impl CertificateAuthority {
    /// Loads the CA with blocking I/O, or returns `None` if neither file exists.
    pub(super) fn open(paths: &CaPaths) -> Result<Option<CertificateAuthority>, Error> {
        let CaPaths { bundle, key } = paths;
        let incomplete = |existing: &Path, missing: &Path| Error::IncompleteCa {
            existing: existing.into(),
            missing: missing.into(),
        };
        match (bundle.exists(), key.exists()) {
            (false, false) => return Ok(None),
            (true, false) => return Err(incomplete(bundle, key)),
            (false, true) => return Err(incomplete(key, bundle)),
            (true, true) => {}
        }

        let trusted_certificates = pem::read_certificates(bundle)?;
        let private_key = pem::read_private_key(key)?;
        // `CertifiedKey::from_der` fails if the key does not match the certificate.
        let matches_key = |certificate: &&CertificateDer<'static>| {
            let chain = vec![(*certificate).clone()];
            let provider = platform::crypto_provider();
            CertifiedKey::from_der(chain, private_key.clone_key(), &provider).is_ok()
        };
        let signing_certificate = trusted_certificates.iter().find(matches_key).cloned();
        let signing_certificate = signing_certificate
            .ok_or_else(|| Error::KeyMismatch { key: key.clone(), certificates: bundle.clone() })?;

        let ca_error = |source| Error::CaSigning { path: key.clone(), source };
        let key_pair = KeyPair::try_from(&private_key).map_err(ca_error)?;
        let issuer = Issuer::from_ca_cert_der(&signing_certificate, key_pair).map_err(ca_error)?;
        Ok(Some(CertificateAuthority {
            paths: paths.clone(),
            issuer,
            signing_certificate,
            trusted_certificates,
        }))
    }

    /// Creates and writes a new signing CA for `cluster_name`. The new CA bundle also contains the
    /// `old_certificates` certificates. Uses blocking I/O.
    pub(super) fn create(
        paths: &CaPaths,
        cluster_name: &str,
        old_certificates: Vec<CertificateDer<'static>>,
    ) -> Result<CertificateAuthority, Error> {
        let ca_error = |source| Error::CaSigning { path: paths.key.clone(), source };
        let mut params = CertificateParams::default();
        let now = api_model::whole_seconds_text(UNIX_EPOCH + telemetry::wall_clock::now());
        params.distinguished_name =
            common_name(&format!("CA of the flashsale cluster {cluster_name}, {now}"));
        (params.not_before, params.not_after) = validity_period(CA_LIFETIME);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

        let key_pair = KeyPair::generate().map_err(ca_error)?;
        let signing_certificate = params.self_signed(&key_pair).map_err(ca_error)?.der().clone();
        let key_pem = key_pair.serialize_pem();
        let authority = CertificateAuthority {
            paths: paths.clone(),
            issuer: Issuer::new(params, key_pair),
            trusted_certificates: [vec![signing_certificate.clone()], old_certificates].concat(),
            signing_certificate,
        };

        // Write the bundle before the key. After a crash between the two writes, the old key still matches a
        // certificate in the bundle.
        authority.write_bundle()?;
        write_atomically(&paths.key, &key_pem, KEY_FILE_MODE)?;
        Ok(authority)
    }

    /// Removes all certificates except the signing CA's from the bundle. Uses blocking I/O.
    pub(super) fn remove_old_cas(&mut self) -> Result<(), Error> {
        self.trusted_certificates = vec![self.signing_certificate.clone()];
        self.write_bundle()
    }

    /// Generates a key and signs a certificate valid for `lifetime`. Returns the certificate and the key in
    /// PEM.
    pub(super) fn sign(
        &self,
        mut params: CertificateParams,
        lifetime: Duration,
    ) -> Result<(String, String), rcgen::Error> {
        (params.not_before, params.not_after) = validity_period(lifetime);
        params.use_authority_key_identifier_extension = true;
        // Use P-256 rather than the default P-384. Every full TLS handshake signs with this key, and P-256 is
        // many times faster.
        let key_pair = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key_pair, &self.issuer)?;
        Ok((certificate.pem(), key_pair.serialize_pem()))
    }

    fn write_bundle(&self) -> Result<(), Error> {
        write_atomically(
            &self.paths.bundle,
            &pem::encode_certificates(&self.trusted_certificates),
            CERTIFICATE_FILE_MODE,
        )
    }
}

/// Returns a distinguished name with only a common name.
pub(super) fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished_name = DistinguishedName::new();
    distinguished_name.push(DnType::CommonName, name);
    distinguished_name
}

fn validity_period(lifetime: Duration) -> (OffsetDateTime, OffsetDateTime) {
    let now = OffsetDateTime::UNIX_EPOCH + telemetry::wall_clock::now();
    (now - VALIDITY_BACKDATE, now + lifetime)
}

/// Creates or replaces a file, so that a concurrent reader sees either the old or the new content.
pub(super) fn write_atomically(path: &Path, text: &str, mode: u32) -> Result<(), Error> {
    let temp_path = &path.with_added_extension("unfinished");
    // Remove any leftover temporary file, because reusing it would keep its old permissions.
    if let Err(error) = fs::remove_file(temp_path)
        && error.kind() != ErrorKind::NotFound
    {
        return Err(Error::io("remove", temp_path)(error));
    }
    let file = File::options().write(true).create_new(true).mode(mode).open(temp_path);
    let written = file.and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.map_err(Error::io("write", temp_path))?;
    fs::rename(temp_path, path).map_err(Error::io("rename", temp_path))
}
