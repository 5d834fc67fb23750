//! Rejects a product whose price or per-buyer limit leads to amounts that the payment provider cannot charge.

use api_model::request::{ChargeFault, check_charges};
use engine::{AmountLimits, Money, PaymentMode, SaleTerms};

use crate::backend_api::PaymentProvider;
use crate::http::problem::{Problem, ProblemExtension};

/// Checks that the provider can charge for the purchases that `terms` allows. The largest must not exceed its maximum
/// charge. Only a group with carts can have a price below its minimum charge, which is then returned.
pub(crate) fn check_chargeable(
    payment_provider: &dyn PaymentProvider,
    terms: &SaleTerms,
    allows_carts: bool,
) -> Result<Option<Money>, Problem> {
    if terms.payment_mode != PaymentMode::Provider {
        return Ok(None);
    }
    if !payment_provider.is_configured() {
        let expected = "\"external\" or \"none\": this cluster has no payment provider configured";
        let reason = ProblemExtension::Reason(Box::new(("no_payment_provider".to_owned(), Vec::new())));
        return Err(Problem::invalid_field("payment", expected).with_extension(reason));
    }
    let Some(amount_limits) = payment_provider.amount_limits(terms.price.currency) else {
        let expected = "a currency that the payment provider supports when `payment` is \"provider\"";
        return Err(Problem::invalid_field("price.currency", expected));
    };
    check_charges(terms, amount_limits, allows_carts)
        .map_err(|fault| charge_problem(fault, terms.price, amount_limits.max))?;

    let min = amount_limits.min;
    Ok((terms.price.amount < min).then_some(Money { amount: min, ..terms.price }))
}

/// Describes the amounts that `limits` allows, for error messages.
pub(crate) fn describe_amounts(AmountLimits { min, max, step }: AmountLimits) -> String {
    let multiple = if step == 1 { String::new() } else { format!(", a multiple of {step}") };
    format!("from {min} to {max}{multiple}")
}

fn charge_problem(fault: ChargeFault, Money { amount, currency }: Money, max: u64) -> Problem {
    match fault {
        ChargeFault::Price(limits) => {
            let amounts = describe_amounts(limits);
            let mut expected =
                format!("an integer {amounts}: the range that the payment provider can charge in {currency}");
            if amount < limits.min {
                expected +=
                    "; for a lower price, set `payment` to \"none\", or first set `carts` in the group";
            }
            Problem::invalid_field("price.amount", &expected)
        }
        ChargeFault::BuyerLimit { chargeable_units } => {
            let expected = format!(
                "at most {chargeable_units} at this price: the payment provider's maximum charge in {currency} is {max}"
            );
            Problem::invalid_field("max_per_buyer", &expected)
        }
    }
}
