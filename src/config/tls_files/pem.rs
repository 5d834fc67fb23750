//! PEM file reading and encoding.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gateway::jwt::KeyFile;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::Error;

/// Maximum file size, enough for thousands of certificates.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Base64 characters per line.
const LINE_LENGTH: usize = 64;

/// Reads the certificates in a file with blocking I/O. Fails if there are none.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let missing = || Error::MissingPemBlock { path: path.to_owned(), expected: "certificate" };
    let text = read_pem_file(path)?;
    let parsed: Vec<_> =
        CertificateDer::pem_slice_iter(&text).collect::<Result<_, _>>().map_err(|_| missing())?;
    if parsed.is_empty() { Err(missing()) } else { Ok(parsed) }
}

/// Reads the first private key in a file with blocking I/O.
pub fn read_private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    let missing = |_| Error::MissingPemBlock { path: path.to_owned(), expected: "private key" };
    PrivateKeyDer::from_pem_slice(&read_pem_file(path)?).map_err(missing)
}

pub fn encode_certificates(certificates: &[CertificateDer<'_>]) -> String {
    let encode_one = |certificate: &CertificateDer<'_>| {
        let body = STANDARD.encode(certificate);
        let lines =
            body.as_bytes().chunks(LINE_LENGTH).map(String::from_utf8_lossy).collect::<Vec<_>>().join("\n");
        format!("-----BEGIN CERTIFICATE-----\n{lines}\n-----END CERTIFICATE-----\n")
    };
    certificates.iter().map(encode_one).collect()
}

fn read_pem_file(path: &Path) -> Result<Vec<u8>, Error> {
    let unreadable = |source| Error::Unreadable { path: path.to_owned(), source };
    let mut text = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut text))
        .map_err(unreadable)?;
    if text.len() as u64 > FILE_BYTES_MAX {
        return Err(Error::TooLarge { path: path.to_owned(), max: FILE_BYTES_MAX });
    }
    KeyFile::decode(&text).map_err(unreadable)
}
