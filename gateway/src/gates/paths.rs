//! Decides which requests need a pass.
//!
//! Sites disagree on how to normalize a path, so no normal form is safe. A path that some site could read as another
//! one is always protected. Otherwise, protection matches generously and a bypass only literally.

use std::borrow::Cow;

use engine::types::gate::GateSettings;
use engine::types::text::UrlPart;
use percent_encoding::percent_decode;

pub(super) struct PathRules {
    protected: Vec<Pattern>,
    bypassed: Vec<Pattern>,
    exits: Vec<Pattern>,
}

#[derive(Debug, PartialEq)]
pub(super) struct PathClass {
    pub(super) is_protected: bool,
    pub(super) is_exit: bool,
}

/// A path with everything below it, and optionally a query.
pub(super) struct Pattern {
    segments: Vec<String>,
    query: Option<String>,
}

impl PathRules {
    pub(super) fn new(settings: &GateSettings) -> PathRules {
        let lower_case = |texts: &[UrlPart]| {
            texts.iter().filter_map(|text| Pattern::parse(text)).map(Pattern::into_lower_case).collect()
        };
        PathRules {
            protected: lower_case(&settings.protected_paths),
            bypassed: settings.bypassed_paths.iter().filter_map(|text| Pattern::parse(text)).collect(),
            exits: lower_case(&settings.exit_paths),
        }
    }

    /// `uri` is a path and a query, as the client sent them.
    pub(super) fn classify(&self, uri: &[u8]) -> PathClass {
        let (path, query) =
            memchr::memchr(b'?', uri).map_or((uri, &[][..]), |at| (&uri[..at], &uri[at + 1..]));
        let Some(path) = decode_plain(path) else {
            return PathClass { is_protected: !self.protected.is_empty(), is_exit: false };
        };
        let lower_case = path.to_lowercase();
        let protection = self
            .protected
            .iter()
            .filter(|it| it.resembles(&lower_case, query, glob_or_stem))
            .map(Pattern::precision)
            .max();
        let is_bypassed = |precision| {
            self.bypassed.iter().any(|it| it.precision() >= precision && it.matches(&path, query))
        };
        PathClass {
            is_protected: protection.is_some_and(|precision| !is_bypassed(precision)),
            is_exit: self.exits.iter().any(|it| it.resembles(&lower_case, query, glob)),
        }
    }

    /// Returns whether `uri` is a file that any site serves to robots, and that only `/` protects.
    pub(super) fn is_well_known(&self, uri: &[u8]) -> bool {
        let is_named = |path: &str| {
            self.protected.iter().any(|it| !it.segments.is_empty() && it.resembles(path, &[], glob_or_stem))
        };
        // A query is not plain.
        (uri == b"/robots.txt" || uri.starts_with(b"/.well-known/"))
            && decode_plain(uri).is_some_and(|path| !is_named(&path.to_lowercase()))
    }
}

impl Pattern {
    pub(super) fn parse(text: &str) -> Option<Pattern> {
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        let path = decode_plain(path.as_bytes())?;
        // Everything below a path matches anyway, and `/checkout/*` is meant to cover `/checkout`.
        let path = path.strip_suffix("/*").or(path.strip_suffix("/**")).unwrap_or(&path);
        (!path.contains("**")).then(|| Pattern {
            segments: segments(path).map(str::to_owned).collect(),
            query: (!query.is_empty()).then(|| query.to_owned()),
        })
    }

    fn into_lower_case(self) -> Pattern {
        Pattern { segments: self.segments.iter().map(|it| it.to_lowercase()).collect(), ..self }
    }

    /// Of a protected and a bypassed pattern, the more precise one wins.
    fn precision(&self) -> (bool, usize) {
        (self.query.is_some(), self.segments.len())
    }

    fn starts<'a>(
        &self,
        path: &mut impl Iterator<Item = &'a str>,
        is_match: impl Fn(&str, &str) -> bool,
    ) -> bool {
        self.segments.iter().all(|pattern| path.next().is_some_and(|segment| is_match(pattern, segment)))
    }

    fn matches(&self, path: &str, query: &[u8]) -> bool {
        let mut path = segments(path);
        self.starts(&mut path, glob)
            && self.query.as_ref().is_none_or(|it| {
                path.next().is_none() && str::from_utf8(query).is_ok_and(|query| glob(it, query))
            })
    }

    /// Also accepts `/index.php/cart` for `/cart`, and the parameters anywhere in the query.
    fn resembles(&self, path: &str, query: &[u8], is_match: fn(&str, &str) -> bool) -> bool {
        let has_parameter = |(name, value): (Cow<'_, str>, Cow<'_, str>)| {
            query.split(|&byte| byte == b';').flat_map(form_urlencoded::parse).any(|(key, text)| {
                glob(&parameter_name(&name), &parameter_name(&key))
                    && (value.is_empty() || glob(&value.to_lowercase(), &text.trim().to_lowercase()))
            })
        };
        (self.starts(&mut segments(path), is_match)
            || self.starts(&mut segments(path).filter(|it| !it.ends_with(".php")), is_match))
            && self.query.as_ref().is_none_or(|it| form_urlencoded::parse(it.as_bytes()).all(has_parameter))
    }
}

