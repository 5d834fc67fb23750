//! Parses which payment methods an intent accepts. There are three mutually exclusive parameters, and each
//! API version supports two or three of them.

use crate::form::Fields;
use crate::object::{AcceptedMethods, ApiError};

/// Maximum number of payment method types in a request.
const TYPES_MAX: usize = 20;

/// Reads `payment_method_types`, `allowed_payment_method_types` or `automatic_payment_methods`.
pub(super) fn read_accepted_methods(fields: &mut Fields) -> Result<Option<AcceptedMethods>, ApiError> {
    let explicit = read_method_types(fields)?;
    // In older versions the parameter stays unread, so `Fields::finish` rejects it as unknown.
    let allowed =
        if fields.version().has_allowed_payment_method_types() { read_allowed_types(fields)? } else { None };
    let automatic = read_automatic(fields)?;
    let given = [
        explicit.map(|accepted| ("payment_method_types", accepted)),
        allowed.map(|accepted| ("allowed_payment_method_types", accepted)),
        automatic.map(|accepted| ("automatic_payment_methods", accepted)),
    ];
    let mut given = given.into_iter().flatten();
    match (given.next(), given.next()) {
        (Some((first, _)), Some((second, _))) => Err(ApiError::exclusive(second, first).param(first)),
        (first, _) => Ok(first.map(|(_, accepted)| accepted)),
    }
}

fn read_method_types(fields: &mut Fields) -> Result<Option<AcceptedMethods>, ApiError> {
    const NAME: &str = "payment_method_types";
    let Some(types) = fields.list(NAME, TYPES_MAX)? else { return Ok(None) };
    if !fields.version().has_payment_method_types() {
        return Err(ApiError::invalid(format!(
            "{NAME} is no longer supported in this API version. Use allowed_payment_method_types, or the payment \
             methods that are enabled in your Dashboard."
        ))
        .code("payment_method_types_no_longer_supported")
        .param(NAME));
    }
    match types.iter().find(|kind| *kind != "card") {
        None if types.is_empty() => Err(fields.missing_error(NAME)),
        None => Ok(Some(AcceptedMethods::Named)),
        Some(unsupported) => Err(invalid_type_error(unsupported).param(NAME)),
    }
}

/// Reads `allowed_payment_method_types`. Unsupported types are ignored as long as `card` is listed.
fn read_allowed_types(fields: &mut Fields) -> Result<Option<AcceptedMethods>, ApiError> {
    const NAME: &str = "allowed_payment_method_types";
    let Some(types) = fields.list(NAME, TYPES_MAX)? else { return Ok(None) };
    match types.first() {
        None => Err(fields.missing_error(NAME)),
        Some(first) if !types.iter().any(|kind| kind == "card") => Err(invalid_type_error(first).param(NAME)),
        Some(_) => Ok(Some(AcceptedMethods::Allowed)),
    }
}

fn invalid_type_error(kind: &str) -> ApiError {
    ApiError::invalid(format!(
        "The payment method type provided: {kind} is invalid. The simulator's accounts accept only cards."
    ))
    .code("payment_intent_invalid_parameter")
}

fn read_automatic(fields: &mut Fields) -> Result<Option<AcceptedMethods>, ApiError> {
    let Some(mut automatic) = fields.object("automatic_payment_methods")? else { return Ok(None) };
    let enabled = automatic.boolean("enabled")?.ok_or_else(|| automatic.missing_error("enabled"))?;
    let redirects = automatic.one_of("allow_redirects", &["always", "never"])?;
    automatic.finish()?;
    Ok(Some(match (enabled, redirects.as_deref()) {
        (false, _) => AcceptedMethods::Named,
        (true, Some("never")) => AcceptedMethods::AutomaticWithoutRedirects,
        (true, _) => AcceptedMethods::Automatic,
    }))
}
