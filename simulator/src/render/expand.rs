//! The `expand[]` parameter, which replaces ids with full objects.

use crate::form::Fields;
use crate::object::error::ApiError;

/// Maximum number of expansions per request.
const COUNT_MAX: usize = 20;
/// Maximum expansion depth, as at Stripe.
const DEPTH_MAX: usize = 4;

/// The type of object that an expansion path refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Intent,
    Charge,
    Refund,
    Method,
    /// A value with no expandable properties.
    Plain,
}

impl Shape {
    /// Returns the type that a property expands to, or `None` if it is not expandable.
    fn property(self, name: &str) -> Option<Shape> {
        match (self, name) {
            (Shape::Intent, "latest_charge") | (Shape::Refund, "charge") => Some(Shape::Charge),
            (Shape::Intent, "payment_method") => Some(Shape::Method),
            (Shape::Charge | Shape::Refund, "payment_intent") => Some(Shape::Intent),
            // The following cannot be expanded further. All except `refunds` are always null.
            (Shape::Charge, "refunds") => Some(Shape::Plain),
            (Shape::Charge | Shape::Refund, "balance_transaction") => Some(Shape::Plain),
            (Shape::Intent, "customer" | "on_behalf_of" | "application") => Some(Shape::Plain),
            _ => None,
        }
    }
}

/// The property paths to expand, relative to an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Expand(Vec<Vec<String>>);

impl Expand {
    /// Reads `expand[]` for a single object.
    pub(crate) fn read(fields: &mut Fields, shape: Shape) -> Result<Expand, ApiError> {
        Expand::read_paths(fields, shape, None)
    }

    /// Reads `expand[]` for a list, where every path must start with `data`.
    pub(crate) fn read_list(fields: &mut Fields, shape: Shape) -> Result<Expand, ApiError> {
        Expand::read_paths(fields, shape, Some("data"))
    }

    fn read_paths(fields: &mut Fields, shape: Shape, root: Option<&str>) -> Result<Expand, ApiError> {
        let paths = fields.list("expand", COUNT_MAX)?.unwrap_or_default();
        let mut read = Vec::with_capacity(paths.len());
        for path in paths {
            let segments: Vec<String> = path.split('.').map(str::to_owned).collect();
            let below = match root {
                None => Some(segments.as_slice()),
                Some(root) => {
                    segments.split_first().filter(|(first, _)| *first == root).map(|(_, rest)| rest)
                }
            };
            let below = below.filter(|below| segments.len() <= DEPTH_MAX && expands(shape, below));
            let below = below.ok_or_else(|| {
                ApiError::invalid(format!("This property cannot be expanded ({path}).")).param("expand")
            })?;
            read.push(below.to_vec());
        }
        Ok(Expand(read))
    }

    /// Returns the expansions nested under a property, or `None` if the property is not expanded.
    pub(crate) fn inside(&self, name: &str) -> Option<Expand> {
        let inner: Vec<Vec<String>> = self
            .0
            .iter()
            .filter_map(|path| path.split_first().filter(|(first, _)| *first == name))
            .map(|(_, rest)| rest.to_vec())
            .collect();
        (!inner.is_empty()).then(|| Expand(inner.into_iter().filter(|path| !path.is_empty()).collect()))
    }
}

fn expands(shape: Shape, path: &[String]) -> bool {
    let mut shape = shape;
    for name in path {
        match shape.property(name) {
            Some(inner) => shape = inner,
            None => return false,
        }
    }
    !path.is_empty()
}
