//! TLS handshake errors.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Error in a TLS handshake with another node. The same cause always gives the same message, so that the
/// caller can recognize repeats and log an outage only once.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("the peer presented no certificate")]
    NoCertificate,
    #[error("the peer's certificate has expired, or the clock of either node is wrong")]
    Expired,
    #[error("the peer's certificate is not valid yet, or the clock of either node is wrong")]
    NotYetValid,
    #[error("the peer's certificate is not signed by a trusted CA")]
    UnknownIssuer,
    #[error("the peer's certificate names another node, or none")]
    WrongName,
    #[error("the peer rejected this node's certificate ({0:?})")]
    Rejected(AlertDescription),
    #[error("it does not offer the peer protocol: this is a client address, not a peer address")]
    ConnectedToClientAddress,
    #[error("the peer does not use TLS")]
    NotTls,
    #[error("the peer closed the connection during the TLS handshake; it may not use TLS")]
    Closed,
    #[error("the TLS handshake failed: {0}")]
    Failed(io::Error),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> HandshakeError {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return HandshakeError::Closed;
        }
        match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
            Some(Error::NoCertificatesPresented) => HandshakeError::NoCertificate,
            Some(Error::InvalidCertificate(cause)) => match cause {
                CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                    HandshakeError::Expired
                }
                CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                    HandshakeError::NotYetValid
                }
                CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                    HandshakeError::UnknownIssuer
                }
                CertificateError::NotValidForName => HandshakeError::WrongName,
                _ => HandshakeError::Failed(error),
            },
            Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => HandshakeError::NotTls,
            Some(Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => {
                HandshakeError::ConnectedToClientAddress
            }
            Some(Error::AlertReceived(alert)) => HandshakeError::Rejected(*alert),
            _ => HandshakeError::Failed(error),
        }
    }
}

impl HandshakeError {
    /// Returns [`HandshakeError::Rejected`] if `error` is a TLS alert. In TLS 1.3, a client learns that its
    /// certificate was rejected only on its first read after the handshake.
    pub(crate) fn from_alert(error: &io::Error) -> Option<HandshakeError> {
        match error.get_ref()?.downcast_ref::<Error>()? {
            Error::AlertReceived(alert) => Some(HandshakeError::Rejected(*alert)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_application_protocol_alert_is_reported_as_client_address() {
        let alert = io::Error::other(Error::AlertReceived(AlertDescription::NoApplicationProtocol));
        assert!(matches!(HandshakeError::from(alert), HandshakeError::ConnectedToClientAddress));
    }
}
