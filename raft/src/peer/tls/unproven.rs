//! TLS handshake errors.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Error in a TLS handshake. Messages are stable across attempts, so that an outage is logged only once.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unproven {
    #[error("the peer presented no certificate")]
    Nothing,
    #[error("the peer's certificate has expired, or the clock of either node is wrong")]
    Expired,
    #[error("the peer's certificate is not valid yet, or the clock of either node is wrong")]
    Early,
    #[error("the peer's certificate is not signed by a trusted CA")]
    Stranger,
    #[error("the peer's certificate names another node, or none")]
    Misnamed,
    #[error("the peer rejected this node's certificate ({0:?})")]
    Refused(AlertDescription),
    #[error("the peer does not use TLS")]
    Plain,
    #[error("the peer closed the connection during the TLS handshake; it may not use TLS")]
    Closed,
    #[error("the TLS handshake failed: {0}")]
    Failed(io::Error),
}

impl From<io::Error> for Unproven {
    fn from(error: io::Error) -> Unproven {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return Unproven::Closed;
        }
        match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
            Some(Error::NoCertificatesPresented) => Unproven::Nothing,
            Some(Error::InvalidCertificate(wrong)) => match wrong {
                CertificateError::Expired | CertificateError::ExpiredContext { .. } => Unproven::Expired,
                CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                    Unproven::Early
                }
                CertificateError::UnknownIssuer | CertificateError::BadSignature => Unproven::Stranger,
                CertificateError::NotValidForName => Unproven::Misnamed,
                _ => Unproven::Failed(error),
            },
            Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => Unproven::Plain,
            Some(Error::AlertReceived(alert)) => Unproven::Refused(*alert),
            _ => Unproven::Failed(error),
        }
    }
}

impl Unproven {
    /// Returns the peer's rejection of this node's certificate if `error` is a TLS alert. In TLS 1.3, the
    /// client learns of it only on its first read.
    pub(crate) fn refused(error: &io::Error) -> Option<Unproven> {
        match error.get_ref()?.downcast_ref::<Error>()? {
            Error::AlertReceived(alert) => Some(Unproven::Refused(*alert)),
            _ => None,
        }
    }
}
