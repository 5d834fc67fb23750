//! Requests to the provider. A write is built from a [`Task`], which is a provider operation that the
//! replicated state requires, so every node builds the same request.
//!
//! `exhausted_keys` counts a write's idempotency keys that are no longer usable; see `idempotency_key`.

use std::fmt::Display;

use engine::OrderId;
use engine::limits::DISPUTES_MAX;
use engine::types::saga::{Task, TaskStep};
use engine::types::text::{AccountName, IntentId, PaymentMethod, ProviderRefundId, ReturnUrl};

use super::endpoint::Endpoint;
use super::form::{Form, path_segment};

/// Version of the request bodies in this module, stored in the metadata of each new intent.
///
/// An idempotency key is bound to its body. If a key was used with an older version, the provider refuses the
/// newer body; the saga then fetches the object and continues with a new key.
pub const BODY_VERSION: u16 = 3;

/// The body version for tasks without [`Task::intent_options`]. Such tasks belong to payments that were in
/// flight during an upgrade.
const BODY_VERSION_WITHOUT_OPTIONS: u16 = 2;

/// The events that announce a change to a captured payment's refunds or disputes.
const PAYMENT_CHANGE_EVENTS: [&str; 6] = [
    "refund.created",
    "refund.updated",
    "refund.failed",
    "charge.dispute.created",
    "charge.dispute.updated",
    "charge.dispute.closed",
];

/// Maximum number of objects in one page of a list.
pub const PAGE_SIZE_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub account: AccountName,
    pub endpoint: Endpoint,
    path: String,
    form: Form,
    key: Option<String>,
}

impl Call {
    /// Creates the intent for a payment attempt, with manual capture.
    pub fn create(task: &Task, method: &PaymentMethod, exhausted_keys: u32) -> Call {
        let options = task.intent_options.as_deref();
        let form = Form::new()
            .with(&["amount"], task.price.amount)
            .with(&["currency"], task.price.currency)
            .with(&["capture_method"], "manual");
        let form = match options.filter(|options| options.payment.is_confirmation_token) {
            // The Payment Element offers the methods that the shop enabled in the dashboard, and the provider
            // refuses its token if the intent has a fixed list of types. Redirects need a return URL.
            Some(options) => form.with(&["automatic_payment_methods", "enabled"], true).with_optional(
                &["automatic_payment_methods", "allow_redirects"],
                (!options.has_return_url).then_some("never"),
            ),
            None => form.with(&["payment_method"], method).with(&["payment_method_types", "0"], "card"),
        };
        let form = form
            .with(&["metadata", "reservation"], task.reservation)
            .with(&["metadata", "product"], &task.product)
            .with(&["metadata", "try"], task.attempt)
            .with(&["metadata", "body"], options.map_or(BODY_VERSION_WITHOUT_OPTIONS, |_| BODY_VERSION))
            .with_optional(&["metadata", "reference"], options.and_then(|options| options.reference.as_ref()))
            .with_optional(&["customer"], options.and_then(|options| options.payment.customer.as_ref()))
            .with_optional(
                &["receipt_email"],
                options.and_then(|options| options.payment.receipt_email.as_deref()),
            );
        #[cfg(feature = "injected-bugs")]
        let form = inject_form_bug(task, method, form);
        Call::post(task, Endpoint::CreateIntent, "/v1/payment_intents".to_owned(), form).with_key(
            task,
            "create",
            exhausted_keys,
        )
    }

    /// Confirms an intent. Without a return URL, the buyer completes any required action on the shop's page,
    /// using the provider's SDK.
    pub fn confirm(
        task: &Task,
        intent: &IntentId,
        method: &PaymentMethod,
        return_url: Option<&ReturnUrl>,
        exhausted_keys: u32,
    ) -> Call {
        let parameter = if task.has_confirmation_token() { "confirmation_token" } else { "payment_method" };
        let form = Form::new().with(&[parameter], method).with_optional(&["return_url"], return_url);
        // With a confirmation token the default is `true`, so a redirect must be requested explicitly.
        let use_sdk = (return_url.is_none() || task.has_confirmation_token()).then_some(return_url.is_none());
        let form = form.with_optional(&["use_stripe_sdk"], use_sdk);
        let form = form.with(&["expand", "0"], "latest_charge");
        Call::post(task, Endpoint::ConfirmIntent, intent_path(intent, "/confirm"), form).with_key(
            task,
            "confirm",
            exhausted_keys,
        )
    }

