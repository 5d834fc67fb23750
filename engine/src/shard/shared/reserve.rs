//! Stores a new reservation, for a buyer's request or for a list that gives the buyer units.

use smallvec::SmallVec;

use super::order::OrderPayment;
use super::reservation_checks::BuyerLookup;
use super::{cart_checks, order, reservation_checks};
use crate::codec::OmittedIfDefault;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::shard::lines::Lines;
use crate::state::access::access_codes::CodeUse;
use crate::state::optional_fields::OptionalFields;
use crate::state::products::product::Product;
use crate::state::products::stock::StockCounter;
use crate::state::reservation::Reservation;
use crate::types::cart::Line;
use crate::types::command::Reserve;
use crate::types::idempotency::keyed_hash;
use crate::types::sale::Quote;
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, DurationMillis, ExtraChargeLine, OrderId, PaymentMode, Refusal, ReservationId};

/// Reserves units without a request from the buyer, for example when the buyer wins a draw or reaches the
/// front of a waitlist. The reservation expires after `duration` instead of the product's usual hold
/// duration. The caller must have checked that enough stock is available.
pub(in crate::shard) fn reserve_on_behalf(
    ctx: &mut ApplyContext<'_>,
    product_slot: StorageSlot,
    buyer: &BuyerId,
    quantity: u32,
    duration: DurationMillis,
) -> Result<StorageSlot, Refusal> {
    let shard = &*ctx.shard;
    let hash_key = shard.hash_key.ok_or(Refusal::NotReady)?;

    // Derive the reservation id and the order id from `event_sequence`, which differs for each reservation.
    // Hashing with the shard's secret key makes the ids unguessable.
    let candidate_ids = |attempt: u64| {
        let hash =
            keyed_hash(&hash_key, [shard.event_sequence, attempt].map(u64::to_le_bytes).as_flattened());
        let (words, _) = hash.as_chunks();
        let [first, second] = [words[0], words[1]].map(u64::from_le_bytes);
        (ReservationId::new(shard.id, shard.now.0, first), OrderId::new(shard.id, shard.now.0, second))
    };
    // A collision is very unlikely, but would give two records one id.
    let is_unused = |&(hold, order): &_| shard.reservations.find(hold).or(shard.orders.find(order)).is_none();
    let (reservation_id, order_id) = (0..).map(candidate_ids).find(is_unused).unwrap_or_default();

    let command = Reserve {
        reservation: reservation_id,
        order: order_id,
        product: shard.products.at(product_slot).id.clone(),
        buyer: buyer.clone(),
        quantity,
        metadata: OmittedIfDefault::default(),
        reference: None,
        extras: OmittedIfDefault::default(),
        order_immediately: false,
    };
    let buyer_lookup = reservation_checks::find_buyer(shard, &hash_key, &command, None);

    if shard.products.at(product_slot).terms.payment_mode == PaymentMode::None {
        let slot = insert_reservation(ctx, &command, product_slot, buyer_lookup, StockCounter::Sold)?;
        order::create(ctx, slot, order_id, OrderPayment::Free);
        return Ok(slot);
    }

    let slot = insert_reservation(ctx, &command, product_slot, buyer_lookup, StockCounter::Held)?;
    ctx.shard.change_reservation(slot, |hold| hold.hold_ms = u32::try_from(duration.0).unwrap_or(u32::MAX));
    ctx.shard.arm_timer(ctx.shard.reservations.at(slot).expires_at(), slot);
    ctx.emit_reservation_event(slot);
    Ok(slot)
}

