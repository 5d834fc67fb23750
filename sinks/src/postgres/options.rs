//! Parses a PostgreSQL connection string. `tokio_postgres` interprets most parameters. This module handles
//! libpq's TLS certificate parameters, which `tokio_postgres` lacks.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode};

/// Parameters that `tokio_postgres` interprets.
const DRIVER_PARAMETERS: [&str; 14] = [
    "host",
    "port",
    "user",
    "password",
    "dbname",
    "options",
    "application_name",
    "channel_binding",
    "connect_timeout",
    "keepalives",
    "keepalives_idle",
    "keepalives_interval",
    "load_balance_hosts",
    "target_session_attrs",
];
/// Parameters that hosting providers put in connection strings for other client libraries, such as Prisma.
const IGNORED_PARAMETERS: [&str; 5] = ["pgbouncer", "supa", "connection_limit", "pool_timeout", "schema"];

/// A parsed connection string, given either as a URL or as `key=value` pairs.
#[derive(Clone)]
pub struct ConnectionOptions {
    pub(super) driver_config: Box<Config>,
    pub(super) cert_verification: CertVerification,
    /// The trusted CA certificates. `None` means those of the operating system.
    pub(super) root_certificates: Option<PathBuf>,
    /// The client's certificate and key.
    pub(super) client_identity: Option<(PathBuf, PathBuf)>,
}

/// What the client checks about the server's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CertVerification {
    None,
    Issuer,
    IssuerAndHost,
}

/// An invalid connection string. The message never quotes the string, because any part could be a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidConnectionString(String);

fn connection_string_error(message: &str) -> InvalidConnectionString {
    InvalidConnectionString(message.to_owned())
}

fn syntax_error() -> InvalidConnectionString {
    connection_string_error(
        "expected postgres://USER:PASSWORD@HOST:PORT/DATABASE or `host=HOST user=USER ...`; in a URL, \
         percent-encode any / or ? in the password (%2F, %3F)",
    )
}

impl ConnectionOptions {
    /// Returns the hosts and ports, for use in log and error messages.
    pub(super) fn address(&self) -> String {
        let ports = self.driver_config.get_ports();
        let addresses = self.driver_config.get_hosts().iter().enumerate().map(|(index, host)| {
            let port = ports.get(index).or(ports.first()).unwrap_or(&5432);
            match host {
                Host::Tcp(name) if name.contains(':') => format!("[{name}]:{port}"),
                Host::Tcp(name) => format!("{name}:{port}"),
                Host::Unix(directory) => format!("{}/.s.PGSQL.{port}", directory.display()),
            }
        });
        addresses.collect::<Vec<_>>().join(",")
    }
}

impl fmt::Debug for ConnectionOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("address", &self.address()).finish_non_exhaustive()
    }
}

impl FromStr for ConnectionOptions {
    type Err = InvalidConnectionString;

