//! Turns an email address into the id of the buyer who signs in with it.

use engine::{BuyerId, EmailAddress};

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

/// Microsoft's country domains, which have tags too. Release 0.3.0 did not fold them.
const COUNTRY_DOMAINS: [(&str, &str); 3] = [
    (
        "outlook.",
        "at be cl co.id co.il co.nz co.th com.ar com.au com.br com.gr com.pe com.tr com.vn cz de dk es fr hu ie in it \
         jp kr lv my ph pt sa sg sk",
    ),
    (
        "hotmail.",
        "at be ca ch cl co.id co.il co.jp co.kr co.nz co.th co.uk co.za com.ar com.au com.br com.gr com.hk com.mx \
         com.pe com.tr com.tw com.vn cz de dk es fi fr gr hu ie it jp kr lv my nl no ph pt se sg sk",
    ),
    ("live.", "at be ca co.uk com.ar com.au com.mx de dk fr ie it jp nl no se"),
];

fn is_country_domain(domain: &str) -> bool {
    COUNTRY_DOMAINS.iter().any(|(prefix, endings)| {
        domain.strip_prefix(prefix).is_some_and(|ending| endings.split(' ').any(|it| it == ending))
    })
}

/// The buyer that an address or an id stands for. [`HandlerContext::resolve_buyers`] chooses between the two ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NamedBuyer {
    pub(crate) id: BuyerId,
    /// The id that release 0.3.0 gave the same address, if it differs.
    pub(crate) former_id: Option<BuyerId>,
}

/// An address that mail can be sent to, and its buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BuyerAddress {
    pub(crate) buyer: NamedBuyer,
    /// It reaches the buyer's mailbox, because a sign-in counts against that.
    pub(crate) address: EmailAddress,
}

impl BuyerAddress {
    pub(crate) fn parse(text: &str) -> Option<BuyerAddress> {
        let typed = catalog::email::parse_address(text)?;
        let lower_case = typed.to_ascii_lowercase();
        let (full_name, domain) = lower_case.split_once('@')?;
        let domain = if domain == "googlemail.com" { "gmail.com" } else { domain };
        let full_name = if domain == "gmail.com" { full_name.replace('.', "") } else { full_name.to_owned() };
        let has_tags = DOMAINS_WITH_TAGS.contains(&domain) || is_country_domain(domain);
        // `bea.+1` is not Bea's: no mailbox's name ends with a dot.
        let tagged = full_name.split_once('+').filter(|(name, _)| has_tags && !name.ends_with('.'));
        let (name, tag) = tagged.unwrap_or((&full_name, ""));
        if name.is_empty() {
            return None;
        }
        let id_of = |name| format!("{}{name}@{domain}", BuyerId::EMAIL_PREFIX).parse::<BuyerId>().ok();
        let id = id_of(name)?;
        let former_id = id_of(&full_name).filter(|former| *former != id && is_country_domain(domain));
        // A provider may refuse other tags, and the mail would then reach nobody.
        let is_plain_tag = tag.bytes().all(|c| c.is_ascii_alphanumeric() || b"._-".contains(&c));
        let address = if is_plain_tag { typed } else { id.email_address()?.parse().ok()? };
        Some(BuyerAddress { buyer: NamedBuyer { id, former_id }, address })
    }

    /// Returns whether the address is at one of `domains` or at a subdomain.
    pub(crate) fn is_at(&self, domains: &[String]) -> bool {
        let mut hosts =
            [&*self.address, &*self.buyer.id].into_iter().filter_map(|text| text.rsplit('@').next());
        let is_within = |host: &str, domain: &str| {
            host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        hosts.any(|host| domains.iter().any(|domain| is_within(host, domain)))
    }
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
            ("Ann+drop@hotmail.co.uk", "ann@hotmail.co.uk"),
            ("ann+drop@outlook.de", "ann@outlook.de"),
            ("ann+drop@outlook.example", "ann+drop@outlook.example"),
            ("Ann.Lee+drop@example.org", "ann.lee+drop@example.org"),
            ("ann.lee@gmail.com.example.org", "ann.lee@gmail.com.example.org"),
            ("o'neil@Müller.example", "o'neil@xn--mller-kva.example"),
        ] {
            let parsed = BuyerAddress::parse(typed).expect(typed);
            assert_eq!(parsed.buyer.id.email_address(), Some(id));
        }
    }

    #[test]
    fn sign_in_counts_only_against_the_mailbox_that_gets_its_mail() {
        for (typed, id, recipient) in [
            ("bea.+1@outlook.com", "bea.+1@outlook.com", "bea.+1@outlook.com"),
            ("bea+{|}@outlook.com", "bea@outlook.com", "bea@outlook.com"),
            ("Bea+drop@outlook.com", "bea@outlook.com", "Bea+drop@outlook.com"),
            ("bea.+1@gmail.com", "bea@gmail.com", "bea.+1@gmail.com"),
        ] {
            let BuyerAddress { buyer, address } = BuyerAddress::parse(typed).expect(typed);
            assert_eq!((buyer.id.email_address(), &*address), (Some(id), recipient));
        }
        assert_eq!(BuyerAddress::parse("+tag@gmail.com"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Later mail goes to the address in the id, which must therefore lead to the same buyer.
        #[test]
        fn address_in_id_has_same_id(text in r"[aB.+%é ]{0,6}@(gmail\.com|Outlook\.com|[aü.\-]{1,4}\.org|\PC{0,8})") {
            if let Some(BuyerAddress { buyer, .. }) = BuyerAddress::parse(&text) {
                let again = buyer.id.email_address().and_then(BuyerAddress::parse);
                prop_assert_eq!(again.map(|parsed| parsed.buyer.id), Some(buyer.id));
            }
        }
    }
}