    /// Captures the full amount of an intent.
    pub fn capture(task: &Task, intent: &IntentId, order: OrderId, exhausted_keys: u32) -> Call {
        let form = Form::new().with(&["metadata", "order"], order);
        Call::post(task, Endpoint::CaptureIntent, intent_path(intent, "/capture"), form).with_key(
            task,
            "capture",
            exhausted_keys,
        )
    }

    pub fn cancel(task: &Task, intent: &IntentId, exhausted_keys: u32) -> Call {
        let form = Form::new().with(&["cancellation_reason"], "abandoned");
        Call::post(task, Endpoint::CancelIntent, intent_path(intent, "/cancel"), form).with_key(
            task,
            "cancel",
            exhausted_keys,
        )
    }

    /// Creates a refund that an operator requested. Its idempotency key contains the refund id instead of the
    /// payment attempt number.
    pub fn refund(
        task: &Task,
        refund_id: engine::RefundId,
        intent: &IntentId,
        amount: u64,
        exhausted_keys: u32,
    ) -> Call {
        let form = Form::new()
            .with(&["payment_intent"], intent)
            .with(&["amount"], amount)
            .with(&["metadata", "reservation"], task.reservation)
            .with(&["metadata", "refund"], refund_id);
        let mut call = Call::post(task, Endpoint::CreateRefund, "/v1/refunds".to_owned(), form);
        // When the operator asks to refund whatever remains, the amount can be reduced later. An idempotency
        // key is bound to its request body, so the key must then include the amount.
        let discriminator = match task.step {
            TaskStep::Refund { remainder_of: Some(_), .. } => format!("{refund_id}-{amount}"),
            _ => refund_id.to_string(),
        };
        call.key = Some(idempotency_key(task, "refund", discriminator, exhausted_keys));
        call
    }

    /// Refunds the remaining amount of an intent that was captured but has no order.
    ///
    /// `earlier_refunds` counts the intent's existing refunds, which failed or were partial. The count makes
    /// the idempotency key unique to this refund and is the same on every node.
    pub fn compensate(task: &Task, intent: &IntentId, earlier_refunds: usize, exhausted_keys: u32) -> Call {
        let form = Form::new()
            .with(&["payment_intent"], intent)
            .with(&["metadata", "reservation"], task.reservation)
            .with(&["metadata", "try"], task.attempt);
        let step = if earlier_refunds == 0 {
            "compensate".to_owned()
        } else {
            format!("compensate-{earlier_refunds}")
        };
        Call::post(task, Endpoint::CreateRefund, "/v1/refunds".to_owned(), form).with_key(
            task,
            &step,
            exhausted_keys,
        )
    }

    pub fn get_intent(account: &AccountName, intent: &IntentId) -> Call {
        let form = Form::new().with(&["expand", "0"], "latest_charge");
        Call::new(account, Endpoint::GetIntent, intent_path(intent, ""), form)
    }

    pub fn get_refund(account: &AccountName, refund: &ProviderRefundId) -> Call {
        Call::new(account, Endpoint::GetRefund, format!("/v1/refunds/{}", path_segment(refund)), Form::new())
    }

    /// Lists one page of an intent's refunds, newest first, starting after the id `after`.
    pub fn list_refunds(account: &AccountName, intent: &IntentId, after: Option<&str>) -> Call {
        let form = Form::new()
            .with(&["payment_intent"], intent)
            .with(&["limit"], PAGE_SIZE_MAX)
            .with_optional(&["starting_after"], after);
        Call::new(account, Endpoint::ListRefunds, "/v1/refunds".to_owned(), form)
    }

    /// Lists one page of the intents created from `since` to `until` (Unix seconds), newest first, starting
    /// after the id `after`.
    pub fn list_intents(account: &AccountName, since: u64, until: u64, after: Option<&str>) -> Call {
        let form = Form::new()
            .with(&["created", "gte"], since)
            .with(&["created", "lte"], until)
            .with(&["limit"], PAGE_SIZE_MAX)
            .with(&["expand", "0"], "data.latest_charge")
            .with_optional(&["starting_after"], after);
        Call::new(account, Endpoint::ListIntents, "/v1/payment_intents".to_owned(), form)
    }

