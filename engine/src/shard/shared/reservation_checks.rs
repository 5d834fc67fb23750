//! Decides whether a reservation request ([`ReservationAttempt`]) can be granted. The leader runs these
//! checks before it proposes the request, and every replica runs them when it applies the request.

use super::cart_checks;
use super::claims::{Availability, UncommittedStockClaim, quota_claims};
use crate::codec::OmittedIfDefault;
use crate::containers::{StorageSlot, hashing};
use crate::lanes::home_lane;
use crate::shard::Shard;
use crate::state::products::product::Product;
use crate::types::command::{ReservationAttempt, Reserve};
use crate::types::limits::{LISTED_HOLDS_MAX, QUANTITY_MAX};
use crate::types::quota::QuotaRoom;
use crate::types::sale::AddressProblem;
use crate::types::{
    ConflictingStatus, ExtraChargeLine, InvalidField, Money, PaymentMode, Refusal, ReservationId,
};

/// The keyed hash of a buyer's id, and the index of the buyer's record if the shard already stores one.
#[derive(Clone, Copy)]
pub(in crate::shard) struct BuyerLookup {
    pub(in crate::shard) hash: u64,
    pub(in crate::shard) slot: Option<StorageSlot>,
}

/// Looks up the request's buyer. `hash` is the keyed hash of the buyer's id, if already computed.
#[inline(always)]
pub(in crate::shard) fn find_buyer(
    shard: &Shard,
    hash_key: &[u8; 16],
    command: &Reserve,
    hash: Option<u64>,
) -> BuyerLookup {
    let compute_hash = || hashing::hash_text(hash_key, &command.buyer);
    debug_assert!(
        hash.is_none_or(|hash| hash == compute_hash()),
        "the precomputed hash must match the buyer"
    );
    let hash = hash.unwrap_or_else(compute_hash);
    BuyerLookup { hash, slot: shard.buyers.find(hash, &command.buyer) }
}

/// Validates the request and looks up its product. A refusal from this function takes precedence over one
/// from [`check_reservable`].
#[inline(always)]
pub(in crate::shard) fn find_product(
    shard: &Shard,
    hash_key: &[u8; 16],
    attempt: &ReservationAttempt<'_>,
) -> Result<StorageSlot, Refusal> {
    let command = attempt.reserve;
    if command.is_cart() {
        return cart_checks::validate(shard, command);
    }
    if !(1..=QUANTITY_MAX).contains(&command.quantity) {
        return Err(Refusal::Invalid(InvalidField::Quantity));
    }

    let slot = shard.products.find(hash_key, &command.product).ok_or(Refusal::NotFound)?;
    let Product { terms, lane, details, .. } = shard.products.at(slot);
    if !details.is_public() && !cart_checks::is_unlocked(shard, command, slot) {
        return Err(Refusal::NotFound);
    }

    // A product's stock can be split into lanes, each on a different shard. Each buyer may use only one lane,
    // the home lane, so that a single shard counts all of the buyer's units against the purchase limits.
    if lane
        .as_ref()
        .is_some_and(|lane| lane.index != home_lane(&command.product, &command.buyer, terms.lane_count))
    {
        return Err(Refusal::WrongLane { lane_count: terms.lane_count });
    }

    if command.order_immediately && !attempt.has_payment_params && terms.payment_mode == PaymentMode::Provider
    {
        return Err(Refusal::Invalid(InvalidField::PaymentMethod));
    }
    Ok(slot)
}

