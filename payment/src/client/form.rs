//! Form encoding with the provider's bracket syntax for nested fields.

use std::fmt::Display;

use form_urlencoded::Serializer;

/// An encoded body or query. Fields keep their insertion order, so the same input produces the same bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Form {
    encoded: String,
}

impl Form {
    pub(super) fn new() -> Form {
        Form::default()
    }

    /// Appends a field. `path` is the nested field name: `["metadata", "order"]` becomes `metadata[order]`.
    #[must_use]
    pub(super) fn with(self, path: &[&str], value: impl Display) -> Form {
        let mut names = path.iter();
        let first = names.next().copied().unwrap_or_default();
        let name = names.fold(first.to_owned(), |name, nested| format!("{name}[{nested}]"));
        let mut serializer = Serializer::new(self.encoded);
        serializer.append_pair(&name, &value.to_string());
        Form { encoded: serializer.finish() }
    }

    #[must_use]
    pub(super) fn with_optional(self, path: &[&str], value: Option<impl Display>) -> Form {
        match value {
            Some(value) => self.with(path, value),
            None => self,
        }
    }

    pub(super) fn as_str(&self) -> &str {
        &self.encoded
    }
}

/// Escapes `id` so that it forms exactly one path segment.
pub(super) fn path_segment(id: &str) -> String {
    form_urlencoded::byte_serialize(id.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_fields_use_brackets() {
        let form = Form::new()
            .with(&["amount"], 99_900)
            .with(&["metadata", "order"], "a b&c=ü")
            .with(&["a", "b", "0"], "x")
            .with_optional(&["none"], None::<u64>);
        assert_eq!(form.as_str(), "amount=99900&metadata%5Border%5D=a+b%26c%3D%C3%BC&a%5Bb%5D%5B0%5D=x");
    }

    #[test]
    fn id_is_escaped_to_one_segment() {
        assert_eq!(path_segment("pi_3Abc"), "pi_3Abc");
        assert_eq!(path_segment("../x?y#z%"), "..%2Fx%3Fy%23z%25");
    }
}
