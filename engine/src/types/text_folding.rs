//! The form in which searches and filters compare text.
//!
//! The archive's index stores hashes of folded text, so a change here needs a new version of that index.

use icu_normalizer::DecomposingNormalizerBorrowed;

/// Reduces text to a form that ignores letter case, accents, repeated spaces and invisible characters.
pub fn fold_text(text: &str) -> String {
    let folded = if text.is_ascii() {
        text.to_ascii_lowercase()
    } else {
        let decomposed = DecomposingNormalizerBorrowed::new_nfkd().normalize(text);
        // Accents go too, because upper-case Greek omits them and Turkish `İ` has one.
        let is_ignored = |c: &char| {
            matches!(c, '\u{ad}' | '\u{300}'..='\u{36f}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}')
                || matches!(c, '\u{2060}'..='\u{2069}' | '\u{feff}')
        };
        let visible = decomposed.chars().filter(|c| !is_ignored(c));
        // The round trip joins letters that have several forms in one case, such as `ß` and `ss`.
        let upper = visible.flat_map(char::to_lowercase).flat_map(char::to_uppercase);
        // Strokes are part of their letter, so decomposition keeps them.
        let plain = |c| match c {
            '’' => '\'',
            'ø' => 'o',
            'ł' => 'l',
            'đ' => 'd',
            'ħ' => 'h',
            _ => c,
        };
        upper.flat_map(char::to_lowercase).map(plain).collect()
    };
    if folded.contains(char::is_whitespace) {
        Vec::from_iter(folded.split_whitespace()).join(" ")
    } else {
        folded
    }
}
