//! Renders mail to buyers, and hands it to an SMTP server or to a local outbox.

mod kind;
mod outbox;
mod server;
mod smtp;
mod templates;

pub use kind::Kind;
pub use lettre::Address;
pub use lettre::message::Mailbox;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Message, MultiPart};
pub use outbox::Outbox;
pub use server::Server;
pub use smtp::{Pool, REPLY_TIMEOUT, SLOW_REPLIES_MAX, SendError};
pub use templates::{Content, Row, Templates};

/// A mail that is ready to send.
#[derive(Clone)]
pub struct Mail {
    pub to: Address,
    subject: String,
    text: String,
    html: String,
    message: Message,
}

/// The addresses that mail comes from and that replies go to.
#[derive(Clone, Debug)]
pub struct Sender {
    pub from: Mailbox,
    pub reply_to: Option<Mailbox>,
}

impl Mail {
    /// Builds a mail whose `Message-ID` depends only on its kind and on `object_id`. Returns `None` if `to` is not an
    /// address.
    pub fn new(
        sender: &Sender,
        to: &str,
        object_id: &str,
        content: &Content,
        templates: &Templates,
    ) -> Option<Mail> {
        let to: Address = to.parse().ok()?;
        let (text, html) = templates.render(content);
        let subject = content.subject.replace(char::is_control, " ");
        let automatic =
            HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
        let builder = Message::builder()
            .message_id(Some(format!("<{}.{object_id}@{}>", content.kind.name(), sender.from.email.domain())))
            .from(sender.from.clone())
            .to(Mailbox::new(None, to.clone()))
            .subject(&subject)
            .raw_header(automatic);
        let builder =
            sender.reply_to.iter().fold(builder, |builder, mailbox| builder.reply_to(mailbox.clone()));
        let mut message =
            builder.multipart(MultiPart::alternative_plain_html(text.clone(), html.clone())).ok()?;

        for (name, mailbox) in [("From", Some(&sender.from)), ("Reply-To", sender.reply_to.as_ref())] {
            if let Some(header) = mailbox.and_then(|mailbox| quoted_mailbox(name, mailbox)) {
                message.headers_mut().insert_raw(header);
            }
        }
        Some(Mail { to, subject, text, html, message })
    }
}

/// Returns the header for a name in printable ASCII. lettre encodes any punctuation as base64, which spam filters count.
fn quoted_mailbox(header: &'static str, mailbox: &Mailbox) -> Option<HeaderValue> {
    let name = mailbox.name.as_ref().filter(|name| name.bytes().all(|byte| matches!(byte, b' '..=b'~')))?;
    let value = format!("\"{}\" <{}>", name.replace('\\', "\\\\").replace('"', "\\\""), mailbox.email);
    // A line has at most 998 characters, and `=?` would be decoded.
    (value.len() < 900 && value.is_ascii() && !value.contains("=?")).then(|| {
        HeaderValue::dangerous_new_pre_encoded(HeaderName::new_from_ascii_str(header), value.clone(), value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_beyond_ascii_is_encoded() {
        let from = |name: &str| {
            let from = Mailbox::new(Some(name.to_owned()), "shop@example.org".parse().expect("an address"));
            let sender = Sender { reply_to: Some(from.clone()), from };
            let mail = Mail::new(&sender, "ann@example.org", "1", &Content::default(), &Templates::default());
            String::from_utf8(mail.expect("a mail").message.formatted()).expect("ASCII")
        };

        for header in ["From", "Reply-To"] {
            let expected = format!(r#"{header}: "Tom & \"Jerry\", Inc." <shop@example.org>"#);
            assert!(from(r#"Tom & "Jerry", Inc."#).lines().any(|line| line == expected));
        }
        assert!(from("Müller & Co").contains("From: =?utf-8?b?"));
    }

    #[test]
    fn buyers_text_stays_text() {
        let sender = Sender { from: "Shop <shop@example.org>".parse().expect("a mailbox"), reply_to: None };
        let attack = "x\r\nBcc: eve@example.org\r\n\r\n<script>{{ 7 * 7 }}";
        let facts = vec![Row { label: "Ship to".to_owned(), value: attack.to_owned() }];
        let content = Content { subject: attack.to_owned(), facts, ..Content::default() };
        let build = |to| Mail::new(&sender, to, "1", &content, &Templates::default());
        let mail = build("ann@example.org").expect("a mail");
        let raw = String::from_utf8(mail.message.formatted()).expect("ASCII");
        let (headers, _) = raw.split_once("\r\n\r\n").expect("a body");
        assert!(
            headers.contains("Message-ID: <sign_in.1@example.org>") && !headers.contains("\nBcc"),
            "{headers}"
        );
        assert!(mail.html.contains("&lt;script&gt;{{ 7 * 7 }}") && !mail.html.contains("<script>"));
        assert!(mail.text.contains("<script>{{ 7 * 7 }}"));
        assert!(build("ann@example.org\r\nBcc: eve@example.org").is_none());
    }
}
