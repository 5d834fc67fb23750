//! Reads HTTP request bodies within size and time limits, parses them as strict JSON, and validates them.

mod drain;
pub(crate) mod json_body;
pub(crate) mod reader;

pub(crate) use drain::{QuietBody, RequestBody, SharedBody, drain};
pub(crate) use json_body::parse;
pub(crate) use reader::{BodyLimits, check_json_content_type, exceeds, read};