    /// Lists an intent's disputes, newest first.
    pub fn list_disputes(account: &AccountName, intent: &IntentId) -> Call {
        let form = Form::new().with(&["payment_intent"], intent).with(&["limit"], DISPUTES_MAX);
        Call::new(account, Endpoint::ListDisputes, "/v1/disputes".to_owned(), form)
    }

    /// Lists one page of the refund and dispute events created from `since` (Unix seconds) on, newest first,
    /// starting after the id `after`.
    pub fn list_events(account: &AccountName, since: u64, after: Option<&str>) -> Call {
        let types = PAYMENT_CHANGE_EVENTS.iter().enumerate();
        let form = types
            .fold(Form::new(), |form, (index, kind)| form.with(&["types", &index.to_string()], kind))
            .with(&["created", "gte"], since)
            .with(&["limit"], PAGE_SIZE_MAX)
            .with_optional(&["starting_after"], after);
        Call::new(account, Endpoint::ListEvents, "/v1/events".to_owned(), form)
    }

    fn new(account: &AccountName, endpoint: Endpoint, path: String, form: Form) -> Call {
        Call { account: account.clone(), endpoint, path, form, key: None }
    }

    fn post(task: &Task, endpoint: Endpoint, path: String, form: Form) -> Call {
        Call::new(&task.account, endpoint, path, form)
    }

    fn with_key(mut self, task: &Task, step: &str, exhausted_keys: u32) -> Call {
        self.key = Some(idempotency_key(task, step, task.attempt, exhausted_keys));
        self
    }

    /// Returns the idempotency key, or `None` for a read.
    pub fn key(&self) -> Option<&str> {
        self.key.as_deref()
    }

    /// Returns the path and query.
    pub(crate) fn target(&self) -> String {
        if self.endpoint.is_read() && !self.form.as_str().is_empty() {
            format!("{}?{}", self.path, self.form.as_str())
        } else {
            self.path.clone()
        }
    }

    /// Returns the request body, which is empty for a read.
    pub(crate) fn body(&self) -> &str {
        if self.endpoint.is_read() { "" } else { self.form.as_str() }
    }
}

/// Builds the idempotency key `{account}:{reservation}:{step}:{discriminator}`, well within 255 characters.
///
/// `exhausted_keys` is the number of earlier keys of this step under which the provider has stored a failure.
/// If nonzero, the number is appended to form a new key. A key is skipped only after such a failure, so every
/// node uses the same keys in the same order.
fn idempotency_key(task: &Task, step: &str, discriminator: impl Display, exhausted_keys: u32) -> String {
    let key = format!("{}:{}:{step}:{discriminator}", task.account, task.reservation);
    #[cfg(feature = "injected-bugs")]
    let key = inject_key_bug(key);
    if exhausted_keys == 0 { key } else { format!("{key}:{exhausted_keys}") }
}

/// Charges the card when the intent is created, if the `ChargeOnCreate` test bug is active.
#[cfg(feature = "injected-bugs")]
fn inject_form_bug(task: &Task, method: &PaymentMethod, form: Form) -> Form {
    if !engine::injected_bugs::is_active(engine::injected_bugs::Bug::ChargeOnCreate) {
        return form;
    }
    Form::new()
        .with(&["amount"], task.price.amount)
        .with(&["currency"], task.price.currency)
        .with(&["capture_method"], "automatic")
        .with(&["confirm"], true)
        .with(&["payment_method"], method)
        .with(&["payment_method_types", "0"], "card")
        .with(&["metadata", "reservation"], task.reservation)
}

/// Makes the key unique to each call, which defeats idempotency, if an active test bug requires it.
#[cfg(feature = "injected-bugs")]
fn inject_key_bug(key: String) -> String {
    use std::sync::atomic::{AtomicU64, Ordering};
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let is_creation = key.contains(":create:");
    let captures_immediately =
        is_creation && engine::injected_bugs::is_active(engine::injected_bugs::Bug::ChargeOnCreate);
    if captures_immediately || engine::injected_bugs::is_active(engine::injected_bugs::Bug::NewKeyPerCall) {
        return format!("{key}:call-{}", CALLS.fetch_add(1, Ordering::Relaxed));
    }
    key
}

fn intent_path(intent: &IntentId, action: &str) -> String {
    format!("/v1/payment_intents/{}{action}", path_segment(intent))
}
