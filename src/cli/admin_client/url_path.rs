//! URL paths of the API.

/// Returns a product's path followed by `suffix`.
pub fn product_path(id: &str, suffix: &str) -> String {
    format!("/v1/products/{}{suffix}", encode_segment(id))
}

/// Percent-encodes `id` as one path segment. An id with a slash then still reaches the right route, where the
/// server can explain why the id is invalid.
pub(super) fn encode_segment(id: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
    let encode_byte =
        |byte: u8| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    id.bytes().map(encode_byte).collect()
}