    fn from_str(text: &str) -> Result<ConnectionOptions, InvalidConnectionString> {
        let text = text.trim();
        let url = ["postgres://", "postgresql://"].iter().find_map(|scheme| text.strip_prefix(scheme));
        let parameters = url.map_or_else(|| split_pairs(text), split_url).ok_or_else(syntax_error)?;
        // As in libpq, the last occurrence of a parameter applies.
        let parameter_value = |name: &str| {
            let (_, value) = parameters.iter().rfind(|(key, _)| key == name)?;
            Some(value.as_str()).filter(|value| !value.is_empty())
        };

        let is_known = |key: &str| {
            DRIVER_PARAMETERS.contains(&key)
                || IGNORED_PARAMETERS.contains(&key)
                || ["ssl", "sslmode", "sslrootcert", "sslcert", "sslkey"].contains(&key)
        };
        if !parameters.iter().all(|(key, _)| is_known(key)) {
            let supported = DRIVER_PARAMETERS.join(", ");
            return Err(InvalidConnectionString(format!(
                "a parameter is not supported; use only sslmode, sslrootcert, sslcert, sslkey, {supported}"
            )));
        }

        // Accept `schema=public`, because URLs made for the Prisma ORM contain it. It has no effect: the
        // tables are always created in the schema `flashsale`.
        if parameter_value("schema").is_some_and(|schema| !["public", "flashsale"].contains(&schema)) {
            return Err(InvalidConnectionString(
                "the tables are always in the schema flashsale; remove `schema`".to_owned(),
            ));
        }

        let mut driver_parameters = String::new();
        for (key, value) in DRIVER_PARAMETERS.iter().filter_map(|key| Some((key, parameter_value(key)?))) {
            let pair = format!("{key}='{}' ", value.replace('\\', "\\\\").replace('\'', "\\'"));
            if pair.parse::<Config>().is_err() {
                return Err(InvalidConnectionString(format!(
                    "the value of `{key}` is invalid; {}",
                    syntax_error()
                )));
            }
            driver_parameters += &pair;
        }
        let mut config: Config = driver_parameters.parse().map_err(|_| syntax_error())?;
        if config.get_hosts().is_empty() {
            return Err(InvalidConnectionString(format!("the host is missing; {}", syntax_error())));
        }

        let has_system_roots = parameter_value("sslrootcert") == Some("system");
        let root_certificates =
            parameter_value("sslrootcert").filter(|_| !has_system_roots).map(PathBuf::from);
        let default_mode = match parameter_value("ssl") {
            _ if has_system_roots => "verify-full",
            None | Some("false") => "prefer",
            Some("true") => "require",
            Some(_) => {
                return Err(connection_string_error("`ssl` must be true or false; see also `sslmode`"));
            }
        };
        let (mode, cert_verification) =
            match (parameter_value("sslmode").unwrap_or(default_mode), &root_certificates) {
                ("verify-full", _) => (SslMode::Require, CertVerification::IssuerAndHost),
                _ if has_system_roots => {
                    return Err(connection_string_error("sslrootcert=system needs sslmode=verify-full"));
                }
                ("disable", _) => (SslMode::Disable, CertVerification::None),
                ("allow" | "prefer", _) => (SslMode::Prefer, CertVerification::None),
                ("require", None) => (SslMode::Require, CertVerification::None),
                ("require" | "verify-ca", Some(_)) => (SslMode::Require, CertVerification::Issuer),
                ("verify-ca", None) => {
                    return Err(connection_string_error(
                        "sslmode=verify-ca needs sslrootcert=PATH, the CA's certificate",
                    ));
                }
                _ => {
                    return Err(connection_string_error(
                        "sslmode must be disable, prefer, require, verify-ca or verify-full",
                    ));
                }
            };

        // PostgreSQL has no TLS on Unix sockets, so libpq ignores the mode there.
        let uses_only_unix_sockets = config.get_hosts().iter().all(|host| matches!(host, Host::Unix(_)));
        config.ssl_mode(if uses_only_unix_sockets { SslMode::Disable } else { mode });
        let client_identity = match (parameter_value("sslcert"), parameter_value("sslkey")) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => return Err(connection_string_error("set both sslcert and sslkey, or neither")),
        };

        Ok(ConnectionOptions {
            driver_config: Box::new(config),
            cert_verification,
            root_certificates,
            client_identity,
        })
    }
}

/// Splits `USER:PASSWORD@HOST:PORT,.../DATABASE?KEY=VALUE&...` into parameters.
fn split_url(url: &str) -> Option<Vec<(String, String)>> {
    let (location, query) = url.split_once('?').unwrap_or((url, ""));
    let (authority, database) = location.split_once('/').unwrap_or((location, ""));
    // An `@` in the database name means that the password contains an unescaped slash. Reject the URL, so
    // that the rest of the password is not logged as a database name.
    if database.contains('@') {
        return None;
    }

    let (credentials, addresses) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = addresses
        .split(',')
        .map(|address| address.rsplit_once(':').filter(|_| !address.ends_with(']')).unwrap_or((address, "")))
        .map(|(host, port)| (host.trim_matches(['[', ']']), port))
        .unzip();

    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let parts =
        [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
    let query = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('='));
    let pairs = parts.into_iter().map(Some).chain(query);
    pairs.map(|pair| pair.map(|(key, value)| (key.to_owned(), percent_decode(value)))).collect()
}

/// Decodes percent escapes. Unlike in form encoding, `+` does not stand for a space.
pub(crate) fn percent_decode(text: &str) -> String {
    let escaped = text.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    form_urlencoded::parse(escaped.as_bytes()).map(|(decoded, _)| decoded).collect()
}

