//! Takes headers apart, and compares them and other words regardless of case, punctuation and accents.

use crate::values::money;

/// A header is read again for every row, so its length multiplies the cost of a file.
pub(crate) const HEADER_CHARS_MAX: usize = 1_000;

/// Returns whether `word` is in the space-separated `list`.
pub(crate) fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|item| item == word)
}

/// Lowercases `header` and removes spaces, punctuation and accents.
pub(crate) fn normalize_header(header: &str) -> String {
    // The search for the header row also passes cells of any length.
    let start = header.chars().take(HEADER_CHARS_MAX);
    let normalizer = icu_normalizer::DecomposingNormalizerBorrowed::new_nfd();
    normalizer.normalize_iter(start).filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns whether the user's text `name` refers to `header`.
pub(crate) fn names_header(name: &str, header: &str) -> bool {
    let normalized = normalize_header(name);
    if normalized.is_empty() { name.trim() == header } else { normalized == normalize_header(header) }
}

/// Splits a header into its name and its unit or language suffix, as in `Price (EUR)`, `Price €` or
/// `name:en`.
pub(crate) fn split_suffix(header: &str) -> (&str, &str) {
    // A custom field's label is free text: `Quantity (product.metafields.custom.quantity)`.
    if header.contains(".metafields.") {
        return (header, "");
    }
    let split_currency = || {
        header.rsplit_once([' ', '_']).filter(|(_, last)| money::currency_for_code_or_symbol(last).is_some())
    };
    let split_language = || {
        header.split_once(':').filter(|(_, code)| code.chars().all(|c| c.is_ascii_alphabetic() || c == '_'))
    };
    let (name, suffix) =
        header.split_once(['(', '[']).or_else(split_language).or_else(split_currency).unwrap_or((header, ""));
    (name, suffix.trim_end_matches([')', ']']).trim())
}

/// Extracts the key from `metadata.color`, `metadata:color` or `metadata[color]`.
pub(crate) fn metadata_key(header: &str) -> Option<&str> {
    let (prefix, key) = header.split_once(['.', ':', '['])?;
    prefix.trim().eq_ignore_ascii_case("metadata").then(|| key.trim_end_matches(']').trim())
}
