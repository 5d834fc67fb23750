//! The checks of [`super::reservation_checks`] for a request that is a cart or has an access code.

use smallvec::SmallVec;

use super::claims::{Availability, Claims, LimitClaim, UncommittedStockClaim, add_claim, quota_claims};
use super::reservation_checks::{self as checks, BuyerLookup};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::lines::Lines;
use crate::state::access::access_codes::{CodeUse, index_hash};
use crate::state::products::product::Product;
use crate::types::access::AccessModeKind;
use crate::types::access_code::CodeProblem;
use crate::types::command::{ReservationAttempt, Reserve};
use crate::types::limits::{CART_LINES_MAX, QUANTITY_MAX};
use crate::types::{ConflictingStatus, Feature, InvalidField, LineRefusal, PaymentMode, ProductId, Refusal};

/// Checks a cart's shape and that the buyer can see its products. Returns the first.
pub(in crate::shard) fn validate(shard: &Shard, cart: &Reserve) -> Result<StorageSlot, Refusal> {
    let group = cart.product.group();
    let more = cart.more_lines();
    let is_repeated =
        |index: usize, id: &ProductId| *id == cart.product || more[..index].iter().any(|line| line.0 == *id);
    if more.len() >= CART_LINES_MAX
        || more.iter().enumerate().any(|(index, (id, _))| id.group() != group || is_repeated(index, id))
        || cart.lines().any(|(_, quantity)| quantity == 0)
        || cart.lines().map(|(_, quantity)| u64::from(quantity)).sum::<u64>() > QUANTITY_MAX.into()
    {
        return Err(Refusal::Invalid(InvalidField::Lines));
    }
    if !shard.allows_carts(group) {
        shard.sales.find(group).ok_or(Refusal::NotFound)?;
        return Err(Refusal::Conflict(ConflictingStatus::CartsDisabled));
    }
    let find = |index, id: &ProductId| {
        let is_visible =
            |&slot: &_| shard.products.at(slot).details.is_public() || is_unlocked(shard, cart, slot);
        shard.products.slot_of(id).filter(is_visible).ok_or_else(|| name_line(cart, index, Refusal::NotFound))
    };
    let first = find(0, &cart.product)?;
    (1..).zip(more).try_for_each(|(index, (id, _))| find(index, id).map(drop))?;
    Ok(first)
}

/// Returns whether the request's code is for `product`, even if it cannot be used now. No code is for a draft.
pub(in crate::shard) fn is_unlocked(shard: &Shard, request: &Reserve, product: StorageSlot) -> bool {
    let Product { id, details, .. } = shard.products.at(product);
    let code = request.code().and_then(|hash| shard.find_code(id.group(), hash));
    !details.extension.is_draft && code.is_some_and(|(_, set)| set.terms.unlocks.contains(id))
}

/// Returns whether the request's code lets it try the sale of `product` before the opening, if it can be used now.
fn is_trial(shard: &Shard, request: &Reserve, product: StorageSlot) -> bool {
    let code = request.code().and_then(|hash| shard.find_code(request.product.group(), hash));
    code.is_some_and(|(_, set)| set.terms.extension.is_trial) && shard.is_unopened(product)
}

/// Returns the lines of a request whose products exist.
pub(in crate::shard) fn lines_of(shard: &Shard, request: &Reserve, first: StorageSlot) -> Lines {
    let mut lines: Lines = SmallVec::from([(first, request.quantity)]);
    for (id, quantity) in request.more_lines() {
        lines.extend(shard.products.slot_of(id).map(|slot| (slot, *quantity)));
    }
    lines
}

/// Returns the position of the line whose product decides how a cart is paid. Free lines follow the others, and a
/// cart without any price needs a payment if one of its products does.
fn paying_line(shard: &Shard, lines: &[(StorageSlot, u32)]) -> usize {
    if !shard.has(Feature::FreeCartLines) {
        return 0;
    }
    let terms = || lines.iter().map(|&(slot, _)| &shard.products.at(slot).terms);
    let deciding = terms()
        .find(|it| it.price.amount > 0)
        .or_else(|| terms().find(|it| it.payment_mode != PaymentMode::None));
    deciding.and_then(|deciding| terms().position(|it| it.payment_mode == deciding.payment_mode)).unwrap_or(0)
}

