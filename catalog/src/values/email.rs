//! Reads email addresses, for sign-ins, checkouts, lists of buyers and mail alike.

use engine::EmailAddress;

/// Returns the address as a mail server needs it, with the domain in lower-case ASCII. Returns `None` if `text`
/// is not one address that every server accepts.
pub fn parse_address(text: &str) -> Option<EmailAddress> {
    let (name, domain) = text.trim().split_once('@')?;
    // Some servers relay `user%host` and `host!user` to another domain, which would evade the domain lists.
    let is_atom = |atom: &str| {
        !atom.is_empty()
            && atom.bytes().all(|c| c.is_ascii_alphanumeric() || b"#$&'*+-/=?^_`{|}~".contains(&c))
    };
    if name.len() > 64 || !name.split('.').all(is_atom) {
        return None;
    }
    format!("{name}@{}", ascii_domain(domain)?).parse().ok()
}

/// Returns a mail domain in lower-case ASCII, or `None` if `text` is not one.
pub fn ascii_domain(text: &str) -> Option<String> {
    let domain = idna::domain_to_ascii_strict(text).ok()?;
    let (_, top_level) = domain.rsplit_once('.')?;
    top_level.starts_with(|c: char| c.is_ascii_alphabetic()).then_some(domain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn international_domain_is_converted() {
        assert_eq!(parse_address(" Pat@Bücher.example ").as_deref(), Some("Pat@xn--bcher-kva.example"));
    }

    #[test]
    fn text_that_is_not_one_address_is_refused() {
        for text in [
            "",
            "ann",
            "ann@localhost",
            "ann@127.0.0.1",
            "ann@example.org.",
            "ann..lee@example.org",
            "jörg@example.org",
            "Ann <ann@example.org>",
            "ann@example.org, bob@example.org",
            "ann@example.org\r\nBcc: bob@example.org",
            "ann%blocked.example@example.org",
            "\"ann\"@example.org",
        ] {
            assert_eq!(parse_address(text), None, "{text:?}");
        }
    }
}
