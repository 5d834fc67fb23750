//! Sends mail over a few reused connections, and tells a server's failure from that of one address.
//!
//! It drives lettre's connection itself, because lettre's transport does not say which command failed.

use std::pin::pin;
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
/// For everything before the mail's text. Giving up then cannot cause a second copy.
const ENVELOPE_TIMEOUT: Duration = Duration::from_secs(30);
/// For the text and its reply (RFC 5321, 4.5.3.2.6). A server may deliver a mail that the client has given up on.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(600);
/// After this long without that reply, the connection no longer counts against the pool's size, so that other mail
/// can pass.
const SLOW_REPLY: Duration = Duration::from_secs(5);
pub const SLOW_REPLIES_MAX: usize = 32;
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

/// The command that a server has refused.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Recipient,
    Data,
    Text,
}

pub struct Pool {
    server: Server,
    from: Address,
    permits: Semaphore,
    slow_permits: Semaphore,
    idle: Mutex<Vec<(Instant, AsyncSmtpConnection)>>,
}

impl Pool {
    pub fn new(server: Server, from: Address, connections_max: usize) -> Pool {
        Pool {
            server,
            from,
            permits: Semaphore::new(connections_max),
            slow_permits: Semaphore::new(SLOW_REPLIES_MAX),
            idle: Mutex::default(),
        }
    }

    /// Checks the connection, the credentials and the sender, without sending a mail. Many servers judge the sender
    /// only when they get a recipient, so the sender is also named as that.
    pub async fn check(&self) -> Result<(), SendError> {
        self.in_time(async {
            let mut connection = self.start_mail().await?;
            let result = self.name_recipient(&mut connection, &self.from).await;
            connection.abort().await;
            match result {
                // A sender needs no mailbox.
                Err(SendError::Rejected(_)) => Ok(()),
                Err(SendError::Doubtful(cause)) => Err(SendError::Doubtful(format!(
                    "{cause}; the check named {} as both sender and recipient, so if that address has no mailbox, \
                     try --mail-to ADDRESS",
                    self.from
                ))),
                result => result,
            }
        })
        .await
    }

    /// Calls `on_slow_reply` if the server has the whole mail, but is slow to say whether it accepts it.
    pub async fn send(&self, mail: &Mail, on_slow_reply: impl FnOnce()) -> Result<(), SendError> {
        let permit = self.permits.acquire().await;
        let envelope = async {
            let mut connection = self.start_mail().await?;
            self.name_recipient(&mut connection, &mail.to).await?;
            connection
                .command(commands::Data)
                .await
                .map_err(|error| self.classify(&error, &mail.to, Step::Data))?;
            Ok(connection)
        };
        let mut connection = self.in_time(envelope).await?;

        let text = mail.message.formatted();
        let reply = {
            let mut reply = pin!(timeout(REPLY_TIMEOUT, connection.message(&text)));
            match timeout(SLOW_REPLY, &mut reply).await {
                Ok(reply) => reply,
                Err(_) => {
                    let slow_permit = self.slow_permits.try_acquire();
                    if slow_permit.is_ok() {
                        drop(permit);
                        on_slow_reply();
                    }
                    reply.await
                }
            }
        };

        let reply = reply.map_err(|_| {
            SendError::Doubtful(self.outage("it does not confirm a mail", "check its log").to_string())
        })?;
        reply.map_err(|error| self.classify(&error, &mail.to, Step::Text))?;
        self.keep_idle(connection);
        Ok(())
    }

    fn keep_idle(&self, connection: AsyncSmtpConnection) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        // Slow replies open more connections than the pool needs.
        idle.retain(|(since, _)| since.elapsed() < IDLE_MAX);
        idle.push((Instant::now(), connection));
    }

    async fn name_recipient(
        &self,
        connection: &mut AsyncSmtpConnection,
        to: &Address,
    ) -> Result<(), SendError> {
        let reply = connection.command(commands::Rcpt::new(to.clone(), Vec::new())).await;
        reply.map(drop).map_err(|error| self.classify(&error, to, Step::Recipient))
    }

    async fn in_time<T>(&self, exchange: impl Future<Output = Result<T, SendError>>) -> Result<T, SendError> {
        timeout(ENVELOPE_TIMEOUT, exchange)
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
        let server = &self.server;
        let name = ClientId::Domain(self.from.domain().to_owned());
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

    fn classify(&self, error: &Error, to: &Address, step: Step) -> SendError {
        let words = error.to_string();
        let is_address = |word: &str| word.to_lowercase().contains(&to.to_string().to_lowercase());
        let words: Vec<_> =
            words.split_whitespace().map(|word| if is_address(word) { "(address)" } else { word }).collect();
        let text = words.join(" ");
        let full_text = self.outage(&text, "check the provider's limits and its log").to_string();
        classify_reply(error.status().map_or(0, u16::from), &text, step)(full_text)
    }

    fn outage(&self, cause: impl std::fmt::Display, remedy: &str) -> SendError {
        SendError::Outage(format!("the mail server {} failed ({cause}); {remedy}", self.server))
    }
}

