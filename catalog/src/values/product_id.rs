//! Derives a product's id from its article (such as a shoe model) and its variant (such as a size). The id
//! never depends on other products in the imported catalog file.
//!
//! The derivation must not change between releases: if a variant has no SKU, a later import finds the
//! existing product by its id.

use sha2::{Digest, Sha256};

const ID_LEN_MAX: usize = 64;
const GROUP_LEN_MAX: usize = 44;

/// Returns `article` for a product without variants, otherwise `article.variant`.
pub fn derive_product_id(article: &str, variant_parts: &[&str]) -> String {
    // The first segment of the id encodes the article, and names the product group. A group must be unique in
    // the whole catalog, but a variant only within its group. The group's hash suffix is therefore longer.
    let group = encode_segment(&[article], GROUP_LEN_MAX, 6);
    if variant_parts.is_empty() {
        return group;
    }
    format!("{group}.{}", encode_segment(variant_parts, ID_LEN_MAX - 1 - group.len(), 4))
}

/// Returns the id in `group` of the product whose id would otherwise be `id`.
pub(crate) fn move_to_group(id: &str, group: &str) -> String {
    derive_product_id(group, &id.split('.').collect::<Vec<_>>())
}

/// Checks that `name` is a group with room for the rest of an id.
pub(crate) fn check_group(name: &str) -> Result<(), String> {
    if !name.is_empty() && derive_product_id(name, &[]) == name {
        return Ok(());
    }
    Err(format!(
        "the group must have 1 to {GROUP_LEN_MAX} characters of A-Z a-z 0-9 _ -, and not start with -"
    ))
}

/// Returns the product's group: the part of its id before the first dot.
pub(crate) fn group_of(id: &str) -> &str {
    id.split_once('.').map_or(id, |(group, _)| group)
}

/// Joins `parts` into one segment of an id. Short URL-safe text is kept as it is. Other text becomes a slug
/// plus a hash, so that different texts get different ids.
fn encode_segment(parts: &[&str], length_max: usize, hash_bytes: usize) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || c == '-' || (c == '_' && parts.len() == 1);
    let joined = parts.join("_");
    if joined.len() <= length_max
        && parts.iter().all(|part| part.chars().all(is_safe))
        && !joined.starts_with('-')
    {
        return joined;
    }
    let words: Vec<_> =
        joined.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let mut slug = words.join("-");
    slug.truncate(length_max - 1 - 2 * hash_bytes);
    if !slug.is_empty() && !slug.ends_with('-') {
        slug.push('-');
    }
    slug.extend(Sha256::digest(parts.join("\0")).iter().take(hash_bytes).map(|byte| format!("{byte:02x}")));
    slug
}
