//! The rules for strings, and for metadata.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use engine::access_code::{EXPECTED_CODE, normalize};
use engine::limits::{METADATA_KEY_CHARS_MAX, METADATA_KEYS_MAX, METADATA_VALUE_CHARS_MAX};
use engine::storefront::ImageId;
use engine::{
    AccountName, ActivityText, AdjustmentReason, BuyerId, Country, Currency, CustomerId, EmailAddress,
    GroupId, ImageUrl, LongText, MerchantReference, MessageToBuyers, Metadata, MetadataPatch, OrderNote,
    PaymentMethod, PaymentReference, ProductId, ProductName, ReturnUrl, SignInId, SignInSecret, Sku,
    UnixMillis,
};
use http::Uri;
use serde::{Deserialize, Deserializer};
use utoipa::openapi::schema::ObjectBuilder;
use utoipa::openapi::{Object, RefOr, Schema};

use super::rule::{Content, Description, Fault, Rule, derived_rule};
use crate::parse_rfc3339;
use crate::schemas::{self, MULTILINE_PATTERN, SINGLE_LINE_PATTERN, VISIBLE_ASCII_PATTERN, string};
use crate::{ApiEnum, Word};

/// Maximum length of `host:port`. Every valid DNS name fits.
const PEER_ADDRESS_BYTES_MAX: usize = 300;
const EXPECTED_TIME: &str = "an RFC 3339 time with `Z` or an offset, like \"2026-11-27T18:00:00+01:00\"";

/// Schemes that are not accepted as links to a merchant's app. Most run code or read local data in the
/// buyer's browser.
const NON_APP_SCHEMES: [&str; 8] = ["http", "https", "ftp", "javascript", "vbscript", "data", "file", "blob"];

/// A [`Rule`] for a JSON string.
pub trait Text {
    type Valid;

    fn describe() -> Description;

    fn parse(text: &str) -> Option<Self::Valid>;

    /// Returns whether [`Clearable`] takes `text` for null.
    fn is_blank(text: &str) -> bool {
        text.is_empty()
    }
}

impl<T: Text> Rule for T {
    type Json = String;
    type Valid = T::Valid;

    fn describe() -> Description {
        T::describe()
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        String::deserialize(deserializer)
    }

    fn check(text: String) -> Result<T::Valid, Fault> {
        T::parse(&text).ok_or_else(Fault::default)
    }
}

/// Implements [`Text`]. Each entry has the schema, the text of errors, and the parser.
macro_rules! texts {
    ($($type:ty => $valid:ty { $schema:expr, $expected:expr, $parse:expr $(,)? })+) => {$(
        impl $crate::request::texts::Text for $type {
            type Valid = $valid;

            fn describe() -> $crate::request::rule::Description {
                $crate::request::rule::Description::new(utoipa::openapi::Object::from($schema), $expected)
            }

            fn parse(text: &str) -> Option<$valid> {
                let parse: fn(&str) -> Option<$valid> = $parse;
                parse(text)
            }
        }
    )+};
}
pub(super) use texts;

/// Implements [`Text`] for the engine's strings, which know their length and their description.
macro_rules! engine_texts {
    ($($type:ident: $pattern:expr $(, $example:literal)?;)+) => {
        texts! {$(
            $type => $type {
                schemas::bounded_string($pattern, $type::CHARS_MAX)$(.examples([$example]))?,
                $type::EXPECTED,
                |text| text.parse().ok(),
            }
        )+}
    };
}

engine_texts! {
    AccountName: VISIBLE_ASCII_PATTERN;
    ActivityText: SINGLE_LINE_PATTERN;
    AdjustmentReason: SINGLE_LINE_PATTERN;
    BuyerId: VISIBLE_ASCII_PATTERN, "alice";
    CustomerId: VISIBLE_ASCII_PATTERN;
    GroupId: schemas::NAME_PATTERN, "sample";
    LongText: MULTILINE_PATTERN;
    MerchantReference: SINGLE_LINE_PATTERN, "cart-77";
    MessageToBuyers: MULTILINE_PATTERN;
    OrderNote: MULTILINE_PATTERN;
    PaymentMethod: VISIBLE_ASCII_PATTERN, "pm_card_visa";
    PaymentReference: VISIBLE_ASCII_PATTERN;
    ProductId: schemas::PRODUCT_ID_PATTERN, "sample";
    ProductName: SINGLE_LINE_PATTERN;
    Sku: SINGLE_LINE_PATTERN;
}

/// The two differ only in their example, so that a body made of examples is valid.
pub struct StartTime;
pub struct EndTime;
/// A time whose schema has the format `date-time`, for which generators use their language's type.
pub struct DateTime;
/// A node's `host:port`.
pub struct PeerAddress;
pub struct Color;
/// A normalized code. It is a secret, so it has neither `Debug` nor `Display`.
#[derive(Clone)]
pub struct AccessCode(pub Box<str>);

