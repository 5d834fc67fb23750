//! Access to headers that must not be repeated, and cheap header values.

use std::sync::LazyLock;

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use super::problem::Problem;

macro_rules! known_headers {
    ($($variant:ident = $name:literal,)*) => {
        /// A header that every attempt is checked for.
        #[derive(Clone, Copy)]
        pub(crate) enum Known {
            $($variant,)*
        }

        impl Known {
            const COUNT: usize = [$($name,)*].len();

            fn from_name(name: &str) -> Option<Known> {
                match name {
                    $($name => Some(Known::$variant),)*
                    _ => None,
                }
            }

            fn name(self) -> &'static HeaderName {
                static NAMES: [HeaderName; Known::COUNT] = [$(HeaderName::from_static($name),)*];
                &NAMES[self as usize]
            }
        }
    };
}

known_headers! {
    Authorization = "authorization",
    BuyerId = "buyer-id",
    ContentEncoding = "content-encoding",
    ContentType = "content-type",
    Cookie = "cookie",
    Host = "host",
    IdempotencyKey = "idempotency-key",
    RequestId = "x-request-id",
    TransferEncoding = "transfer-encoding",
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Occurrences<'a> {
    pub(crate) first: Option<&'a HeaderValue>,
    is_repeated: bool,
}

impl<'a> Occurrences<'a> {
    fn find(headers: &'a HeaderMap, name: &HeaderName) -> Occurrences<'a> {
        let mut values = headers.get_all(name).iter();
        Occurrences { first: values.next(), is_repeated: values.next().is_some() }
    }

    /// Returns the value of a header that was sent exactly once.
    pub(crate) fn only(self) -> Option<&'a HeaderValue> {
        self.first.filter(|_| !self.is_repeated)
    }
}

/// The headers of a request.
pub(crate) trait Headers {
    fn all(&self) -> &HeaderMap;

    fn find(&self, header: Known) -> Occurrences<'_>;

    /// Like [`single_header_value`].
    #[inline]
    fn single(&self, header: Known, expected: &str) -> Result<Option<&HeaderValue>, Problem> {
        let found = self.find(header);
        if found.is_repeated { Err(sent_twice(header.name(), expected)) } else { Ok(found.first) }
    }
}

impl Headers for HeaderMap {
    fn all(&self) -> &HeaderMap {
        self
    }

    fn find(&self, header: Known) -> Occurrences<'_> {
        Occurrences::find(self, header.name())
    }
}

/// Headers of which the [`Known`] ones were found in one pass, which is cheaper than a lookup for each.
pub(crate) struct ScannedHeaders<'a> {
    all: &'a HeaderMap,
    first: [Option<&'a HeaderValue>; Known::COUNT],
    is_repeated: [bool; Known::COUNT],
}

impl<'a> ScannedHeaders<'a> {
    pub(crate) fn new(all: &'a HeaderMap) -> ScannedHeaders<'a> {
        let mut scanned = ScannedHeaders { all, first: [None; _], is_repeated: [false; _] };
        for (name, value) in all {
            let Some(header) = Known::from_name(name.as_str()) else { continue };
            match &mut scanned.first[header as usize] {
                first @ None => *first = Some(value),
                Some(_) => scanned.is_repeated[header as usize] = true,
            }
        }
        scanned
    }
}

impl Headers for ScannedHeaders<'_> {
    fn all(&self) -> &HeaderMap {
        self.all
    }

    fn find(&self, header: Known) -> Occurrences<'_> {
        Occurrences { first: self.first[header as usize], is_repeated: self.is_repeated[header as usize] }
    }
}

/// Returns the header's value, if present. Rejects a repeated header, because it is ambiguous. The error
/// message describes a valid value as `expected`.
pub(crate) fn single_header_value<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
    expected: &str,
) -> Result<Option<&'a HeaderValue>, Problem> {
    let found = Occurrences::find(headers, name);
    if found.is_repeated { Err(sent_twice(name, expected)) } else { Ok(found.first) }
}

/// Like `HeaderValue::from`, which allocates twice. This allocates nothing for a small number.
pub(crate) fn number_value(number: u64) -> HeaderValue {
    static SMALL: LazyLock<Vec<String>> =
        LazyLock::new(|| (0..1_024).map(|it: u64| it.to_string()).collect());

    let text = usize::try_from(number).ok().and_then(|index| SMALL.get(index));
    text.map_or_else(|| number.into(), |text| HeaderValue::from_static(text))
}

#[cold]
fn sent_twice(name: &HeaderName, expected: &str) -> Problem {
    Problem::invalid_request(format!("the `{name}` header was sent twice; send it once, with {expected}"))
}
