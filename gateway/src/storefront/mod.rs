//! Uploaded images, and the photos and brand that use them.

pub(crate) mod brand;
pub(crate) mod photos;