texts! {
    String => String { string(), "a string", |text| Some(text.to_owned()) }
    StartTime => UnixMillis { time_schema("2026-11-27T18:00:00Z"), EXPECTED_TIME, parse_rfc3339 }
    EndTime => UnixMillis { time_schema("2026-11-29T18:00:00Z"), EXPECTED_TIME, parse_rfc3339 }
    DateTime => UnixMillis { schemas::time(), EXPECTED_TIME, parse_rfc3339 }
    ImageId => ImageId { string(), "an id from POST /v1/images", |text| text.parse().ok() }
    Color => [u8; 3] { string(), "a color like \"#0a7d55\" or \"rgb(10, 125, 85)\"", parse_color }
    Country => Country { string(), Country::EXPECTED, Country::from_code }
    Currency => Currency {
        string().pattern(Some("^[A-Za-z]{3}$")).examples(["usd"]),
        "a three-letter ISO 4217 code, like \"usd\" or \"EUR\"",
        |text| text.parse().ok(),
    }
    AccessCode => AccessCode {
        string().min_length(Some(1)).examples(["K7QM-2XWD-9HTB"]),
        EXPECTED_CODE,
        |text| normalize(text).map(|code| AccessCode(code.into())),
    }
    SignInId => SignInId { schemas::uuid(), "the `sign_in_id` that started the sign-in", |text| text.parse().ok() }
    SignInSecret => SignInSecret {
        string(),
        "a string with the code in the mail, or with the secret in its link",
        |text| text.replace(|c: char| c.is_whitespace() || c == '-', "").parse().ok(),
    }
    EmailAddress => EmailAddress {
        string().max_length(Some(EmailAddress::CHARS_MAX)).examples(["alice@shop.example"]),
        EmailAddress::EXPECTED,
        |text| text.parse().ok().filter(|_| has_name_and_domain(text)),
    }
    ImageUrl => ImageUrl {
        schemas::bounded_string("^(https?://.+)?$", ImageUrl::CHARS_MAX),
        ImageUrl::EXPECTED,
        // Shops' exports have URLs with spaces and non-ASCII characters, and browsers escape them.
        |text| text.parse().ok().filter(|_| is_http_url(&text.replace(|c: char| !c.is_ascii_graphic(), "_"))),
    }
    ReturnUrl => ReturnUrl {
        schemas::bounded_string("^[A-Za-z][A-Za-z0-9+.-]*:/[!-~]*$", ReturnUrl::CHARS_MAX)
            .examples(["https://shop.example/back"]),
        format!(
            "an http or https URL with a host, or an app's URL like \"myshop://paid\", of at most {} visible ASCII \
             characters",
            ReturnUrl::CHARS_MAX
        ),
        |text| text.parse().ok().filter(|_| is_http_url(text) || is_app_url(text)),
    }
    PeerAddress => String {
        string()
            .pattern(Some(r"^[!-~]+:[1-9]\d{0,4}$"))
            .max_length(Some(PEER_ADDRESS_BYTES_MAX))
            .examples(["10.0.0.4:9080"]),
        "the node's own peer address as host:port, with a port from 1 to 65535",
        |text| is_host_and_port(text).then(|| text.to_owned()),
    }
}

/// A text that people type, and so may surround with spaces.
pub struct Trimmed<T>(PhantomData<T>);

impl<T: Text> Text for Trimmed<T> {
    type Valid = T::Valid;

    fn describe() -> Description {
        T::describe()
    }

    fn parse(text: &str) -> Option<T::Valid> {
        T::parse(text.trim())
    }

    fn is_blank(text: &str) -> bool {
        text.trim().is_empty()
    }
}

derived_rule! {
    /// An optional text for which an empty string means null, because a form sends a field that was left blank.
    Clearable<T: Text> like Option<String> => Option<T::Valid> {
        fn describe() -> Description {
            let mut description = T::describe().or_null(", or null");
            if let RefOr::T(Schema::Object(schema)) = &mut description.schema {
                schema.min_length = None;
            }
            description
        }

        fn check(text: Option<String>) -> Result<Self::Valid, Fault> {
            Option::<T>::check(text.filter(|text| !T::is_blank(text)))
        }
    }
}

impl<T: ApiEnum> Rule for Word<T> {
    type Json = Word<T>;
    type Valid = T;

    fn describe() -> Description {
        Description::new(schemas::enum_of::<T>(), T::describe_valid_names())
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Word<T>, D::Error> {
        String::deserialize(deserializer).map(Word::new)
    }

    fn check(word: Word<T>) -> Result<T, Fault> {
        word.known().ok_or_else(Fault::default)
    }
}

/// Metadata as a client sends it.
pub type MetadataInput = BTreeMap<String, Option<String>>;

/// A key whose value is null is not stored.
impl Rule for Metadata {
    type Json = MetadataInput;
    type Valid = Metadata;

