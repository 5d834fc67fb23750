//! Rejects a row whose product the server would refuse, so that an import does not stop halfway.

use api_model::ProductJson;
use api_model::request::{
    Body, ChargeFault, Nested, Parsed, ProductBody, TermsFault, Valid, check_charges, sale_terms,
};
use engine::{AmountLimits, PaymentMode, SaleTerms, limits};
use serde::Deserialize;
use serde_json::Value;

use crate::plan::planner::ClusterState;
use crate::report::FieldError;
use crate::values::{message, money};

/// Reads `product` as the server reads a request, or the result of a patch of `stored`.
pub(super) fn check(
    product: &Value,
    stored: Option<&ProductJson>,
    cluster: &ClusterState<'_>,
) -> Result<(), FieldError> {
    let invalid = |cause: String| ("id", format!("the server would refuse this product: {cause}").into());
    let Parsed::<Nested<ProductBody>>(body) =
        Parsed::deserialize(product).map_err(|error| invalid(error.to_string()))?;
    let opens_at = body.opens_at.clone().flatten().unwrap_or_default();
    let body = body.check().map_err(|error| invalid(error.0))?;

    let terms = sale_terms(&body).map_err(|fault| {
        let message = match fault {
            TermsFault::ClosesBeforeOpening => format!("must be after the opening time, {opens_at}"),
            TermsFault::HoldTooLong | TermsFault::OfferTooLong => {
                format!(
                    "must be at most {} unless the payment is external",
                    limits::HOLD_DURATION_MAX.0 / 1_000
                )
            }
        };
        (fault.field(), message.into())
    })?;

    check_lanes(&body, cluster.shard_count.get())?;
    if terms.payment_mode == PaymentMode::Provider { check_price(&terms, stored, cluster) } else { Ok(()) }
}

/// The shard refuses these, because a request may leave out the fields that conflict.
fn check_lanes(body: &Valid<ProductBody>, shard_count: u16) -> Result<(), FieldError> {
    let has_waitlist = body.waitlist == Some(true);
    if body.lanes > shard_count {
        return Err((
            "lanes",
            format!("must be at most {shard_count}, the cluster's number of shards").into(),
        ));
    }
    if body.lanes > 1 && (has_waitlist || body.max_per_buyer_in_group.flatten().is_some()) {
        let message = "a product with lanes cannot have a waitlist or a group limit; remove one of them";
        return Err(("lanes", message.into()));
    }
    if body.requires_code == Some(true) && (body.lanes > 1 || has_waitlist) {
        let message = "a product that requires a code cannot have lanes or a waitlist; remove one of them";
        return Err(("requires_code", message.into()));
    }
    Ok(())
}

fn check_price(
    terms: &SaleTerms,
    stored: Option<&ProductJson>,
    cluster: &ClusterState<'_>,
) -> Result<(), FieldError> {
    let no_provider = || ("payment", message::NO_PROVIDER.after("the cluster has no payment provider"));
    let charge_limits = cluster.charge_limits.ok_or_else(no_provider)?;
    let provider = charge_limits(terms.price.currency).ok_or_else(|| {
        ("currency", message::UNSUPPORTED_CURRENCY.after("the payment provider does not support it"))
    })?;

    let (amount, currency) = (terms.price.amount, terms.price.currency.to_string());
    let format_amount = |amount| money::format_with_currency(amount, &currency);
    let is_accepted = stored.is_some_and(|it| {
        it.payment == PaymentMode::Provider && it.price.amount == amount && it.price.currency == currency
    });

    check_charges(terms, provider, cluster.has_carts || is_accepted).map_err(|fault| match fault {
        ChargeFault::Price(AmountLimits { min, max, step }) => {
            let remedy =
                if amount < min { " (none for a free product), or import into a group that has carts" } else { "" };
            let [amount, min, max, step] = [amount, min, max, step].map(format_amount);
            let message = format!(
                "the payment provider cannot charge {amount}, only {min} to {max} in steps of {step}; change the price or the payment mode{remedy}"
            );
            ("price", message.into())
        }
        ChargeFault::BuyerLimit { chargeable_units } => {
            let max = format_amount(provider.max);
            let message = format!("must be at most {chargeable_units} because the payment provider charges at most {max}");
            ("max_per_buyer", message.into())
        }
    })
}
