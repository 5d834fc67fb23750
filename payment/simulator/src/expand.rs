//! Stripe's `expand[]` parameter, which replaces ids in a response with full objects.

use crate::form::FormFields;
use crate::object::ApiError;

/// Maximum number of expansions per request.
const EXPANSIONS_MAX: usize = 20;
/// Maximum expansion depth, as at Stripe.
const DEPTH_MAX: usize = 4;

/// The type of object that an expansion path refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    Intent,
    Charge,
    Refund,
    Dispute,
    /// A review or an early fraud warning.
    Radar,
    PaymentMethod,
    /// A value with no expandable properties.
    Leaf,
}

impl ObjectKind {
    /// Returns the type that a property expands to, or `None` if it is not expandable.
    fn expanded_kind(self, name: &str) -> Option<ObjectKind> {
        match (self, name) {
            (ObjectKind::Intent, "latest_charge")
            | (ObjectKind::Refund | ObjectKind::Dispute | ObjectKind::Radar, "charge") => {
                Some(ObjectKind::Charge)
            }
            (ObjectKind::Intent | ObjectKind::Charge, "review") => Some(ObjectKind::Radar),
            (ObjectKind::Intent, "payment_method") => Some(ObjectKind::PaymentMethod),
            (
                ObjectKind::Charge | ObjectKind::Refund | ObjectKind::Dispute | ObjectKind::Radar,
                "payment_intent",
            ) => Some(ObjectKind::Intent),
            // The objects that the following properties expand to have no expandable properties. In the
            // simulator, all of these properties except `refunds` and `customer` are always null.
            (ObjectKind::Charge, "refunds") => Some(ObjectKind::Leaf),
            (ObjectKind::Charge | ObjectKind::Refund, "balance_transaction") => Some(ObjectKind::Leaf),
            (ObjectKind::Intent, "customer" | "on_behalf_of" | "application") => Some(ObjectKind::Leaf),
            _ => None,
        }
    }
}

/// The property paths to expand, relative to an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpandPaths(Vec<Vec<String>>);

impl ExpandPaths {
    /// Reads `expand[]` for a single object.
    pub(crate) fn read(fields: &mut FormFields, kind: ObjectKind) -> Result<ExpandPaths, ApiError> {
        ExpandPaths::read_paths(fields, kind, None)
    }

    /// Reads `expand[]` for a list, where every path must start with `data`.
    pub(crate) fn read_list(fields: &mut FormFields, kind: ObjectKind) -> Result<ExpandPaths, ApiError> {
        ExpandPaths::read_paths(fields, kind, Some("data"))
    }

    fn read_paths(
        fields: &mut FormFields,
        kind: ObjectKind,
        required_prefix: Option<&str>,
    ) -> Result<ExpandPaths, ApiError> {
        let paths = fields.take_list("expand", EXPANSIONS_MAX)?.unwrap_or_default();
        let mut parsed = Vec::with_capacity(paths.len());
        for path in paths {
            let segments: Vec<String> = path.split('.').map(str::to_owned).collect();
            let relative = match required_prefix {
                None => Some(segments.as_slice()),
                Some(root) => {
                    segments.split_first().filter(|(first, _)| *first == root).map(|(_, rest)| rest)
                }
            };
            let relative =
                relative.filter(|relative| segments.len() <= DEPTH_MAX && is_expandable(kind, relative));
            let relative = relative.ok_or_else(|| {
                ApiError::invalid_request(format!("This property cannot be expanded ({path})."))
                    .with_param("expand")
            })?;
            parsed.push(relative.to_vec());
        }
        Ok(ExpandPaths(parsed))
    }

    /// Returns the expansions nested under a property, or `None` if the property is not expanded.
    pub(crate) fn nested(&self, name: &str) -> Option<ExpandPaths> {
        let inner: Vec<Vec<String>> = self
            .0
            .iter()
            .filter_map(|path| path.split_first().filter(|(first, _)| *first == name))
            .map(|(_, rest)| rest.to_vec())
            .collect();
        (!inner.is_empty()).then(|| ExpandPaths(inner.into_iter().filter(|path| !path.is_empty()).collect()))
    }
}

fn is_expandable(kind: ObjectKind, path: &[String]) -> bool {
    !path.is_empty() && path.iter().try_fold(kind, |kind, name| kind.expanded_kind(name)).is_some()
}
