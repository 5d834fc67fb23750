//! The address, encryption and credentials of an SMTP server.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, TlsParameters};

use crate::postgres::percent_decode;

#[derive(Clone)]
pub struct Server {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) security: Security,
    pub(super) credentials: Option<Credentials>,
    ca: Option<Certificate>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Security {
    Tls,
    StartTls,
    None,
}

impl Server {
    /// Also trusts the certificates in `pem`.
    pub fn with_ca(self, pem: &[u8]) -> Result<Server, &'static str> {
        let has_certificate = String::from_utf8_lossy(pem).contains("-----BEGIN CERTIFICATE-----");
        let ca = Certificate::from_pem(pem).ok().filter(|_| has_certificate);
        Ok(Server { ca: Some(ca.ok_or("the file has no PEM certificate")?), ..self })
    }

    pub(super) fn tls_parameters(&self) -> Result<TlsParameters, lettre::transport::smtp::Error> {
        let builder = TlsParameters::builder(self.host.clone());
        self.ca.iter().fold(builder, |builder, ca| builder.add_root_certificate(ca.clone())).build_rustls()
    }
}

/// Errors never quote the URL, because it has a password.
impl FromStr for Server {
    type Err = &'static str;

    fn from_str(url: &str) -> Result<Server, &'static str> {
        const FORMAT: &str =
            "expected smtps://USER:PASSWORD@HOST for TLS, or smtp://USER:PASSWORD@HOST for STARTTLS";
        let (scheme, rest) = url.trim().split_once("://").ok_or(FORMAT)?;
        // User names are often addresses, and passwords often have a slash, so neither needs an escape.
        let (login, rest) = rest.rsplit_once('@').map_or((None, rest), |(login, rest)| (Some(login), rest));
        let (address, option) = rest.split_once('?').unwrap_or((rest, ""));
        let address = address.trim_end_matches('/');

        let (host, port) = match address.rsplit_once(':').filter(|_| !address.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse().ok().filter(|&port| port > 0).ok_or(FORMAT)?)),
            None => (address, None),
        };
        let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
        let ip = host.parse::<IpAddr>().ok();
        if ip.is_none()
            && (host.is_empty() || !host.bytes().all(|c| c.is_ascii_alphanumeric() || b".-_".contains(&c)))
        {
            return Err(FORMAT);
        }

        let is_local = host == "localhost" || ip.is_some_and(|ip| ip.is_loopback());
        let security = match (&*scheme.to_ascii_lowercase(), option, port) {
            ("smtps", _, Some(587)) => return Err("port 587 uses STARTTLS; start the URL with smtp://"),
            ("smtp", _, Some(465)) => {
                return Err("port 465 uses TLS from the start; start the URL with smtps://");
            }
            ("smtps", "" | "tls=required", _) => Security::Tls,
            ("smtp", "", _) if is_local => Security::None,
            ("smtp", "" | "tls=required", _) => Security::StartTls,
            ("smtp", "tls=none", _) if login.is_some() && !is_local => {
                return Err("the password would be sent unencrypted; remove `?tls=none` or the credentials");
            }
            ("smtp", "tls=none", _) => Security::None,
            ("smtp" | "smtps", ..) => {
                return Err("the only options are `?tls=required`, and `?tls=none` with smtp://");
            }
            _ => return Err(FORMAT),
        };

        let credentials = login.map(|login| login.split_once(':').ok_or(FORMAT)).transpose()?;
        let default_port = match security {
            Security::Tls => 465,
            Security::StartTls => 587,
            Security::None => 25,
        };
        Ok(Server {
            host,
            port: port.unwrap_or(default_port),
            security,
            credentials: credentials
                .map(|(user, password)| Credentials::new(percent_decode(user), percent_decode(password))),
            ca: None,
        })
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn urls_are_read_as_providers_give_them() {
        for (url, address, security) in [
            ("smtps://a:b@Mail.example", "mail.example:465", Security::Tls),
            ("smtp://a:b@mail.example/", "mail.example:587", Security::StartTls),
            ("smtp://mail.example?tls=none", "mail.example:25", Security::None),
            ("smtp://[::1]:1025", "::1:1025", Security::None),
            ("smtp://localhost:1025?tls=required", "localhost:1025", Security::StartTls),
        ] {
            let server: Server = url.parse().expect(url);
            assert_eq!((&*server.to_string(), server.security), (address, security));
        }
        let server: Server = "smtp://me@shop.example:p/+:?#@%25@mail.example:2525".parse().expect("a URL");
        assert!(server.credentials == Some(Credentials::new("me@shop.example".into(), "p/+:?#@%".into())));
    }

    #[test]
    fn unsafe_and_mistaken_urls_are_refused() {
        for url in [
            "mail.example",
            "https://mail.example",
            "smtp://a:b@mail.example?tls=none",
            "smtp://mail.example:465",
            "smtps://mail.example:587",
            "smtp://user@mail.example",
            "smtp://user:password",
            "smtp://mail.example?tls=maybe",
            "smtp://",
        ] {
            assert!(url.parse::<Server>().is_err(), "{url}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn password_is_never_shown(before in r"\PC{0,4}", after in r"[\]\[:@?/%a1é]{0,8}") {
            let parsed = format!("smtp://{before}:hunter2{after}@h{after}").parse::<Server>();
            let shown = format!("{parsed:?}");
            prop_assert!(!shown.contains("hunter2"));
        }
    }
}