fn segments(path: &str) -> impl Iterator<Item = &str> {
    path.get(1..).unwrap_or_default().split_terminator('/')
}

/// Folds the spellings that PHP reads as one name.
fn parameter_name(key: &str) -> String {
    let key = key.trim_start().split('\0').next().unwrap_or_default();
    let array = key.split_once('[').filter(|(_, index)| index.contains(']'));
    array.map_or(key, |(name, _)| name).replace([' ', '.', '['], "_").to_lowercase()
}

/// Decodes a path, unless sites could disagree on its segments.
fn decode_plain(raw: &[u8]) -> Option<Cow<'_, str>> {
    let path = percent_decode(raw).decode_utf8().ok()?;
    let slash_count = |bytes| memchr::memchr_iter(b'/', bytes).count();
    let is_plain = path.starts_with('/')
        && (path.len() == raw.len() || slash_count(raw) == slash_count(path.as_bytes()))
        && !path
            .bytes()
            .any(|byte| byte.is_ascii_control() || matches!(byte, b'\\' | b';' | b'%' | b'?' | b'#'))
        && segments(&path).all(|it| !matches!(it.as_bytes(), [] | [b' ', ..] | [.., b'.' | b' ']));
    is_plain.then_some(path)
}

/// Also accepts `cart.json` for `cart`.
fn glob_or_stem(pattern: &str, segment: &str) -> bool {
    glob(pattern, segment) || segment.split_once('.').is_some_and(|(stem, _)| glob(pattern, stem))
}

/// `*` stands for any text.
fn glob(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
    between
        .and_then(|text| middle.split('*').try_fold(text, |text, part| Some(text.split_once(part)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn rules(protected: &str, bypassed: &str) -> PathRules {
        let list = |text: &str| text.split_whitespace().map(|it| it.parse().expect("short")).collect();
        PathRules::new(&GateSettings {
            protected_paths: list(protected),
            bypassed_paths: list(bypassed),
            ..GateSettings::default()
        })
    }

    #[track_caller]
    fn assert_all(rules: &PathRules, is_protected: bool, uris: &str) {
        for uri in uris.split_whitespace() {
            assert_eq!(rules.classify(uri.as_bytes()).is_protected, is_protected, "{uri}");
        }
    }

    #[test]
    fn every_spelling_of_a_protected_path_is_protected() {
        let rules = rules("/Checkout/* /größe /*/cart /?add-to-cart", "/assets");
        assert_all(
            &rules,
            true,
            r"/checkout /checkout/ /checkout/pay //checkout /CHECKOUT /%63heckout /%2563heckout /./checkout
            /assets/../checkout /assets/%2e%2E/checkout /assets/..%2fcheckout /assets/..;/checkout /assets\..\checkout
            /checkout;x /checkout. /checkout%20 /checkout%00 /checkout#x /checkout.json /index.php/checkout
            /checkout?/assets /%c0%afcheckout http://shop/checkout checkout /GR%C3%96%C3%9FE /de/cart
            /?add-to-cart=1 /?x;add-to-cart /blog?x=1&%61dd-to-cart[]=1 /assets/missing?+add-to-cart=1",
        );
        assert_all(&rules, false, "/ /blog/ /checkouts /blog?next=/checkout /assets/a%20b.css /cart");
    }

    #[test]
    fn bypass_matches_only_literally() {
        let rules = rules("/ /blog/shop", "/assets/ /blog /*.ico /?wc-api=stripe /hook?id=*");
        assert_all(
            &rules,
            false,
            "/assets /assets/app.css?v=2 /blog/1 /favicon.ico /?wc-api=stripe /hook?id=7",
        );
        assert_all(
            &rules,
            true,
            "/ /ASSETS/x /assets-x /assets.php /assets%2fx /x/assets /?/assets /blog/shop /cart/x.ico /?x.ico
            /cart?wc-api=stripe /?wc-api=stripe&wc-api= /hook",
        );
    }

    #[test]
    fn no_random_path_that_a_lenient_site_resolves_to_a_protected_one_gets_through() {
        let rules = rules("/cart", "/a");
        let parts =
            ["/", "/", "/", "a", "cart", "CART", ".", "..", "%2e", "%2f", "%25", "2e", "\\", ";", "%", "é"];
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..50_000 {
            let uri = format!(
                "/{}",
                String::from_iter(
                    (0..rng.random_range(0..7)).map(|_| parts[rng.random_range(0..parts.len())])
                )
            );
            let decode = |text: &str| percent_decode(text.as_bytes()).decode_utf8_lossy().to_lowercase();
            let decoded = decode(&decode(&uri));
            let mut resolved = Vec::new();
            for segment in decoded.split(['/', '\\']).filter_map(|it| it.split(';').next()) {
                match segment {
                    "" | "." => {}
                    ".." => drop(resolved.pop()),
                    _ => resolved.push(segment),
                }
            }
            assert!(
                rules.classify(uri.as_bytes()).is_protected || resolved.first() != Some(&"cart"),
                "{uri}"
            );
        }
    }
}