    fn describe() -> Description {
        let key = schemas::bounded_string(SINGLE_LINE_PATTERN, METADATA_KEY_CHARS_MAX).build();
        let schema = ObjectBuilder::new()
            .property_names(Some(key))
            .additional_properties(Some(describe_metadata_value().schema));
        let expected = format!(
            "an object with up to {METADATA_KEYS_MAX} keys and string values of up to {METADATA_VALUE_CHARS_MAX} \
             characters (quote numbers)"
        );

        Description {
            content: Content::Items(describe_metadata_value),
            ..Description::new(schema.build(), expected)
        }
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MetadataInput, D::Error> {
        MetadataInput::deserialize(deserializer)
    }

    fn check(input: MetadataInput) -> Result<Metadata, Fault> {
        let to_metadata = |entries: &[_]| {
            Metadata::from_sorted(entries)
                .map_err(|error| Fault { cause: Some(error.to_string()), ..Fault::default() })
        };

        // Validate the keys of `null` values too, although they are not stored.
        for (key, _) in input.iter().filter(|(_, value)| value.is_none()) {
            to_metadata(&[(key.as_str(), "")])?;
        }

        let entries = input.iter().filter_map(|(key, value)| Some((key.as_str(), value.as_deref()?)));
        to_metadata(&Vec::from_iter(entries))
    }
}

derived_rule! {
    /// Changes to metadata. Null deletes a key, or all of them.
    MetadataChanges like Option<Metadata> => MetadataPatch {
        fn describe() -> Description {
            Option::<Metadata>::describe()
        }

        fn check(input: Option<MetadataInput>) -> Result<MetadataPatch, Fault> {
            let Some(input) = input else { return Ok(MetadataPatch::Clear) };

            // `MetadataPatch::Merge` represents a deletion as an empty value.
            let changes = input.into_iter().map(|(key, value)| (key, Some(value.unwrap_or_default())));
            Metadata::check(changes.collect()).map(MetadataPatch::Merge)
        }
    }
}

fn describe_metadata_value() -> Description {
    let schema = string().pattern(Some(r"^[^\x00]*$")).max_length(Some(METADATA_VALUE_CHARS_MAX));
    let expected = format!("a string of up to {METADATA_VALUE_CHARS_MAX} characters (quote numbers)");
    Description::new(schema.build(), expected).or_null(", or null")
}

fn time_schema(example: &str) -> Object {
    let pattern = r"^\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$";
    string().pattern(Some(pattern)).examples([example]).build()
}

/// Reads `#rrggbb` or `#rgb`, with or without `#`, or `rgb(r, g, b)`.
pub fn parse_color(text: &str) -> Option<[u8; 3]> {
    let text = text.trim().to_ascii_lowercase();
    let channels: Vec<u8> = match text.strip_prefix("rgb(").and_then(|rest| rest.strip_suffix(')')) {
        Some(list) => {
            let numbers = list.split([',', ' ']).filter(|number| !number.is_empty());
            numbers.map(|number| number.parse().ok()).collect::<Option<_>>()?
        }
        None => match text.strip_prefix('#').unwrap_or(&text) {
            short if short.len() == 3 => {
                hex::decode(short.bytes().flat_map(|digit| [digit; 2]).collect::<Vec<_>>())
            }
            digits => hex::decode(digits),
        }
        .ok()?,
    };
    channels.try_into().ok()
}

fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_port_valid = port.parse::<u16>().is_ok_and(|port| port > 0) && !port.starts_with('+');
    is_port_valid
        && !host.is_empty()
        && text.len() <= PEER_ADDRESS_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Returns whether `text` has the form `name@host.domain`. The provider refuses the whole payment if its
/// receipt address is malformed.
fn has_name_and_domain(text: &str) -> bool {
    text.split_once('@').is_some_and(|(name, domain)| {
        let is_label =
            |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-');
        !name.is_empty() && domain.contains('.') && domain.split('.').all(is_label)
    })
}

/// Returns whether `url` is a link to an app, such as `myshop://paid`, without credentials. The scheme's
/// colon must be followed by a slash, so that `localhost:3000` is not mistaken for such a link.
fn is_app_url(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once(":/") else { return false };
    let is_scheme = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'));
    let authority = rest.strip_prefix('/').and_then(|rest| rest.split(['/', '?', '#']).next());
    is_scheme
        && !NON_APP_SCHEMES.iter().any(|other| scheme.eq_ignore_ascii_case(other))
        && !authority.is_some_and(|authority| authority.contains('@'))
}

/// Returns whether `url` is an HTTP or HTTPS URL with a host and, if it has one, a valid port. Rejects URLs
/// with credentials, so that credentials never reach the payment provider.
fn is_http_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else { return false };
    let is_http = ["http", "https"].iter().any(|http| scheme.eq_ignore_ascii_case(http));
    let host = authority.host();
    let is_port_valid = authority.as_str().len() == host.len() || authority.port_u16().is_some();
    is_http && !host.is_empty() && !authority.as_str().contains('@') && is_port_valid
}
