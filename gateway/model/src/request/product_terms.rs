//! The checks of a product that involve several fields. The server and the importer each word the faults for their users.

use engine::{AmountLimits, Money, PaymentMode, SaleTerms, limits};

use super::{ProductBody, Valid};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TermsFault {
    HoldTooLong,
    OfferTooLong,
    ClosesBeforeOpening,
}

impl TermsFault {
    pub fn field(self) -> &'static str {
        match self {
            TermsFault::HoldTooLong => "hold_seconds",
            TermsFault::OfferTooLong => "offer_seconds",
            TermsFault::ClosesBeforeOpening => "closes_at",
        }
    }
}

pub fn sale_terms(body: &Valid<ProductBody>) -> Result<SaleTerms, TermsFault> {
    let payment_mode = body.payment.unwrap_or(PaymentMode::Provider);
    if body.hold_seconds > payment_mode.hold_duration_max() {
        return Err(TermsFault::HoldTooLong);
    }
    if body.offer_seconds.flatten() > Some(payment_mode.hold_duration_max()) {
        return Err(TermsFault::OfferTooLong);
    }

    // The default is the Unix epoch. With the current time as the default, clock skew could delay the opening, and a
    // repeated `PUT` would change the product.
    let opens_at = body.opens_at.flatten().unwrap_or_default();
    let closes_at = body.closes_at.flatten();
    if closes_at.is_some_and(|closes_at| closes_at <= opens_at) {
        return Err(TermsFault::ClosesBeforeOpening);
    }

    Ok(SaleTerms {
        name: body.name.clone(),
        price: Money { amount: body.price.amount, currency: body.price.currency },
        stock: body.stock,
        max_per_buyer: body.max_per_buyer.flatten().unwrap_or(1),
        max_per_buyer_in_group: body.max_per_buyer_in_group.flatten(),
        hold_duration: body.hold_seconds,
        opens_at,
        closes_at,
        payment_mode,
        lane_count: body.lanes,
    })
}

/// Why the payment provider cannot charge for every purchase of a product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChargeFault {
    /// The price is not within these limits.
    Price(AmountLimits),
    /// The limit per buyer is above the units that fit in one charge.
    BuyerLimit { chargeable_units: u64 },
}

/// Only a group with carts can have a price below the provider's minimum charge.
pub fn check_charges(
    terms: &SaleTerms,
    provider: AmountLimits,
    allows_carts: bool,
) -> Result<(), ChargeFault> {
    let price_limits = AmountLimits { min: if allows_carts { 0 } else { provider.min }, ..provider };
    if !price_limits.allows(terms.price.amount) {
        return Err(ChargeFault::Price(price_limits));
    }

    let group_limit = terms.max_per_buyer_in_group.unwrap_or(u32::MAX);
    let buyer_limit = terms.max_per_buyer.min(group_limit).min(limits::QUANTITY_MAX);
    let chargeable_units = provider.max / terms.price.amount.max(1);
    if u64::from(buyer_limit) > chargeable_units {
        return Err(ChargeFault::BuyerLimit { chargeable_units });
    }
    Ok(())
}
