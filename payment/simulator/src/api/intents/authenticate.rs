//! Applies the result of the 3-D Secure page that an intent's `next_action` points to.

use super::authorize::{approve, decline_with, fail_payment};
use super::params::find_card;
use crate::card::CardBehavior;
use crate::object::intent::{Intent, LastPaymentError};
use crate::store::Transaction;

/// Completes the authentication of an intent in `requires_action` and returns the updated intent.
pub(crate) fn complete_authentication(txn: &mut Transaction<'_>, intent: Intent, succeeded: bool) -> Intent {
    let id = intent.id.clone();
    let method = intent.payment_method.clone().unwrap_or_default();
    let behavior = find_card(txn, &method).map(|card| card.behavior);
    match behavior {
        _ if !succeeded => {
            // The client learns of the failure from the intent's `last_payment_error`, not from this
            // response.
            let _ = fail_payment(txn, intent, authentication_failure(method));
        }
        Ok(CardBehavior::DeclinesAfterAuthentication(decline)) => {
            let _ = decline_with(txn, intent, decline);
        }
        _ => return approve(txn, intent),
    }
    txn.store.intents.get(&id).cloned().expect("intent was just stored")
}

fn authentication_failure(payment_method: String) -> LastPaymentError {
    LastPaymentError {
        card: false,
        code: "payment_intent_authentication_failure".into(),
        decline_code: None,
        message: "We are unable to authenticate your payment method. Please choose a different payment method and try \
                  again."
            .into(),
        charge: None,
        payment_method,
    }
}
