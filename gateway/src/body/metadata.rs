//! The `metadata` field of products and reservations.

use std::collections::BTreeMap;

use engine::Metadata;

use super::form::Field;
use crate::problem::Problem;

pub(super) const METADATA: Field =
    ("metadata", "an object with up to 50 keys and string values of up to 500 characters (quote numbers)");

/// Metadata as a client sends it. A `null` value omits its key.
pub(super) type MetadataForm = BTreeMap<String, Option<String>>;

pub(super) fn validate(form: Option<MetadataForm>) -> Result<Metadata, Problem> {
    let Some(form) = form else { return Ok(Metadata::default()) };
    let new =
        |entries| Metadata::new(entries).map_err(|error| Problem::invalid(format!("`metadata`: {error}")));
    // An omitted key must still be a valid key.
    for (key, _) in form.iter().filter(|(_, value)| value.is_none()) {
        new(BTreeMap::from([(key.clone(), String::new())]))?;
    }
    new(form.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}