/// Moves the paying line of an accepted cart to the front, because a reservation is paid as its first product is.
/// Returns `None` if it is there already.
pub(in crate::shard) fn with_paying_line_first(
    shard: &Shard,
    cart: &Reserve,
    first: StorageSlot,
) -> Option<(Reserve, StorageSlot)> {
    let lines = lines_of(shard, cart, first);
    let index = paying_line(shard, &lines);
    let index_in_more = index.checked_sub(1)?;
    let mut cart = cart.clone();
    let more = cart.extras.0.as_mut()?.more_lines.as_mut()?;
    let (product, quantity) = more.remove(index_in_more);
    more.insert(0, (cart.product, cart.quantity));
    Some((Reserve { product, quantity, ..cart }, lines[index].0))
}

/// Returns the price of `lines`.
pub(in crate::shard) fn subtotal(shard: &Shard, lines: &[(StorageSlot, u32)]) -> u64 {
    let amount = |&(slot, quantity): &(_, u32)| {
        shard.products.at(slot).terms.price.amount.saturating_mul(quantity.into())
    };
    lines.iter().map(amount).fold(0, u64::saturating_add)
}

pub(in crate::shard) fn check_reservable(
    shard: &Shard,
    attempt: &ReservationAttempt<'_>,
    first: StorageSlot,
    buyer: BuyerLookup,
) -> Result<Availability, Refusal> {
    let request = attempt.reserve;
    let lines = lines_of(shard, attempt.reserve, first);

    let terms_of = |slot| &shard.products.at(slot).terms;
    let is_hold = !attempt.has_payment_params && !request.order_immediately;
    let paying = lines[if is_hold { paying_line(shard, &lines) } else { 0 }].0;
    let is_paid_alike = |slot| terms_of(slot).payment_mode == terms_of(paying).payment_mode;
    let is_free_extra =
        |slot| is_hold && shard.has(Feature::FreeCartLines) && terms_of(slot).price.amount == 0;
    let fits = |slot| {
        terms_of(slot).price.currency == terms_of(first).price.currency
            && (is_paid_alike(slot) || is_free_extra(slot))
    };
    if let Some(index) = lines.iter().position(|&(slot, _)| !fits(slot)) {
        return Err(name_line(request, index, Refusal::Conflict(ConflictingStatus::MixedCart)));
    }

    let has_charges = checks::check_total(shard, attempt, paying, subtotal(shard, &lines))?;
    let code = check_access(shard, request, &lines)?;

    let mut claims = Claims::new();
    claims.extend(code.map(|(code, room)| LimitClaim { hash: index_hash(&code.hash), units: 1, room }));
    let is_trial = is_trial(shard, request, first);
    for (index, &line) in lines.iter().enumerate() {
        let opening = match is_trial {
            true => checks::check_not_stopped(shard, shard.products.at(line.0)),
            false => checks::check_sale_open(shard, line.0),
        };
        let result = opening.and_then(|()| claim_line(shard, line, &lines, buyer, &mut claims));
        result.map_err(|it| name_line(request, index, it))?;
    }
    lines.iter().try_for_each(|&(slot, _)| checks::check_conflicts(shard, attempt, slot, has_charges))?;

    // The first line's claims go where a request without extras has them.
    let mut claim = UncommittedStockClaim::new(request.quantity, first, None, buyer.hash);
    let mut take =
        |hash| claims.iter().position(|it| it.hash == hash).map_or(0, |index| claims.swap_remove(index).room);
    let available = take(claim.product_hash);
    let allowance = take(claim.product_buyer_hash);
    claim.more = claims[..].into();
    Ok(Availability { available, allowance, group_allowance: None, claim })
}

