//! Validated string types with a bounded length and a restricted character set.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Bound, Deref, RangeInclusive};
use std::str::FromStr;

use bincode::de::read::Reader;
use bincode::de::{Decode, Decoder};
use bincode::enc::write::Writer;
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};
use smol_str::SmolStr;

use super::feature::Feature;

/// The error returned when a string is not valid for its type.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{expected}")]
pub struct InvalidText {
    /// A description of the expected format.
    pub expected: &'static str,
}

/// Declares a validated string type from its length range, allowed characters and their description.
macro_rules! validated_string {
    ($(#[$doc:meta])* $name:ident, $length:expr, $allowed:expr, $expected:literal) => {
        sensitive_string!($(#[$doc])* $name, $length, $allowed, $expected);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }
    };
}

/// Like `validated_string!`, for sensitive strings: implements neither `Display` nor `Debug`.
macro_rules! sensitive_string {
    ($(#[$doc:meta])* $name:ident, $length:expr, $allowed:expr, $expected:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(SmolStr);

        impl $name {
            /// A human-readable description of the valid values.
            pub const EXPECTED: &'static str = $expected;
            pub const CHARS_MAX: usize = *($length).end();

            /// Validates `text`.
            ///
            /// # Errors
            /// Returns [`InvalidText`] if the length or a character is not allowed.
            pub fn new(text: &str) -> Result<$name, InvalidText> {
                if is_valid(text, &$length, $allowed) {
                    Ok($name(SmolStr::new(text)))
                } else {
                    Err(InvalidText { expected: $expected })
                }
            }
        }

        impl Deref for $name {
            type Target = str;

            fn deref(&self) -> &str {
                &self.0
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidText;

            fn from_str(text: &str) -> Result<$name, InvalidText> {
                $name::new(text)
            }
        }

        impl Encode for $name {
            fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
                encode(encoder, &self.0)
            }
        }

        impl<C> Decode<C> for $name {
            fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<$name, DecodeError> {
                decode(decoder, $name::new)
            }
        }

        bincode::impl_borrow_decode!($name);
    };
}

fn is_valid(text: &str, length: &RangeInclusive<usize>, allowed: impl Fn(char) -> bool) -> bool {
    // Fast path: ASCII needs no UTF-8 decoding. Without an early exit, the loop is vectorized.
    if text.bytes().fold(true, |is_valid, byte| is_valid & byte.is_ascii() & allowed(char::from(byte))) {
        length.contains(&text.len())
    } else {
        length.contains(&text.chars().count()) && text.chars().all(allowed)
    }
}

/// Like bincode's encoding, without a call for the length of a short string.
fn encode<E: Encoder>(encoder: &mut E, text: &str) -> Result<(), EncodeError> {
    let Ok(length @ ..super::decode::U16_TAG) = u8::try_from(text.len()) else { return text.encode(encoder) };
    encoder.writer().write(&[length])?;
    encoder.writer().write(text.as_bytes())
}

/// Decodes a string without allocating a `String`: validates the bytes in place and copies them once.
fn decode<T, D: Decoder>(
    decoder: &mut D,
    parse: impl Fn(&str) -> Result<T, InvalidText>,
) -> Result<T, DecodeError> {
    let length = super::decode::u64(decoder)?;
    let length = usize::try_from(length).map_err(|_| DecodeError::OutsideUsizeRange(length))?;
    let Some(bytes) = decoder.reader().peek_read(length) else {
        return Err(DecodeError::UnexpectedEnd { additional: length });
    };
    let text = str::from_utf8(bytes).map_err(|inner| DecodeError::Utf8 { inner })?;
    let text = parse(text).map_err(|error| DecodeError::OtherString(error.to_string()))?;
    decoder.reader().consume(length);
    Ok(text)
}

validated_string!(
    /// A product's id, chosen by the merchant. The part before the first dot is the product's group.
    ProductId,
    1..=64,
    |c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-'),
    "1 to 64 characters of A-Z a-z 0-9 _ . -"
);

validated_string!(
    /// A product group: the part of a [`ProductId`] before the first dot.
    GroupId,
    1..=64,
    |c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'),
    "1 to 64 characters of A-Z a-z 0-9 _ - (the part of a product id before the first dot)"
);

validated_string!(
    /// A quota's name, which is unique in its group.
    QuotaName,
    1..=64,
    |c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'),
    "1 to 64 characters of A-Z a-z 0-9 _ -"
);

validated_string!(
    /// The name of a set of access codes, which is unique in its group.
    CodeSetName,
    1..=64,
    |c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'),
    "1 to 64 characters of A-Z a-z 0-9 _ -"
);

validated_string!(
    /// The merchant's stock keeping unit. Several products may have the same SKU.
    Sku,
    1..=255,
    |c| !c.is_control(),
    "1 to 255 characters of text without control characters"
);

validated_string!(
    /// Plain text that may span several lines.
    LongText,
    1..=20_000,
    |c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'),
    "1 to 20000 characters of text without control characters other than line breaks and tabs"
);

validated_string!(
    /// An operator's plain-text message to waiting buyers.
    MessageToBuyers,
    1..=1_000,
    |c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'),
    "1 to 1000 characters of text without control characters other than line breaks and tabs"
);

validated_string!(
    /// The URL of a product image. The HTTP layer, not this type, checks the scheme and the host.
    ImageUrl,
    1..=2048,
    |c| !c.is_control(),
    "an http or https URL of at most 2048 characters"
);

validated_string!(
    /// An origin or a path pattern of a gate.
    UrlPart,
    1..=200,
    |c| !c.is_control(),
    "1 to 200 characters without control characters"
);

validated_string!(
    /// An opaque buyer id.
    BuyerId,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);

validated_string!(
    /// The merchant's own id for a reservation, such as a cart id or an order number.
    MerchantReference,
    1..=255,
    |c| !c.is_control(),
    "1 to 255 characters of text without control characters"
);

validated_string!(
    /// What staff note about an order.
    OrderNote,
    1..=1_000,
    |c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'),
    "1 to 1000 characters of text without control characters other than line breaks and tabs"
);

validated_string!(
    /// A field of an entry in the activity log.
    ActivityText,
    1..=100,
    |c| !c.is_control(),
    "1 to 100 characters of text without control characters"
);

validated_string!(
    /// A product's display name.
    ProductName,
    1..=200,
    |c| !c.is_control(),
    "1 to 200 characters of text without control characters"
);

validated_string!(
    /// An operator's reason for a manual change.
    AdjustmentReason,
    1..=200,
    |c| !c.is_control(),
    "1 to 200 characters of text without control characters"
);

validated_string!(
    /// A payment's id in the system that collected it. It can hold any [`IntentId`].
    PaymentReference,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);

validated_string!(
    /// The configured name of one of the merchant's accounts at the payment provider.
    AccountName,
    1..=64,
    |c| c.is_ascii_graphic(),
    "1 to 64 visible ASCII characters"
);

validated_string!(
    /// The name of a consumer of a shard's event outbox.
    ConsumerName,
    1..=64,
    |c| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | '-'),
    "1 to 64 characters of a-z 0-9 _ -"
);

validated_string!(
    /// The provider's id for a card or other payment method.
    PaymentMethod,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);

validated_string!(
    /// The URL to which the payment provider sends a buyer back after authentication.
    ReturnUrl,
    1..=2048,
    |c| c.is_ascii_graphic(),
    "a URL of 1 to 2048 visible ASCII characters"
);

validated_string!(
    /// The provider's id for a payment intent.
    IntentId,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);

validated_string!(
    /// The provider's id for a refund.
    ProviderRefundId,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);

validated_string!(
    /// The provider's id for a webhook event.
    ProviderEventId,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);

validated_string!(
    /// The provider's or the bank's code for a failure, such as a card decline or a rejected refund.
    ProviderErrorCode,
    1..=64,
    |c| c.is_ascii_graphic(),
    "1 to 64 visible ASCII characters"
);

validated_string!(
    /// The provider's id for a customer, who owns saved payment methods.
    CustomerId,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);
validated_string!(
    /// The provider's id for a dispute.
    DisputeId,
    1..=255,
    |c| c.is_ascii_graphic(),
    "1 to 255 visible ASCII characters"
);
validated_string!(
    /// A dispute's status or reason, as the provider spells it.
    DisputeCode,
    1..=64,
    |c| c.is_ascii_graphic(),
    "1 to 64 visible ASCII characters"
);
validated_string!(
    /// An upper-case ISO 3166-1 code, or `*`.
    Country,
    1..=2,
    |c| c.is_ascii_uppercase() || c == '*',
    "a two-letter ISO 3166-1 country code, like DE"
);
validated_string!(
    /// A lower-case language tag.
    Language,
    2..=16,
    |c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-',
    "a language tag, like de or pt-br"
);
sensitive_string!(
    /// The code of a sign-in, or the secret in its link.
    SignInSecret,
    1..=64,
    |c| c.is_ascii_alphanumeric(),
    "the code from the mail"
);
sensitive_string!(
    /// A buyer's email address. It is personal data, so `Debug` redacts it. The HTTP layer checks its syntax.
    EmailAddress,
    3..=254,
    |c| !c.is_control() && !c.is_whitespace(),
    "an email address of at most 254 characters"
);
sensitive_string!(
    /// The action that the buyer must complete, such as 3-D Secure. It is a JSON object that is passed to the
    /// client unchanged. Anyone who has it can continue the payment as the buyer, so `Debug` redacts it.
    NextAction,
    1..=8192,
    |c| !c.is_control(),
    "1 to 8192 characters of JSON without control characters"
);

impl fmt::Debug for EmailAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

impl fmt::Debug for SignInSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

/// The codes of ISO 3166-1, and `XK` for Kosovo. Apply depends on this list, so a change needs a new state
/// machine version.
const COUNTRY_CODES: &str = "\
    AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW \
    BY BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI \
    FJ FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN \
    IO IQ IR IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME \
    MF MG MH MK ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF \
    PG PH PK PL PM PN PR PS PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV \
    SX SY SZ TC TD TF TG TH TJ TK TL TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK \
    YE YT ZA ZM ZW";

impl Country {
    pub const ANY: Country = Country(SmolStr::new_inline("*"));

    /// Returns the country with this code, in any letter case. Also reads the EU's codes `UK` and `EL`.
    pub fn from_code(code: &str) -> Option<Country> {
        let known = COUNTRY_CODES.split(' ').map(|code| (code, code)).chain([("UK", "GB"), ("EL", "GR")]);
        let mut matches = known.filter(|(name, _)| name.eq_ignore_ascii_case(code));
        matches.next().map(|(_, code)| Country(SmolStr::new(code)))
    }
}

impl fmt::Debug for NextAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

impl ProductId {
    /// Returns the id of the product's group, which is the part before the first dot. The products of a group
    /// share a shard and an optional per-buyer limit.
    pub fn group(&self) -> &str {
        // Ids are too short for `split` to pay off.
        self.bytes().position(|byte| byte == b'.').map_or(self, |dot| &self[..dot])
    }
}

impl GroupId {
    /// Iterates over this group's entries in `products`, in id order, starting after the id `after`.
    pub fn products_in<'a, T>(
        &'a self,
        products: &'a BTreeMap<ProductId, T>,
        after: Option<&ProductId>,
    ) -> impl Iterator<Item = &'a T> + use<'a, T> {
        products_in_group(self, products, after)
    }
}

/// Like [`GroupId::products_in`].
pub(crate) fn products_in_group<'a, T>(
    group: &'a str,
    products: &'a BTreeMap<ProductId, T>,
    after: Option<&ProductId>,
) -> impl Iterator<Item = &'a T> + use<'a, T> {
    // A group's ids are not contiguous: `shoe-red` sorts between `shoe` and `shoe.42`.
    let after = after.map_or("", |id| id);
    let product_named_like_group = products.get(group).filter(|_| group > after);
    let prefix = format!("{group}.");
    let start =
        if after < prefix.as_str() { Bound::Included(prefix.as_str()) } else { Bound::Excluded(after) };
    let dotted_ids = products.range::<str, _>((start, Bound::Unbounded));
    product_named_like_group
        .into_iter()
        .chain(dotted_ids.take_while(move |(id, _)| id.group() == group).map(|(_, member)| member))
}

/// Creates the product id with the same text as the group id.
impl From<&GroupId> for ProductId {
    fn from(group: &GroupId) -> ProductId {
        ProductId(group.0.clone())
    }
}

/// Returns the [state machine version](crate::MAX_STATE_MACHINE_VERSION) needed to decode a [`BuyerId`] or a
/// [`MerchantReference`]. Version 1 limits both to 64 characters.
pub(super) fn state_machine_version_for_id(id: Option<&str>) -> u16 {
    Feature::LongIds.version_if(id.is_some_and(|id| id.len() > 64 && id.chars().count() > 64))
}

/// This conversion needs no validation because both types have the same limits.
impl From<&IntentId> for PaymentReference {
    fn from(intent: &IntentId) -> PaymentReference {
        PaymentReference(intent.0.clone())
    }
}

/// The placeholder that replaces a buyer's id when the buyer's personal data is erased.
const ERASED_BUYER: &str = "[erased]";

impl BuyerId {
    /// Precedes the address in the id of a buyer who signs in by email.
    pub const EMAIL_PREFIX: &str = "email:";

    /// Returns the address of a buyer who signs in by email.
    pub fn email_address(&self) -> Option<&str> {
        self.strip_prefix(BuyerId::EMAIL_PREFIX)
    }

    /// If the id is an address, returns it in lower case and without its `+tag`. Draws compare the results, so a change
    /// needs a new rules version.
    pub fn mailbox(&self) -> Option<String> {
        let id: &str = self;
        let (name, domain) = self.email_address().unwrap_or(id).rsplit_once('@')?;
        let untagged = name.split('+').next().filter(|untagged| !untagged.is_empty()).unwrap_or(name);
        Some(format!("{untagged}@{domain}").to_ascii_lowercase())
    }

    /// If the id is a Gmail address, returns its mailbox without the dots that Gmail ignores. Draws compare these too.
    pub fn gmail_mailbox(&self) -> Option<String> {
        let mailbox = self.mailbox()?;
        let name = mailbox.strip_suffix("@gmail.com").or(mailbox.strip_suffix("@googlemail.com"))?;
        Some(format!("{}@gmail.com", name.replace('.', "")))
    }

    /// Returns whether the id is an address at `domain` or at one of its subdomains. Gmail's two domains are one.
    pub fn is_at_domain(&self, domain: &str) -> bool {
        if matches!(domain, "gmail.com" | "googlemail.com") && self.gmail_mailbox().is_some() {
            return true;
        }

        let own = self.rsplit_once('@').map_or("", |(_, own)| own.trim_end_matches('.'));
        let parts = own.len().checked_sub(domain.len()).and_then(|start| own.split_at_checked(start));
        parts.is_some_and(|(sub, rest)| {
            rest.eq_ignore_ascii_case(domain) && (sub.is_empty() || sub.ends_with('.'))
        })
    }

    /// Returns the placeholder id. All records of erased buyers carry this id, so no client may use it.
    pub fn erased() -> BuyerId {
        BuyerId::new(ERASED_BUYER).expect("the placeholder is a valid id")
    }

    pub fn is_erased(&self) -> bool {
        &**self == ERASED_BUYER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn product_id_is_validated() {
        assert!(ProductId::new("sneaker.42-blue_x").is_ok());
        assert!(ProductId::new(&"a".repeat(64)).is_ok());
        for invalid in ["", "a b", "ä", "a/b", &"a".repeat(65)] {
            assert!(ProductId::new(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn length_counts_characters_not_bytes() {
        assert!(MerchantReference::new(&"é".repeat(255)).is_ok());
        assert!(MerchantReference::new(&"é".repeat(256)).is_err());
    }

    #[test]
    fn group_ends_at_first_dot() {
        let group = |id: &str| ProductId::new(id).expect("valid id").group().to_owned();
        assert_eq!(group("sneaker.42.blue"), "sneaker");
        assert_eq!(group("iphone-17"), "iphone-17");
        assert_eq!(group(".x"), "");
    }

    #[test]
    fn next_action_debug_is_redacted() {
        let action = NextAction::new(r#"{"client_secret":"pi_1_secret_2"}"#).expect("valid action");
        assert!(!format!("{action:?}").contains("secret"));
    }

    #[test]
    fn decoding_validates_text() {
        let bytes = crate::codec::encode(&"no spaces".to_owned());
        assert!(crate::codec::decode::<BuyerId>(&bytes).is_err());
    }
}