/// Moves the units from the available stock to `target_counter`, stores the reservation and counts it against
/// the buyer's limits. The caller must start the expiry timer.
pub(in crate::shard) fn insert_reservation(
    ctx: &mut ApplyContext<'_>,
    command: &Reserve,
    product_slot: StorageSlot,
    buyer_lookup: BuyerLookup,
    target_counter: StockCounter,
) -> Result<StorageSlot, Refusal> {
    debug_assert!(target_counter != StockCounter::Available, "a reservation holds or buys its units");
    debug_assert!(
        ctx.shard.reservations.find(command.reservation).is_none(),
        "the caller has checked that the reservation id is unused"
    );

    let (lines, code): (Lines, _) = if command.extras.is_some() {
        let lines = cart_checks::lines_of(ctx.shard, command, product_slot);
        let code = cart_checks::check_access(ctx.shard, command, &lines)?;
        (lines, code.map(|(code, _)| code))
    } else {
        (SmallVec::from([(product_slot, command.quantity)]), None)
    };

    // This is the last step that can fail, so it precedes every other change. A refusal must leave no record behind.
    let move_result = ctx.move_units(&lines, StockCounter::Available, target_counter);
    ctx.freeze_on_violation(product_slot, move_result)?;

    let shard = &mut *ctx.shard;
    let buyer_slot = buyer_lookup.slot.unwrap_or_else(|| shard.buyers.add(buyer_lookup.hash, &command.buyer));
    let terms = &shard.products.at(product_slot).terms;
    let price = terms.price;
    let mut reservation = Reservation {
        id: command.reservation,
        // The number of the event that will announce the reservation. It lets a replica that loads a snapshot list a
        // buyer's holds in the same order as the others.
        sequence_or_purge_time: shard.event_sequence + 1,
        created_at: shard.now,
        // Limits on price and quantity keep the amount below 2^53. Saturate in case those limits change.
        amount: price.amount.saturating_mul(u64::from(command.quantity)),
        optional: OptionalFields::without_details(command.reference.as_ref(), &command.metadata),
        product_slot,
        buyer_slot,
        quantity: command.quantity,
        order_slot: NO_SLOT,
        hold_ms: u32::try_from(terms.hold_duration.0).unwrap_or(u32::MAX),
        currency: price.currency,
        status: ReservationStatus::Held,
    };

    if command.extras.is_some() {
        add_extras(shard, &mut reservation, &lines, code);
    }
    // Units that are sold at once get no charges: they are free, or a late payment brings its own amounts.
    if target_counter == StockCounter::Held
        && let Some(Ok(quote)) = shard.quote(product_slot, reservation.amount, &command.metadata)
    {
        add_charges(&mut reservation, quote);
    }

    let usage_key = shard.purchase_limit_key(product_slot);
    let slot = shard.add_reservation(reservation);
    shard.count_hold(product_slot);

    // Counting the units creates the buyer's entry for the product, in which the hold is then listed.
    shard.add_buyer_units(buyer_slot, &lines);
    shard.buyers.link_live_reservation(buyer_slot, usage_key, slot);
    Ok(slot)
}

/// Adds the lines after the first, and takes a use of the code. The shortest hold duration of the lines that are
/// paid like the first applies.
fn add_extras(
    shard: &mut Shard,
    hold: &mut Reservation,
    lines: &[(StorageSlot, u32)],
    code: Option<CodeUse>,
) {
    let mut more_lines = Vec::with_capacity(lines.len() - 1);
    for &(slot, quantity) in &lines[1..] {
        let Product { id, terms, .. } = shard.products.at(slot);
        if terms.payment_mode == shard.products.at(hold.product_slot).terms.payment_mode {
            hold.hold_ms = hold.hold_ms.min(u32::try_from(terms.hold_duration.0).unwrap_or(u32::MAX));
        }
        let unit_amount = terms.price.amount;
        more_lines.push(Line { product: id.clone(), sku: None, quantity, unit_amount, returned_units: 0 });
    }

    hold.amount = cart_checks::subtotal(shard, lines);
    hold.optional.change_details(|details| {
        details.more_lines.0 = more_lines;
        details.sale.0.code = code;
    });

    #[cfg(feature = "injected-bugs")]
    if crate::injected_bugs::is_active(crate::injected_bugs::Bug::CodeUseUncounted) {
        return;
    }
    if let Some(code) = code {
        shard.codes.count_use(code, 1, &mut shard.digest);
    }
}

/// Adds the charges as an edit would, because later edits derive the unit price from the original amount.
fn add_charges(hold: &mut Reservation, Quote { charges, tax }: Quote) {
    let original = hold.to_original();
    hold.amount = hold.amount.saturating_add_signed(ExtraChargeLine::sum(Some(&charges)));
    hold.optional.change_details(|details| {
        details.sale.0.tax = Some(tax);
        details.charges = Some(charges);
        details.original = Some(original);
    });
}