/// Checks that the buyer may reserve `lines` now. If that takes the request's code, returns it and its uses left.
pub(in crate::shard) fn check_access(
    shard: &Shard,
    request: &Reserve,
    lines: &[(StorageSlot, u32)],
) -> Result<Option<(CodeUse, u64)>, Refusal> {
    let code = request.code().map(|hash| shard.find_code(request.product.group(), hash));
    let is_trial = lines.first().is_some_and(|&(slot, _)| is_trial(shard, request, slot));
    let needs_code =
        |&(slot, _): &(StorageSlot, u32)| is_trial || *shard.products.at(slot).details.requires_code;

    // A guess at a trial code must count as a wrong code. Behind a queue, it does anyway.
    let is_too_early = |&(slot, _): &(StorageSlot, u32)| {
        shard.now < shard.products.at(slot).terms.opens_at
            || (shard.is_sold_by_draw(slot) && shard.is_unopened(slot))
    };
    if matches!(code, Some(None))
        && lines.iter().any(is_too_early)
        && shard.codes.sets_of_group(request.product.group()).any(|set| set.terms.extension.is_trial)
    {
        return Err(Refusal::Code(CodeProblem::Unknown));
    }

    // A hidden product is not sold through the queue, which admits nobody once the others are sold out.
    let admission = lines
        .iter()
        .find(|line| !needs_code(line))
        .map(|&(slot, _)| shard.check_admitted(slot, &request.buyer));
    let skips_queue = match (admission, code) {
        (None | Some(Ok(())), _) => false,
        (Some(Err(Refusal::NotAdmitted(AccessModeKind::Queue))), Some(None)) => {
            return Err(Refusal::Code(CodeProblem::Unknown));
        }
        (Some(Err(Refusal::NotAdmitted(AccessModeKind::Queue))), Some(Some((_, set))))
            if set.terms.skips_queue =>
        {
            true
        }
        (Some(Err(refusal)), _) => return Err(refusal),
    };

    let Some((code, set)) = code.flatten().filter(|_| skips_queue || lines.iter().any(needs_code)) else {
        return Ok(None);
    };
    if let Some(problem) = shard.code_problem(code, &set.terms) {
        return Err(Refusal::Code(problem));
    }
    let uses_left = set.terms.max_uses.map_or(u64::MAX, |max| (max - code.use_count).into());
    Ok(Some((CodeUse { hash: code.hash, set: code.set }, uses_left)))
}

/// Checks a line beside the earlier ones, whose `claims` it extends.
fn claim_line(
    shard: &Shard,
    (product, units): (StorageSlot, u32),
    lines: &[(StorageSlot, u32)],
    buyer: BuyerLookup,
    claims: &mut Claims,
) -> Result<(), Refusal> {
    let allowance = checks::check_product_allowance(shard, units, product, buyer.slot)?;
    checks::check_article_limit(shard, product, buyer.slot, lines)?;
    let total_units = lines.iter().map(|&(_, quantity)| quantity).sum();
    let group_allowance = checks::check_group_allowance(shard, total_units, product, buyer.slot)?;

    let mut room = checks::free_room(shard, product);
    let record = shard.products.at(product);
    let can_owe = record.tracking.has_access_lists && record.quota_room.is_some();
    let owed_units = if can_owe { shard.quota_units_owed(product) } else { 0 };
    for (claim, (_, quota)) in
        quota_claims(&shard.quotas, product, units).zip(shard.quotas.of_product(product))
    {
        #[cfg(feature = "injected-bugs")]
        if crate::injected_bugs::is_active(crate::injected_bugs::Bug::QuotaPerLine) {
            continue;
        }
        let earlier_units = u64::from(add_claim(claims, claim));
        room.available =
            room.available.min(quota.available.saturating_sub(earlier_units.saturating_add(owed_units)));
        room.unsold = room.unsold.min(quota.unsold.saturating_sub(earlier_units));
    }
    checks::check_room(room, units)?;

    let hashes = UncommittedStockClaim::new(units, product, Some(record.group_number), buyer.hash);
    claims.push(LimitClaim { hash: hashes.product_hash, units, room: record.stock.available });
    claims.push(LimitClaim { hash: hashes.product_buyer_hash, units, room: allowance });
    if let Some((hash, room)) = hashes.group_buyer_hash.zip(group_allowance) {
        add_claim(claims, LimitClaim { hash, units, room });
    }
    Ok(())
}

fn name_line(request: &Reserve, index: usize, refusal: Refusal) -> Refusal {
    match request.lines().nth(index).zip(u8::try_from(index).ok()).filter(|_| request.is_cart()) {
        Some(((product, _), index)) => {
            Refusal::Line(Box::new(LineRefusal { index, product: product.clone(), refusal }))
        }
        None => refusal,
    }
}