/// Splits `KEY=VALUE KEY='QUOTED VALUE' ...` into parameters. A backslash escapes the next character.
fn split_pairs(mut text: &str) -> Option<Vec<(String, String)>> {
    let mut parameters = Vec::new();
    while !text.is_empty() {
        let (key, rest) = text.split_once('=')?;
        let key =
            Some(key.trim_end()).filter(|key| key.chars().all(|c| c.is_ascii_lowercase() || c == '_'))?;

        let quoted = rest.trim_start().strip_prefix('\'');
        let mut chars = quoted.unwrap_or(rest.trim_start()).chars();
        let mut value = String::new();
        loop {
            match (chars.next(), quoted.is_some()) {
                (None, true) => return None,
                (None, false) | (Some('\''), true) => break,
                (Some(c), false) if c.is_whitespace() => break,
                (Some('\\'), _) => value.push(chars.next()?),
                (Some(c), _) => value.push(c),
            }
        }

        parameters.push((key.to_owned(), value));
        text = chars.as_str().trim_start();
    }
    Some(parameters)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> ConnectionOptions {
        text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn accepts_connection_strings_from_hosting_providers() {
        for (text, address, user, password) in [
            ("postgres://shop:p%40+&=@db/shop\n", "db:5432", "shop", "p@+&="),
            ("postgresql://a@azure:p@ss#@db:6543/x?pgbouncer=true", "db:6543", "a@azure", "p@ss#"),
            (
                "postgresql://u:p@[::1],b:7/x?sslmode=require&channel_binding=require",
                "[::1]:5432,b:7",
                "u",
                "p",
            ),
            ("postgres:///x?host=/run/pg&user=a@b&password=p", "/run/pg/.s.PGSQL.5432", "a@b", "p"),
            (r"host = db port=7 user=u password='a \'b\' \\'", "db:7", "u", r"a 'b' \"),
        ] {
            let options = parse(text);
            assert_eq!(options.address(), address);
            assert_eq!(options.driver_config.get_user(), Some(user));
            assert_eq!(options.driver_config.get_password(), Some(password.as_bytes()));
        }
    }

    #[test]
    fn ssl_modes_have_the_meanings_of_libpq() {
        for (query, mode, verification) in [
            ("", SslMode::Prefer, CertVerification::None),
            ("sslmode=disable", SslMode::Disable, CertVerification::None),
            ("ssl=true", SslMode::Require, CertVerification::None),
            ("sslmode=require&sslrootcert=ca.pem", SslMode::Require, CertVerification::Issuer),
            ("sslmode=verify-ca&sslrootcert=ca.pem", SslMode::Require, CertVerification::Issuer),
            ("sslmode=verify-full", SslMode::Require, CertVerification::IssuerAndHost),
            ("sslrootcert=system", SslMode::Require, CertVerification::IssuerAndHost),
        ] {
            let options = parse(&format!("postgres://db?{query}"));
            assert_eq!(
                (options.driver_config.get_ssl_mode(), options.cert_verification),
                (mode, verification),
                "{query}"
            );
        }
    }

    #[test]
    fn errors_explain_the_fix_without_quoting_the_input() {
        for (text, remedy) in [
            ("mysql://u:hunter2@db/x?a=b", "expected postgres://"),
            ("postgres://u:12/hunter2@db/x", "percent-encode"),
            ("postgres://u:hunter2?@db/x", "percent-encode"),
            ("postgres://u:hunter2@/x", "host is missing"),
            ("postgres://u:hunter2", "`port` is invalid"),
            ("host=db password=my hunter=2", "not supported"),
            ("postgres://db/x?schema=hunter2", "always in the schema flashsale"),
            ("host=db password='hunter2", "expected postgres://"),
            ("host=db sslmode=hunter2", "sslmode must be"),
            ("host=db sslmode=verify-ca", "needs sslrootcert"),
            ("host=db sslmode=require sslrootcert=system", "needs sslmode=verify-full"),
            ("host=db sslkey=key.pem", "both sslcert and sslkey"),
        ] {
            let error = text.parse::<ConnectionOptions>().expect_err(text).to_string();
            assert!(error.contains(remedy) && !error.contains("hunter"), "{text}: {error}");
        }
        assert!(!format!("{:?}", parse("postgres://u:hunter2@db")).contains("hunter"));
    }

    proptest! {
        #[test]
        fn parsing_arbitrary_text_never_panics(text in r"(postgres://)?(host|port|[a1é@:/?&=%,'\\ \[\]]){0,24}") {
            let _ = text.parse::<ConnectionOptions>().map(|options| options.address());
        }

        #[test]
        fn any_percent_encoded_password_round_trips(password in ".{1,20}") {
            let encoded: String = password.bytes().map(|byte| format!("%{byte:02X}")).collect();
            let options = parse(&format!("postgres://u:{encoded}@db"));
            prop_assert_eq!(options.driver_config.get_password(), Some(password.as_bytes()));
        }
    }
}
