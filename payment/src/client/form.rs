//! Form encoding with Stripe's bracket syntax for nested fields.

use std::fmt::Display;

use form_urlencoded::Serializer;

/// An encoded body or query. Fields keep their insertion order, so the same input produces the same bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FormEncoder {
    encoded: String,
}

impl FormEncoder {
    pub(super) fn new() -> FormEncoder {
        FormEncoder::default()
    }

    /// Appends a field. `path` is the nested field name: `["metadata", "order"]` becomes `metadata[order]`.
    #[must_use]
    pub(super) fn with_field(self, path: &[&str], value: impl Display) -> FormEncoder {
        let mut names = path.iter();
        let first = names.next().copied().unwrap_or_default();
        let name = names.fold(first.to_owned(), |name, nested| format!("{name}[{nested}]"));
        let mut serializer = Serializer::new(self.encoded);
        serializer.append_pair(&name, &value.to_string());
        FormEncoder { encoded: serializer.finish() }
    }

    #[must_use]
    pub(super) fn with_optional_field(self, path: &[&str], value: Option<impl Display>) -> FormEncoder {
        match value {
            Some(value) => self.with_field(path, value),
            None => self,
        }
    }

    pub(super) fn as_str(&self) -> &str {
        &self.encoded
    }
}

/// Escapes `id` so that it forms exactly one path segment.
pub(super) fn escape_path_segment(id: &str) -> String {
    form_urlencoded::byte_serialize(id.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_fields_use_brackets() {
        let form = FormEncoder::new()
            .with_field(&["amount"], 99_900)
            .with_field(&["metadata", "order"], "a b&c=ü")
            .with_field(&["a", "b", "0"], "x")
            .with_optional_field(&["none"], None::<u64>);
        assert_eq!(form.as_str(), "amount=99900&metadata%5Border%5D=a+b%26c%3D%C3%BC&a%5Bb%5D%5B0%5D=x");
    }

    #[test]
    fn id_is_escaped_to_one_segment() {
        assert_eq!(escape_path_segment("pi_3Abc"), "pi_3Abc");
        assert_eq!(escape_path_segment("../x?y#z%"), "..%2Fx%3Fy%23z%25");
    }
}
