//! Parses which payment methods an intent accepts. There are three mutually exclusive parameters, and each
//! API version supports two or three of them.

use crate::form::FormFields;
use crate::object::{AcceptedMethods, ApiError};

/// Maximum number of payment method types in a request.
const METHOD_TYPES_MAX: usize = 20;

/// Reads `payment_method_types`, `allowed_payment_method_types` or `automatic_payment_methods`.
pub(super) fn read_accepted_methods(fields: &mut FormFields) -> Result<Option<AcceptedMethods>, ApiError> {
    let explicit = read_method_types(fields)?;
    // Older API versions lack `allowed_payment_method_types`. Leave it unread for them, so that
    // `FormFields::reject_unknown` rejects it.
    let allowed =
        if fields.version().has_allowed_payment_method_types() { read_allowed_types(fields)? } else { None };
    let automatic = read_automatic_methods(fields)?;
    let present_params = [
        explicit.map(|accepted| ("payment_method_types", accepted)),
        allowed.map(|accepted| ("allowed_payment_method_types", accepted)),
        automatic.map(|accepted| ("automatic_payment_methods", accepted)),
    ];
    let mut present_params = present_params.into_iter().flatten();
    match (present_params.next(), present_params.next()) {
        (Some((first, _)), Some((second, _))) => {
            Err(ApiError::mutually_exclusive_params(second, first).with_param(first))
        }
        (first, _) => Ok(first.map(|(_, accepted)| accepted)),
    }
}

fn read_method_types(fields: &mut FormFields) -> Result<Option<AcceptedMethods>, ApiError> {
    const PARAM_NAME: &str = "payment_method_types";
    let Some(types) = fields.take_list(PARAM_NAME, METHOD_TYPES_MAX)? else { return Ok(None) };
    if !fields.version().has_payment_method_types() {
        return Err(ApiError::invalid_request(format!(
            "{PARAM_NAME} is no longer supported in this API version. Use allowed_payment_method_types, or the payment \
             methods that are enabled in your Dashboard."
        ))
        .with_code("payment_method_types_no_longer_supported")
        .with_param(PARAM_NAME));
    }
    match types.iter().find(|kind| *kind != "card") {
        None if types.is_empty() => Err(fields.missing_error(PARAM_NAME)),
        None => Ok(Some(AcceptedMethods::Named)),
        Some(unsupported) => Err(invalid_type_error(unsupported).with_param(PARAM_NAME)),
    }
}

/// Reads `allowed_payment_method_types`. Unsupported types are ignored as long as `card` is listed.
fn read_allowed_types(fields: &mut FormFields) -> Result<Option<AcceptedMethods>, ApiError> {
    const PARAM_NAME: &str = "allowed_payment_method_types";
    let Some(types) = fields.take_list(PARAM_NAME, METHOD_TYPES_MAX)? else { return Ok(None) };
    match types.first() {
        None => Err(fields.missing_error(PARAM_NAME)),
        Some(first) if !types.iter().any(|kind| kind == "card") => {
            Err(invalid_type_error(first).with_param(PARAM_NAME))
        }
        Some(_) => Ok(Some(AcceptedMethods::Allowed)),
    }
}

fn invalid_type_error(kind: &str) -> ApiError {
    ApiError::invalid_request(format!(
        "The payment method type provided: {kind} is invalid. The simulator's accounts accept only cards."
    ))
    .with_code("payment_intent_invalid_parameter")
}

fn read_automatic_methods(fields: &mut FormFields) -> Result<Option<AcceptedMethods>, ApiError> {
    let Some(mut automatic) = fields.take_object("automatic_payment_methods")? else { return Ok(None) };
    let enabled = automatic.take_boolean("enabled")?.ok_or_else(|| automatic.missing_error("enabled"))?;
    let redirects = automatic.take_one_of("allow_redirects", &["always", "never"])?;
    automatic.reject_unknown()?;
    Ok(Some(match (enabled, redirects.as_deref()) {
        (false, _) => AcceptedMethods::Named,
        (true, Some("never")) => AcceptedMethods::AutomaticWithoutRedirects,
        (true, _) => AcceptedMethods::Automatic,
    }))
}
