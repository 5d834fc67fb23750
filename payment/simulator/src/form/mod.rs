//! Decodes Stripe-style form bodies and query strings, such as `metadata[order]=7&expand[]=latest_charge`.
//!
//! The input size is bounded. If a request handler leaves a parameter unread, the request is rejected for
//! having an unknown parameter.

mod decode;
mod fields;

pub(crate) use decode::{DecodedForm, FormValue};
pub(crate) use fields::{FormFields, MetadataUpdate};