/// Runs the checks that come after [`find_product`]: address, total, admission by a queue or draw, sale status, buyer
/// limits, stock and conflicts.
#[inline(always)]
pub(in crate::shard) fn check_reservable(
    shard: &Shard,
    attempt: &ReservationAttempt<'_>,
    product: StorageSlot,
    buyer: BuyerLookup,
) -> Result<Availability, Refusal> {
    if attempt.reserve.extras.is_some() {
        return cart_checks::check_reservable(shard, attempt, product, buyer);
    }
    let quantity = attempt.reserve.quantity;
    let Product { terms, stock, tracking, quota_room, .. } = shard.products.at(product);
    let has_charges =
        check_total(shard, attempt, product, terms.price.amount.saturating_mul(quantity.into()))?;
    if tracking.has_access_lists {
        shard.check_admitted(product, &attempt.reserve.buyer)?;
    }
    let (allowance, group_allowance) = check_can_take_units(shard, product, buyer.slot, quantity)?;
    check_conflicts(shard, attempt, product, has_charges)?;
    let group = group_allowance.map(|_| shard.purchase_limit_key(product).group);
    let mut claim = UncommittedStockClaim::new(quantity, product, group, buyer.hash);
    if quota_room.is_some() {
        claim.more = quota_claims(&shard.quotas, product, quantity).collect();
    }
    Ok(Availability { available: stock.available, allowance, group_allowance, claim })
}

/// Checks the address and the expected total of units that cost `subtotal`. Returns whether the group's rates
/// give them charges.
#[inline(always)]
pub(in crate::shard) fn check_total(
    shard: &Shard,
    attempt: &ReservationAttempt<'_>,
    product: StorageSlot,
    subtotal: u64,
) -> Result<bool, Refusal> {
    let record = shard.products.at(product);
    let is_free = record.terms.payment_mode == PaymentMode::None;
    let mut awaits_charges = record.details.require_charges && !attempt.has_payment_params;
    // A hold can get its address later.
    let quote = match shard.quote(product, subtotal, &attempt.reserve.metadata) {
        Some(Err(AddressProblem::Missing)) if !is_free && !attempt.has_payment_params => {
            awaits_charges = true;
            None
        }
        quote => quote.transpose()?,
    };
    let total = || {
        let charges = quote.as_ref().filter(|_| !is_free).map(|quote| &quote.charges[..]);
        subtotal.saturating_add_signed(ExtraChargeLine::sum(charges))
    };
    if let Some(expected) = attempt.expected_amount {
        check_expected_amount(expected, total())?;
    }
    if record.details.total_min.is_some() && !awaits_charges {
        check_total_min(record, Money { amount: total(), ..record.terms.price })?;
    }
    Ok(quote.is_some())
}

/// Checks that an admitted buyer can take `quantity` more units of the product now. Returns the buyer's allowances
/// (units left under the purchase limits) for the product and for its product group.
#[inline(always)]
pub(in crate::shard) fn check_can_take_units(
    shard: &Shard,
    product: StorageSlot,
    buyer: Option<StorageSlot>,
    quantity: u32,
) -> Result<(u64, Option<u64>), Refusal> {
    check_sale_open(shard, product)?;
    let allowances = check_limits(shard, product, buyer, quantity)?;
    check_room(free_room(shard, product), quantity)?;
    Ok(allowances)
}

/// Returns the room in a product's stock and quotas, without the units that are owed to a waitlist.
#[inline(always)]
pub(in crate::shard) fn free_room(shard: &Shard, slot: StorageSlot) -> QuotaRoom {
    let product = shard.products.at(slot);
    let room =
        QuotaRoom::of_product(&product.stock, product.quota_room.and_then(|_| shard.quotas.room_for(slot)));
    if product.tracking.has_access_lists && shard.has_waitlists(slot) {
        QuotaRoom { available: shard.unclaimed_units(slot), ..room }
    } else {
        room
    }
}

#[inline(always)]
pub(in crate::shard) fn check_room(
    QuotaRoom { available, unsold }: QuotaRoom,
    quantity: u32,
) -> Result<(), Refusal> {
    if available < u64::from(quantity) {
        return Err(Refusal::SoldOut { available, may_become_available: unsold > available });
    }
    Ok(())
}

/// Checks the buyer's limits and returns the allowances for the product and for its group.
#[inline(always)]
pub(in crate::shard) fn check_limits(
    shard: &Shard,
    product: StorageSlot,
    buyer: Option<StorageSlot>,
    quantity: u32,
) -> Result<(u64, Option<u64>), Refusal> {
    let allowance = check_product_allowance(shard, quantity, product, buyer)?;
    if buyer.is_some() {
        check_article_limit(shard, product, buyer, &[(product, quantity)])?;
    }
    Ok((allowance, check_group_allowance(shard, quantity, product, buyer)?))
}