/// The enhanced codes (RFC 3463 and 7505) for a recipient that does not exist.
const UNKNOWN_RECIPIENT_CODES: [&str; 5] = ["5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10"];
/// What servers without such codes say.
const UNKNOWN_RECIPIENT_TEXTS: [&str; 10] = [
    "no such user",
    "no such mailbox",
    "no such recipient",
    "user unknown",
    "unknown user",
    "unknown recipient",
    "invalid recipient",
    "recipient not found",
    "mailbox not found",
    "unrouteable address",
];

/// Servers also answer with 5xx when an account is suspended, a quota is used up or relaying is denied, so only a
/// statement about the address condemns it. Some refuse a single address only after the text.
fn classify_reply(code: u16, text: &str, step: Step) -> fn(String) -> SendError {
    let text = text.to_lowercase();
    let mut words = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    let blames_address = words.any(|word| UNKNOWN_RECIPIENT_CODES.contains(&word))
        || UNKNOWN_RECIPIENT_TEXTS.iter().any(|part| text.contains(part));
    match code {
        // The server may have delivered the mail, so it must not be repeated quickly.
        0 if step == Step::Text => SendError::Doubtful,
        0 | 421 | 454 | 530 => SendError::Outage,
        500.. if blames_address && !text.contains("sender") => SendError::Rejected,
        _ => SendError::Doubtful,
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Data, Recipient, Text};
    use super::*;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    /// Returns a pool whose server accepts a mail after almost the ten minutes of RFC 5321, in virtual time.
    async fn pool_with_slow_server(recipient_reply: &'static str) -> Pool {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("smtp://{}", listener.local_addr().expect("an address"));
        tokio::spawn(async move {
            let (reader, mut writer) = listener.accept().await?.0.into_split();
            let mut lines = BufReader::new(reader).lines();
            writer.write_all(b"220 ready\r\n").await?;
            while let Some(line) = lines.next_line().await? {
                if line == "DATA" {
                    writer.write_all(b"354 go on\r\n").await?;
                    while lines.next_line().await?.is_some_and(|line| line != ".") {}
                    tokio::time::pause();
                    tokio::time::sleep(Duration::from_secs(540)).await;
                    tokio::time::resume();
                }
                let reply = if line.starts_with("RCPT") { recipient_reply } else { "250 ok" };
                writer.write_all(format!("{reply}\r\n").as_bytes()).await?;
            }
            std::io::Result::Ok(())
        });
        Pool::new(url.parse().expect("a server"), "shop@example.org".parse().expect("an address"), 1)
    }

    #[tokio::test]
    async fn reply_to_the_text_may_take_minutes() {
        let pool = pool_with_slow_server("250 ok").await;
        let to = pool.from.clone();
        let message = lettre::Message::builder().from(to.clone().into()).to(to.clone().into());
        let message = message.body("text".to_owned()).expect("a message");
        let mail = Mail { to, subject: String::new(), text: String::new(), html: String::new(), message };
        let mut was_slow = false;
        assert_eq!(pool.send(&mail, || was_slow = true).await, Ok(()));
        assert!(was_slow);
    }

    #[tokio::test]
    async fn failed_check_says_what_it_tried() {
        let pool = pool_with_slow_server("550 mailbox unavailable").await;
        let error = pool.check().await.expect_err("a refusal").to_string();
        assert!(
            error.contains("shop@example.org as both sender and recipient") && error.contains("--mail-to")
        );
    }

    #[test]
    fn only_replies_about_the_address_drop_a_mail() {
        let outage = SendError::Outage(String::new());
        let rejected = SendError::Rejected(String::new());
        let doubtful = SendError::Doubtful(String::new());
        for (code, text, step, expected) in [
            (550, "5.1.1 User unknown in relay recipient table", Recipient, &rejected),
            (550, "No such user here", Recipient, &rejected),
            (550, "Outgoing mail from this account has been suspended", Recipient, &doubtful),
            (550, "Requested action not taken", Recipient, &doubtful),
            (550, "5.1.8 Access denied, bad outbound user", Recipient, &doubtful),
            (550, "Blocked, see 15.1.1.7", Recipient, &doubtful),
            (554, "5.7.1 Relay access denied", Recipient, &doubtful),
            (550, "5.1.0 Sender address rejected: User unknown", Recipient, &doubtful),
            (550, "5.4.5 Daily user sending limit exceeded", Data, &doubtful),
            (450, "4.1.2 Domain not found", Recipient, &doubtful),
            (450, "The recipient must be a valid address", Text, &doubtful),
            (454, "Throttling failure: Maximum sending rate exceeded", Text, &outage),
            (530, "5.7.0 Authentication required", Recipient, &outage),
            (0, "connection reset", Recipient, &outage),
            (0, "connection reset", Text, &doubtful),
        ] {
            assert_eq!(&classify_reply(code, text, step)(String::new()), expected, "{text}");
        }
    }
}
