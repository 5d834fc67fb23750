//! Decodes a Stripe-style form, with names such as `metadata[order]`, into a tree of parameters.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::object::ApiError;

/// Maximum number of parameters per request.
const PARAMS_MAX: usize = 512;
/// Maximum length of a parameter name in bytes, including brackets.
const NAME_BYTES_MAX: usize = 512;
/// Maximum nesting depth of a parameter name.
const DEPTH_MAX: usize = 6;

/// A string value or a nested object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FormValue {
    Text(String),
    /// An object, or a list keyed by its indices.
    Object(BTreeMap<String, FormValue>),
}

/// The decoded parameters of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DecodedForm {
    pub(crate) params: BTreeMap<String, FormValue>,
    /// Hash of the parameters, independent of their order.
    pub(crate) digest: String,
}

impl DecodedForm {
    /// Decodes `application/x-www-form-urlencoded` bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Result<DecodedForm, ApiError> {
        let mut params = BTreeMap::new();
        let mut pairs = Vec::new();
        for (name, value) in form_urlencoded::parse(bytes) {
            if pairs.len() == PARAMS_MAX {
                return Err(ApiError::invalid_request(format!(
                    "The request has more than {PARAMS_MAX} parameters."
                )));
            }
            if name.len() > NAME_BYTES_MAX {
                return Err(ApiError::invalid_request(format!(
                    "A parameter's name has more than {NAME_BYTES_MAX} bytes."
                )));
            }
            let path = split_name(&name)?;
            insert_param(&mut params, &path, value.to_string(), &name)?;
            pairs.push((name.into_owned(), value.into_owned()));
        }
        Ok(DecodedForm { params, digest: hash_params(pairs) })
    }
}

fn split_name(name: &str) -> Result<Vec<&str>, ApiError> {
    let malformed = || ApiError::invalid_request(format!("Invalid parameter name: {name}")).with_param(name);
    let (head, mut rest) = match name.find('[') {
        Some(bracket_index) => name.split_at(bracket_index),
        None => (name, ""),
    };
    if head.is_empty() {
        return Err(malformed());
    }
    let mut path = vec![head];
    while !rest.is_empty() {
        let (segment, after) =
            rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).ok_or_else(malformed)?;
        path.push(segment);
        rest = after;
    }
    if path.len() > DEPTH_MAX { Err(malformed()) } else { Ok(path) }
}

fn insert_param(
    object: &mut BTreeMap<String, FormValue>,
    path: &[&str],
    value: String,
    name: &str,
) -> Result<(), ApiError> {
    let conflict = || {
        ApiError::invalid_request(format!(
            "Invalid parameter: {name} is given both as a value and as an object"
        ))
        .with_param(name)
    };
    let Some((head, rest)) = path.split_first() else { return Ok(()) };
    // Empty brackets, as in `expand[]`, append to a list. Zero padding keeps the indices sorted as strings.
    let key = if head.is_empty() { format!("{:06}", object.len()) } else { (*head).to_owned() };
    if rest.is_empty() {
        return match object.insert(key, FormValue::Text(value)) {
            Some(FormValue::Object(_)) => Err(conflict()),
            // The last value of a repeated parameter wins.
            _ => Ok(()),
        };
    }
    match object.entry(key).or_insert_with(|| FormValue::Object(BTreeMap::new())) {
        FormValue::Object(inner) => insert_param(inner, rest, value, name),
        FormValue::Text(_) => Err(conflict()),
    }
}

fn hash_params(mut pairs: Vec<(String, String)>) -> String {
    pairs.sort();
    let mut hash = Sha256::new();
    for (name, value) in &pairs {
        for part in [name, value] {
            hash.update(u64::try_from(part.len()).unwrap_or(u64::MAX).to_be_bytes());
            hash.update(part.as_bytes());
        }
    }
    hash.finalize().iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(value: &str) -> FormValue {
        FormValue::Text(value.to_owned())
    }

    #[test]
    fn decodes_nested_objects_and_lists() {
        let form = DecodedForm::decode(b"amount=5&metadata%5Border%5D=a+b&expand[]=x&expand[]=y")
            .expect("valid form");
        assert_eq!(form.params.get("amount"), Some(&text("5")));
        let Some(FormValue::Object(metadata)) = form.params.get("metadata") else { panic!("{form:?}") };
        assert_eq!(metadata.get("order"), Some(&text("a b")));
        let Some(FormValue::Object(expand)) = form.params.get("expand") else { panic!("{form:?}") };
        assert_eq!(expand.values().cloned().collect::<Vec<_>>(), vec![text("x"), text("y")]);
    }

    #[test]
    fn digest_ignores_only_parameter_order() {
        let digest = |bytes: &[u8]| DecodedForm::decode(bytes).expect("valid form").digest;
        assert_eq!(digest(b"a=1&b=2"), digest(b"b=2&a=1"));
        assert_ne!(digest(b"a=1&b=2"), digest(b"a=1&b=3"));
        assert_ne!(digest(b"a=1b&c=2"), digest(b"a=1&bc=2"));
    }

    #[test]
    fn rejects_malformed_or_oversized_forms() {
        let too_long_name = format!("{}=1", "n".repeat(NAME_BYTES_MAX + 1));
        let too_many_params = "a=1&".repeat(PARAMS_MAX + 1);
        for bytes in [
            "[a]=1",
            "a[b=1",
            "a[b]c=1",
            "a=1&a[b]=2",
            "a[b]=2&a=1",
            "a[b][c][d][e][f][g]=1",
            &too_long_name,
            &too_many_params,
        ] {
            assert!(DecodedForm::decode(bytes.as_bytes()).is_err(), "{bytes}");
        }
    }
}
