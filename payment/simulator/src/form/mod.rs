//! Decodes Stripe-style form bodies and query strings, such as `metadata[order]=7&expand[]=latest_charge`.
//!
//! Input size is bounded, and a parameter that the handler does not read is reported as unknown.

mod decode;
mod fields;

pub(crate) use decode::DecodedForm;
pub(crate) use fields::{FormFields, MetadataUpdate};