/// Refuses a total that the provider cannot charge. One product of a cart is enough to check: if it has no such
/// minimum, its own price reaches it.
pub(in crate::shard) fn check_total_min(product: &Product, total: Money) -> Result<(), Refusal> {
    match product.details.total_min.filter(|_| product.terms.payment_mode == PaymentMode::Provider) {
        Some(min) if min.currency == total.currency && total.amount < min.amount => {
            Err(Refusal::Invalid(InvalidField::TotalTooSmall { total: total.amount, min: min.amount }))
        }
        _ => Ok(()),
    }
}

/// Refuses a payment whose total differs from the amount that the buyer agreed to.
pub(in crate::shard) fn check_expected_amount(expected: u64, amount: u64) -> Result<(), Refusal> {
    if expected == amount { Ok(()) } else { Err(Refusal::AmountMismatch { amount }) }
}

#[inline(always)]
pub(in crate::shard) fn check_sale_open(shard: &Shard, product: StorageSlot) -> Result<(), Refusal> {
    let product = shard.products.at(product);
    if product.details.extension.is_draft {
        return Err(Refusal::NotFound);
    }
    if shard.now < product.terms.opens_at {
        return Err(Refusal::SaleNotStarted { opens_at: product.terms.opens_at });
    }
    check_not_stopped(shard, product)
}

#[inline(always)]
pub(in crate::shard) fn check_not_stopped(shard: &Shard, product: &Product) -> Result<(), Refusal> {
    let terms = &product.terms;
    if product.is_paused() || product.frozen || shard.is_paused() {
        return Err(Refusal::SalePaused);
    }
    if product.archived || terms.closes_at.is_some_and(|closes_at| shard.now >= closes_at) {
        return Err(Refusal::SaleEnded);
    }
    Ok(())
}

/// Returns how many more units of the product the buyer may reserve, or refuses if the request exceeds that.
#[inline(always)]
pub(in crate::shard) fn check_product_allowance(
    shard: &Shard,
    quantity: u32,
    product: StorageSlot,
    buyer: Option<StorageSlot>,
) -> Result<u64, Refusal> {
    let limit = shard.products.at(product).terms.max_per_buyer;
    let usage_key = shard.purchase_limit_key(product);
    let units = buyer.map_or(0, |buyer| shard.buyers.units_of_product(buyer, usage_key));
    // An operator can lower the limit below what the buyer already has.
    let allowance = u64::from(limit.saturating_sub(units));
    if allowance >= u64::from(quantity) {
        return Ok(allowance);
    }
    Err(product_limit_refusal(shard, product, buyer, limit))
}

#[cold]
fn product_limit_refusal(
    shard: &Shard,
    product: StorageSlot,
    buyer: Option<StorageSlot>,
    limit: u32,
) -> Refusal {
    let usage_key = shard.purchase_limit_key(product);
    let id = &shard.products.at(product).id;
    let has_line =
        |&hold: &_| shard.reservations.at(hold).optional.more_lines().iter().any(|it| it.product == *id);
    // A cart is listed under its first product only.
    let holds = buyer.into_iter().flat_map(|buyer| {
        let carts = shard
            .allows_carts(id.group())
            .then(|| shard.buyers.live_reservations_of_group(buyer, usage_key.group));
        shard
            .buyers
            .live_reservations_of_product(buyer, usage_key)
            .chain(carts.into_iter().flatten().filter(has_line))
    });
    Refusal::LimitReached {
        limit,
        is_group_limit: false,
        live_reservations: hold_ids_for_refusal(shard, holds),
        is_article_limit: Default::default(),
    }
}

