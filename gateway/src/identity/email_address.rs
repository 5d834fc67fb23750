//! Turns an email address into the id of the buyer who signs in with it.

use engine::{BuyerId, EmailAddress};

pub(crate) const EMAIL_ID_PREFIX: &str = "email:";

/// Providers that deliver `name+tag` to `name`. Elsewhere, the two may be different people.
const DOMAINS_WITH_TAGS: [&str; 13] = [
    "gmail.com",
    "outlook.com",
    "hotmail.com",
    "live.com",
    "icloud.com",
    "me.com",
    "mac.com",
    "fastmail.com",
    "fastmail.fm",
    "proton.me",
    "protonmail.com",
    "protonmail.ch",
    "pm.me",
];

/// An address that mail can be sent to, and its buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BuyerAddress {
    pub(crate) buyer: BuyerId,
    /// As typed, but with the domain in lower-case ASCII.
    pub(crate) address: EmailAddress,
}

impl BuyerAddress {
    pub(crate) fn parse(text: &str) -> Option<BuyerAddress> {
        let (name, domain) = text.trim().split_once('@')?;
        let domain = ascii_domain(domain)?;
        // Some servers relay `user%host` and `host!user` to another domain, which would evade the domain lists.
        let is_atom = |atom: &str| {
            !atom.is_empty()
                && atom.bytes().all(|c| c.is_ascii_alphanumeric() || b"#$&'*+-/=?^_`{|}~".contains(&c))
        };
        if name.len() > 64 || !name.split('.').all(is_atom) {
            return None;
        }
        let address = format!("{name}@{domain}").parse().ok()?;
        let domain = if domain == "googlemail.com" { "gmail.com" } else { &domain };
        let mut name = name.to_ascii_lowercase();
        if DOMAINS_WITH_TAGS.contains(&domain) {
            name.truncate(name.find('+').unwrap_or(name.len()));
            name.truncate(name.trim_end_matches('.').len());
        }
        if domain == "gmail.com" {
            name.retain(|c| c != '.');
        }
        let buyer = format!("{EMAIL_ID_PREFIX}{name}@{domain}").parse().ok().filter(|_| !name.is_empty())?;
        Some(BuyerAddress { buyer, address })
    }

    /// Returns whether the address is at one of `domains` or at a subdomain.
    pub(crate) fn is_at(&self, domains: &[String]) -> bool {
        let mut hosts = [&*self.address, &*self.buyer].into_iter().filter_map(|text| text.rsplit('@').next());
        let is_within = |host: &str, domain: &str| {
            host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        hosts.any(|host| domains.iter().any(|domain| is_within(host, domain)))
    }
}

/// Returns the address in the id of a buyer who signed in by email.
pub fn address_of_buyer(buyer: &BuyerId) -> Option<&str> {
    buyer.strip_prefix(EMAIL_ID_PREFIX)
}

/// Returns a mail domain in lower-case ASCII, or `None` if `text` is not one.
pub fn ascii_domain(text: &str) -> Option<String> {
    let domain = idna::domain_to_ascii_strict(text).ok()?;
    let (_, top_level) = domain.rsplit_once('.')?;
    top_level.starts_with(|c: char| c.is_ascii_alphabetic()).then_some(domain)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn only_known_providers_are_folded() {
        for (typed, id) in [
            (" Ann.Lee+drop@GMail.com ", "annlee@gmail.com"),
            ("a.nn@googlemail.com", "ann@gmail.com"),
            ("Ann.Lee+drop@outlook.com", "ann.lee@outlook.com"),
            ("Ann.Lee+drop@example.org", "ann.lee+drop@example.org"),
            ("ann.lee@gmail.com.example.org", "ann.lee@gmail.com.example.org"),
            ("o'neil@Müller.example", "o'neil@xn--mller-kva.example"),
        ] {
            let parsed = BuyerAddress::parse(typed).expect(typed);
            assert_eq!(address_of_buyer(&parsed.buyer), Some(id));
        }
    }

    #[test]
    fn text_that_is_not_one_address_is_refused() {
        for text in [
            "",
            "ann",
            "ann@localhost",
            "ann@127.0.0.1",
            "ann@example.org.",
            "+tag@gmail.com",
            "ann..lee@example.org",
            "Ann <ann@example.org>",
            "ann@example.org, bob@example.org",
            "ann@example.org\r\nBcc: bob@example.org",
            "ann%blocked.example@example.org",
            "\"ann\"@example.org",
        ] {
            assert_eq!(BuyerAddress::parse(text), None, "{text:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Later mail goes to the address in the id, which must therefore lead to the same buyer.
        #[test]
        fn address_in_id_has_same_id(text in r"[aB.+%é ]{0,6}@(gmail\.com|Outlook\.com|[aü.\-]{1,4}\.org|\PC{0,8})") {
            if let Some(BuyerAddress { buyer, .. }) = BuyerAddress::parse(&text) {
                let again = address_of_buyer(&buyer).and_then(BuyerAddress::parse);
                prop_assert_eq!(again.map(|parsed| parsed.buyer), Some(buyer));
            }
        }
    }
}
