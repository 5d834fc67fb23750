//! Sends mail over a few reused connections, and tells a server's failure from that of one address.
//!
//! It drives lettre's connection itself, because lettre's transport does not say which command failed.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use lettre::Address;
use lettre::transport::smtp::authentication::Mechanism;
use lettre::transport::smtp::client::AsyncSmtpConnection;
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{Error, commands};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Mail;
use super::server::{Security, Server};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// A firewall may have dropped an older connection silently, which would cost a whole timeout.
const IDLE_MAX: Duration = Duration::from_secs(20);

/// The text has neither the password nor the buyer's address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The server takes no mail at the moment.
    #[error("{0}")]
    Outage(String),
    /// The address will never work.
    #[error("{0}")]
    Rejected(String),
    /// The cause may be this mail or the server.
    #[error("{0}")]
    Doubtful(String),
}

pub struct Pool {
    server: Server,
    from: Address,
    permits: Semaphore,
    idle: Mutex<Vec<(Instant, AsyncSmtpConnection)>>,
}

impl Pool {
    pub fn new(server: Server, from: Address, connections_max: usize) -> Pool {
        Pool { server, from, permits: Semaphore::new(connections_max), idle: Mutex::default() }
    }

    /// Checks the connection, the credentials and the sender, without sending a mail.
    pub async fn check(&self) -> Result<(), SendError> {
        self.in_time(async {
            self.start_mail().await?.abort().await;
            Ok(())
        })
        .await
    }

    pub async fn send(&self, mail: &Mail) -> Result<(), SendError> {
        let _permit = self.permits.acquire().await;
        self.in_time(async {
            let mut connection = self.start_mail().await?;
            let failed = |is_recipient| move |error| self.classify(&error, &mail.to, is_recipient);
            connection
                .command(commands::Rcpt::new(mail.to.clone(), Vec::new()))
                .await
                .map_err(failed(true))?;
            connection.command(commands::Data).await.map_err(failed(false))?;
            connection.message(&mail.message.formatted()).await.map_err(failed(false))?;
            self.idle.lock().unwrap_or_else(PoisonError::into_inner).push((Instant::now(), connection));
            Ok(())
        })
        .await
    }

    async fn in_time(&self, exchange: impl Future<Output = Result<(), SendError>>) -> Result<(), SendError> {
        timeout(SEND_TIMEOUT, exchange)
            .await
            .map_err(|_| self.outage("it does not answer", "check its status"))?
    }

    /// Returns a connection on which the server has accepted the sender.
    async fn start_mail(&self) -> Result<AsyncSmtpConnection, SendError> {
        let command = || commands::Mail::new(Some(self.from.clone()), Vec::new());
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        if let Some((_, mut connection)) = idle.filter(|(since, _)| since.elapsed() < IDLE_MAX)
            && connection.command(command()).await.is_ok()
        {
            return Ok(connection);
        }
        let remedy = "check the host, port and scheme in `mail.url`, and that your network allows that port; for a \
                      private CA, set `mail.ca`";
        let connection = timeout(CONNECT_TIMEOUT, self.connect())
            .await
            .map_err(|_| self.outage("connecting timed out", remedy))?;
        let mut connection = connection.map_err(|error| self.outage(error, remedy))?;
        if let Some(credentials) = &self.server.credentials {
            let login = connection.auth(&[Mechanism::Plain, Mechanism::Login], credentials).await;
            login.map_err(|error| self.outage(error, "check the user name and password in `mail.url`"))?;
        }
        let remedy =
            "check that `mail.url` has credentials that may send as `mail.from`, and the provider's limits";
        connection.command(command()).await.map_err(|error| self.outage(error, remedy))?;
        Ok(connection)
    }

    async fn connect(&self) -> Result<AsyncSmtpConnection, Box<dyn std::error::Error + Send + Sync>> {
        let (server, name) = (&self.server, ClientId::Domain(self.from.domain().to_owned()));
        let address = (&*server.host, server.port);
        if server.security == Security::Tls {
            return Ok(AsyncSmtpConnection::connect_tokio1(
                address,
                None,
                &name,
                Some(server.tls_parameters()?),
                None,
            )
            .await?);
        }
        let stream = TcpStream::connect(address).await?;
        // A mail's final dot is a write of its own, which would wait for a delayed acknowledgement.
        stream.set_nodelay(true)?;
        let mut connection = AsyncSmtpConnection::connect_with_transport(Box::new(stream), &name).await?;
        if server.security == Security::StartTls {
            connection.starttls(server.tls_parameters()?, &name).await?;
        }
        Ok(connection)
    }

    fn classify(&self, error: &Error, to: &Address, is_recipient: bool) -> SendError {
        let words = error.to_string();
        let is_address = |word: &str| word.to_lowercase().contains(&to.to_string().to_lowercase());
        let words: Vec<_> =
            words.split_whitespace().map(|word| if is_address(word) { "(address)" } else { word }).collect();
        let text = words.join(" ");
        let full_text = self.outage(&text, "check the provider's limits and its log").to_string();
        classify_reply(error.status().map_or(0, u16::from), &text, is_recipient)(full_text)
    }

    fn outage(&self, cause: impl std::fmt::Display, remedy: &str) -> SendError {
        SendError::Outage(format!("the mail server {} failed ({cause}); {remedy}", self.server))
    }
}

/// Servers also answer with 5xx when a quota is used up or relaying is denied, so the code alone does not condemn
/// an address. The enhanced codes are those of RFC 3463.
fn classify_reply(code: u16, text: &str, is_recipient: bool) -> fn(String) -> SendError {
    let text = text.to_lowercase();
    let has_any = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
    let blames_sender = has_any(&["sender", "5.1.7", "5.1.8"]);
    let blames_server = has_any(&["5.7.", "5.4.", "5.3.", "relay", "auth", "quota", "limit"]);
    match code {
        0 | 421 | 454 | 530 => SendError::Outage,
        400..500 if !is_recipient => SendError::Outage,
        500.. if has_any(&["5.1."]) && !blames_sender => SendError::Rejected,
        501 | 550..=553 if is_recipient && !blames_sender && !blames_server => SendError::Rejected,
        _ => SendError::Doubtful,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_replies_about_the_address_drop_a_mail() {
        let (outage, rejected, doubtful) = (
            SendError::Outage(String::new()),
            SendError::Rejected(String::new()),
            SendError::Doubtful(String::new()),
        );
        for (code, text, is_recipient, expected) in [
            (550, "5.1.1 User unknown in relay recipient table", true, &rejected),
            (550, "No such user here", true, &rejected),
            (554, "5.7.1 Relay access denied", true, &doubtful),
            (550, "relay not permitted", true, &doubtful),
            (550, "5.1.0 Sender address rejected", true, &doubtful),
            (550, "5.4.5 Daily user sending limit exceeded", false, &doubtful),
            (450, "4.1.2 Domain not found", true, &doubtful),
            (454, "Throttling failure: Maximum sending rate exceeded", false, &outage),
            (530, "5.7.0 Authentication required", true, &outage),
            (0, "connection reset", true, &outage),
        ] {
            assert_eq!(&classify_reply(code, text, is_recipient)(String::new()), expected, "{text}");
        }
    }
}
