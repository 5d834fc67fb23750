//! Applies the result of the 3-D Secure page that an intent's `next_action` points to.

use super::ask::{decline_with, fail, pay};
use super::terms::card;
use crate::book::Step;
use crate::card::Manner;
use crate::object::intent::{Failure, Intent};

/// Completes the authentication of an intent in `requires_action` and returns the updated intent.
pub(crate) fn authenticate(step: &mut Step<'_>, intent: Intent, authentic: bool) -> Intent {
    let id = intent.id.clone();
    let method = intent.payment_method.clone().unwrap_or_default();
    let manner = card(step, &method).map(|card| card.manner);
    match manner {
        _ if !authentic => {
            // The client learns of the failure from the intent's `last_payment_error`, not from this
            // response.
            let _ = fail(step, intent, unauthentic(method));
        }
        Ok(Manner::AuthenticatesThenDeclines(decline)) => {
            let _ = decline_with(step, intent, decline);
        }
        _ => return pay(step, intent),
    }
    step.book.intents.get(&id).cloned().expect("intent was just stored")
}

fn unauthentic(payment_method: String) -> Failure {
    Failure {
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
