//! Rejects products that the payment provider could not charge for.

use engine::{Description, PaymentMode, limits};

use crate::port::{Payments, ProviderAmountLimits};
use crate::problem::Problem;

/// Checks that the provider can charge for every purchase that `terms` allows. Its minimum charge applies to
/// the price of one unit, and its maximum to the price of the most units that a buyer can buy at once.
pub(crate) fn check(payments: &impl Payments, product: &Description) -> Result<(), Problem> {
    if product.payment != PaymentMode::Provider {
        return Ok(());
    }
    if !payments.is_configured() {
        let expected = "\"external\" or \"none\": this cluster has no payment provider configured";
        return Err(Problem::invalid_field("payment", expected));
    }
    let Some(amount_limits) = payments.amount_limits(product.price.currency) else {
        let expected = "a currency that the payment provider supports when `payment` is \"provider\"";
        return Err(Problem::invalid_field("price.currency", expected));
    };
    check_price(amount_limits, product)?;
    check_buyer_limit(amount_limits, product)
}

fn check_price(
    ProviderAmountLimits { min, max, step }: ProviderAmountLimits,
    product: &Description,
) -> Result<(), Problem> {
    let (amount, currency) = (product.price.amount, product.price.currency);
    if (min..=max).contains(&amount) && amount.is_multiple_of(step) {
        return Ok(());
    }
    let multiple = if step == 1 { String::new() } else { format!(", a multiple of {step}") };
    let expected = format!(
        "an integer from {min} to {max}{multiple}: the range that the payment provider can charge in \
         {currency}"
    );
    Err(Problem::invalid_field("price.amount", &expected))
}

fn check_buyer_limit(
    ProviderAmountLimits { max, .. }: ProviderAmountLimits,
    product: &Description,
) -> Result<(), Problem> {
    let (amount, currency) = (product.price.amount, product.price.currency);
    let in_group = product.max_per_buyer_in_group.unwrap_or(u32::MAX);
    let units = product.max_per_buyer.min(in_group).min(limits::QUANTITY_MAX);
    let units_max = max / amount.max(1);
    if u64::from(units) <= units_max {
        return Ok(());
    }
    let expected = format!(
        "at most {units_max} at this price: the payment provider's maximum charge in {currency} is {max}"
    );
    Err(Problem::invalid_field("max_per_buyer", &expected))
}