/// Checks the product's limit against all variants of its article, if the group counts them together. A leader keeps
/// no claim on this limit, so apply can refuse an attempt that the leader proposed.
pub(in crate::shard) fn check_article_limit(
    shard: &Shard,
    product: StorageSlot,
    buyer: Option<StorageSlot>,
    requested: &[(StorageSlot, u32)],
) -> Result<(), Refusal> {
    if !shard.limits_per_article(product) {
        return Ok(());
    }
    let Product { group_number, ref terms, .. } = *shard.products.at(product);
    let is_variant = |&(other, _): &(StorageSlot, u32)| shard.is_same_article(product, other);
    let usage = buyer.into_iter().flat_map(|buyer| shard.buyers.usage_in_group(buyer, group_number));
    let lines = usage.map(|usage| (usage.key.product, usage.units)).chain(requested.iter().copied());
    let units: u64 = lines.filter(is_variant).map(|(_, units)| u64::from(units)).sum();
    if units <= terms.max_per_buyer.into() {
        return Ok(());
    }
    let holds =
        buyer.into_iter().flat_map(|buyer| shard.buyers.live_reservations_of_group(buyer, group_number));
    let holds = holds.filter(|&hold| shard.held_lines(shard.reservations.at(hold)).iter().any(is_variant));
    Err(Refusal::LimitReached {
        limit: terms.max_per_buyer,
        is_article_limit: OmittedIfDefault(true),
        is_group_limit: false,
        live_reservations: hold_ids_for_refusal(shard, holds),
    })
}

/// Like [`check_product_allowance`], but for the product group's limit. Returns `None` if there is no such
/// limit.
#[inline(always)]
pub(in crate::shard) fn check_group_allowance(
    shard: &Shard,
    quantity: u32,
    product: StorageSlot,
    buyer: Option<StorageSlot>,
) -> Result<Option<u64>, Refusal> {
    let Some(limit) = shard.group_limit(shard.products.at(product)) else { return Ok(None) };
    let group = shard.purchase_limit_key(product).group;
    let units = buyer.map_or(0, |buyer| shard.buyers.units_of_group(buyer, group));
    let allowance = u64::from(limit).saturating_sub(units);
    if allowance >= u64::from(quantity) {
        return Ok(Some(allowance));
    }
    let holds = buyer.into_iter().flat_map(|buyer| shard.buyers.live_reservations_of_group(buyer, group));
    Err(Refusal::LimitReached {
        limit,
        is_group_limit: true,
        live_reservations: hold_ids_for_refusal(shard, holds),
        is_article_limit: Default::default(),
    })
}

#[cold]
fn hold_ids_for_refusal(shard: &Shard, holds: impl Iterator<Item = StorageSlot>) -> Vec<ReservationId> {
    holds.take(LISTED_HOLDS_MAX).map(|slot| shard.reservations.at(slot).id).collect()
}

/// Checks that the buyer has no other id in the sale, and that the reservation id and order id are unused. If the request asks for an immediate
/// order, also checks that the product needs no payment, or that the payment provider can charge a payment
/// method given in the request.
#[inline(always)]
pub(in crate::shard) fn check_conflicts(
    shard: &Shard,
    attempt: &ReservationAttempt<'_>,
    product: StorageSlot,
    has_charges: bool,
) -> Result<(), Refusal> {
    let command = attempt.reserve;
    // The lines of a cart are all in one sale.
    if shard.has_linked_accounts(product) && shard.products.at(product).id == command.product {
        shard.check_own_id(product, &command.buyer)?;
    }

    let product = shard.products.at(product);
    let becomes_order = match product.terms.payment_mode {
        PaymentMode::None => true,
        PaymentMode::Provider => attempt.has_payment_params,
        PaymentMode::External => false,
    };
    if (command.order_immediately || attempt.has_payment_params) && !becomes_order {
        return Err(product.payment_mode_mismatch(shard.now));
    }
    if attempt.has_payment_params
        && product.terms.payment_mode == PaymentMode::Provider
        && product.details.require_charges
        && !has_charges
    {
        return Err(Refusal::Conflict(ConflictingStatus::ChargesRequired));
    }
    if let Some(slot) = shard.reservations.find(command.reservation) {
        return Err(Refusal::Conflict(ConflictingStatus::Reservation(shard.reservations.at(slot).status)));
    }
    if becomes_order { super::order::check_order_id_unused(shard, command.order) } else { Ok(()) }
}
