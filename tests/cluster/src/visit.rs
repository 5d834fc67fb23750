//! One buyer's flow: reserve a unit, then randomly cancel, pay for or keep the hold.

use crate::api::{self, Api, Placing};
use crate::chance::Chance;
use crate::crowd::Manners;
use crate::deal::{Deal, Fate, Outcome};
use crate::door::{Answer, Sent};

/// Runs one buyer's flow and returns its record.
pub async fn make(api: &Api, placing: Placing, manners: Manners, chance: &mut Chance) -> Deal {
    let sent = api.settle(chance.pick(&api.door.members()), &placing.errand()).await;
    let outcome = outcome(&sent);
    let mut deal = Deal {
        product: placing.product,
        buyer: placing.buyer,
        key: placing.key,
        began: sent.began,
        ended: sent.ended,
        sends: sent.sends,
        unsure: sent.unsure,
        outcome,
        fate: Fate::Kept,
    };
    let kind = chance.below(100);
    if let Some(reservation) = deal.reservation().map(str::to_owned) {
        deal.fate = if kind < manners.cancel_percent {
            cancel(api, &reservation, &deal.buyer, chance).await
        } else if kind < manners.cancel_percent + manners.pay_percent {
            pay(api, &reservation, &deal.buyer, chance).await
        } else {
            Fate::Kept
        };
    }
    deal
}

/// Classifies the result of a reservation request.
pub(crate) fn outcome(sent: &Sent) -> Outcome {
    match &sent.answer {
        Some(answer) if answer.is_done() => {
            Outcome::Granted { reservation: answer.text("id").to_owned(), replayed: answer.replayed }
        }
        Some(answer) => Outcome::Refused(code(answer)),
        None => Outcome::Unknown,
    }
}

fn code(answer: &Answer) -> String {
    match answer.text("code") {
        "" => format!("status {}", answer.status),
        code => code.to_owned(),
    }
}

async fn cancel(api: &Api, reservation: &str, buyer: &str, chance: &mut Chance) -> Fate {
    let sent = api.settle(chance.pick(&api.door.members()), &api::cancel(reservation, buyer)).await;
    let Some(answer) = sent.answer else { return Fate::Unknown };
    assert_eq!(
        (answer.status, answer.text("status")),
        (200, "cancelled"),
        "cannot cancel hold: {answer:?} after {:?}",
        sent.heard
    );
    Fate::Cancelled
}

async fn pay(api: &Api, reservation: &str, buyer: &str, chance: &mut Chance) -> Fate {
    let sent = api.settle(chance.pick(&api.door.members()), &api::confirm(reservation, buyer)).await;
    let Some(answer) = sent.answer else { return Fate::Unknown };
    assert_eq!(
        (answer.status, answer.text("status")),
        (200, "paid"),
        "cannot pay for hold: {answer:?} after {:?}",
        sent.heard
    );
    Fate::Paid { order: answer.text("order_id").to_owned() }
}
