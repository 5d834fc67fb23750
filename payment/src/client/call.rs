//! Builds requests to the payment provider. Each write is built from a [`PaymentTask`], which comes from the
//! replicated state, so every node builds the same request.
//!
//! If a write fails, the provider can store the failure under the request's idempotency key. A retry then
//! needs a new key. The `exhausted_key_count` parameter of each write counts the keys that were used up in
//! this way.

use std::fmt::Display;

use engine::OrderId;
use engine::ProductId;
use engine::types::saga::{PaymentTask, PaymentTaskStep};
use engine::types::text::{AccountName, IntentId, PaymentMethod, ProviderRefundId, ReturnUrl};

use super::endpoint::Endpoint;
use super::form::{FormEncoder, escape_path_segment};

/// Version of the request bodies in this module, stored in the metadata of each new intent.
///
/// The provider binds an idempotency key to the first body sent with it. After an upgrade, it may therefore
/// refuse a retry whose body has a newer version. The caller then fetches the intent or refund, and continues
/// with a new key.
pub const REQUEST_BODY_VERSION: u16 = 4;

/// The body version for payments that started before version 7 of the shard's state machine.
const BODY_VERSION_WITHOUT_SHOP: u16 = 3;

/// The body version for tasks without [`PaymentTask::intent_options`]. Those tasks belong to payments that
/// started under version 1 of the shard's state machine.
const BODY_VERSION_WITHOUT_OPTIONS: u16 = 2;

/// The events that announce a change to a captured payment's refunds, disputes, review or early fraud warnings.
const PAYMENT_CHANGE_EVENTS: [&str; 10] = [
    "refund.created",
    "refund.updated",
    "refund.failed",
    "charge.dispute.created",
    "charge.dispute.updated",
    "charge.dispute.closed",
    "review.opened",
    "review.closed",
    "radar.early_fraud_warning.created",
    "radar.early_fraud_warning.updated",
];

/// Maximum number of objects in one page of a list.
pub const PAGE_SIZE_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderCall {
    pub account: AccountName,
    pub endpoint: Endpoint,
    path: String,
    form: FormEncoder,
    idempotency_key: Option<String>,
}

impl ProviderCall {
    /// Creates the intent for a payment attempt, with manual capture.
    pub fn create_intent(
        task: &PaymentTask,
        method: &PaymentMethod,
        exhausted_key_count: u32,
    ) -> ProviderCall {
        let options = task.intent_options.as_deref();
        let form = FormEncoder::new()
            .with_field(&["amount"], task.price.amount)
            .with_field(&["currency"], task.price.currency)
            .with_field(&["capture_method"], "manual");

        let form = match options.filter(|options| options.payment.is_confirmation_token) {
            // A confirmation token comes from Stripe's Payment Element, which offers the payment methods that
            // the shop enabled in its dashboard. Stripe refuses the token if the intent has a fixed list of
            // method types, so enable automatic methods. Without a return URL, exclude methods that redirect.
            Some(options) => {
                form.with_field(&["automatic_payment_methods", "enabled"], true).with_optional_field(
                    &["automatic_payment_methods", "allow_redirects"],
                    (!options.has_return_url).then_some("never"),
                )
            }
            None => form
                .with_field(&["payment_method"], method)
                .with_field(&["payment_method_types", "0"], "card"),
        };

        let shop = options.and_then(|options| options.extension.shop);
        let body_version = match (options, shop) {
            (None, _) => BODY_VERSION_WITHOUT_OPTIONS,
            (Some(_), None) => BODY_VERSION_WITHOUT_SHOP,
            (Some(_), Some(_)) => REQUEST_BODY_VERSION,
        };

        let item = options.and_then(|options| options.item.as_ref());
        let form = form
            .with_field(&["metadata", "reservation"], task.reservation)
            .with_field(&["metadata", "product"], &task.product)
            .with_field(&["metadata", "try"], task.attempt)
            .with_field(&["metadata", "body"], body_version)
            .with_optional_field(&["metadata", "shop"], shop)
            .with_optional_field(
                &["metadata", "reference"],
                options.and_then(|options| options.reference.as_ref()),
            )
            .with_optional_field(&["metadata", "quantity"], item.map(|(quantity, _)| quantity))
            .with_optional_field(
                &["description"],
                item.map(|(quantity, name)| format!("{quantity} × {name}")),
            )
            .with_optional_field(&["customer"], options.and_then(|options| options.payment.customer.as_ref()))
            .with_optional_field(
                &["receipt_email"],
                options.and_then(|options| options.payment.receipt_email.as_deref()),
            );
        let form = with_cart_lines(form, options.map_or(&[], |options| &options.more_lines));
        #[cfg(feature = "injected-bugs")]
        let form = inject_form_bug(task, method, form);

        ProviderCall::post(task, Endpoint::CreateIntent, "/v1/payment_intents".to_owned(), form)
            .with_idempotency_key(task, "create", exhausted_key_count)
    }

    /// Confirms an intent. Without a return URL, the buyer completes any required action on the shop's page,
    /// using the provider's SDK.
    pub fn confirm_intent(
        task: &PaymentTask,
        intent: &IntentId,
        method: &PaymentMethod,
        return_url: Option<&ReturnUrl>,
        exhausted_key_count: u32,
    ) -> ProviderCall {
        let method_field_name =
            if task.has_confirmation_token() { "confirmation_token" } else { "payment_method" };
        let form = FormEncoder::new()
            .with_field(&[method_field_name], method)
            .with_optional_field(&["return_url"], return_url);
        // With a confirmation token, `use_stripe_sdk` defaults to `true`. Send `false` explicitly to get a
        // redirect to the return URL.
        let use_sdk = (return_url.is_none() || task.has_confirmation_token()).then_some(return_url.is_none());
        let form = form.with_optional_field(&["use_stripe_sdk"], use_sdk);
        let form = form.with_field(&["expand", "0"], "latest_charge");
        ProviderCall::post(task, Endpoint::ConfirmIntent, intent_path(intent, "/confirm"), form)
            .with_idempotency_key(task, "confirm", exhausted_key_count)
    }

    /// Captures the full amount of an intent.
    pub fn capture_intent(
        task: &PaymentTask,
        intent: &IntentId,
        order: OrderId,
        exhausted_key_count: u32,
    ) -> ProviderCall {
        let form = FormEncoder::new().with_field(&["metadata", "order"], order);
        ProviderCall::post(task, Endpoint::CaptureIntent, intent_path(intent, "/capture"), form)
            .with_idempotency_key(task, "capture", exhausted_key_count)
    }

    pub fn cancel_intent(task: &PaymentTask, intent: &IntentId, exhausted_key_count: u32) -> ProviderCall {
        let form = FormEncoder::new().with_field(&["cancellation_reason"], "abandoned");
        ProviderCall::post(task, Endpoint::CancelIntent, intent_path(intent, "/cancel"), form)
            .with_idempotency_key(task, "cancel", exhausted_key_count)
    }

    /// Creates a refund that an operator requested. Its idempotency key contains the refund id instead of the
    /// payment attempt number.
    pub fn create_refund(
        task: &PaymentTask,
        refund_id: engine::RefundId,
        intent: &IntentId,
        amount: u64,
        exhausted_key_count: u32,
    ) -> ProviderCall {
        let form = FormEncoder::new()
            .with_field(&["payment_intent"], intent)
            .with_field(&["amount"], amount)
            .with_field(&["metadata", "reservation"], task.reservation)
            .with_field(&["metadata", "refund"], refund_id);
        let mut call = ProviderCall::post(task, Endpoint::CreateRefund, "/v1/refunds".to_owned(), form);
        // If the operator asked to refund whatever remains, the refund can be retried with a smaller amount.
        // An idempotency key is bound to its request body, so the key must then include the amount.
        let discriminator = match task.step {
            PaymentTaskStep::Refund { remainder_of: Some(_), .. } => format!("{refund_id}-{amount}"),
            _ => refund_id.to_string(),
        };
        call.idempotency_key =
            Some(build_idempotency_key(task, "refund", discriminator, exhausted_key_count));
        call
    }

    /// Refunds the remaining amount of an intent that was captured but has no order.
    ///
    /// `earlier_refund_count` counts the intent's existing refunds, which failed or were partial. The count
    /// makes the idempotency key unique to this refund and is the same on every node.
    pub fn create_compensating_refund(
        task: &PaymentTask,
        intent: &IntentId,
        earlier_refund_count: usize,
        exhausted_key_count: u32,
    ) -> ProviderCall {
        let form = FormEncoder::new()
            .with_field(&["payment_intent"], intent)
            .with_field(&["metadata", "reservation"], task.reservation)
            .with_field(&["metadata", "try"], task.attempt);
        let step = if earlier_refund_count == 0 {
            "compensate".to_owned()
        } else {
            format!("compensate-{earlier_refund_count}")
        };
        ProviderCall::post(task, Endpoint::CreateRefund, "/v1/refunds".to_owned(), form).with_idempotency_key(
            task,
            &step,
            exhausted_key_count,
        )
    }

    pub fn get_intent(account: &AccountName, intent: &IntentId) -> ProviderCall {
        let form = FormEncoder::new().with_field(&["expand", "0"], "latest_charge");
        ProviderCall::new(account, Endpoint::GetIntent, intent_path(intent, ""), form)
    }

    /// Reads an intent with its review, which says whether it is still open. A restricted key may lack the permission.
    pub fn get_intent_with_review(account: &AccountName, intent: &IntentId) -> ProviderCall {
        let call = ProviderCall::get_intent(account, intent);
        ProviderCall { form: call.form.with_field(&["expand", "1"], "review"), ..call }
    }

    pub fn get_refund(account: &AccountName, refund: &ProviderRefundId) -> ProviderCall {
        ProviderCall::new(
            account,
            Endpoint::GetRefund,
            format!("/v1/refunds/{}", escape_path_segment(refund)),
            FormEncoder::new(),
        )
    }

    /// Lists one page of an intent's refunds, newest first, starting after the id `starting_after`.
    pub fn list_refunds(
        account: &AccountName,
        intent: &IntentId,
        starting_after: Option<&str>,
    ) -> ProviderCall {
        let form = FormEncoder::new()
            .with_field(&["payment_intent"], intent)
            .with_field(&["limit"], PAGE_SIZE_MAX)
            .with_optional_field(&["starting_after"], starting_after);
        ProviderCall::new(account, Endpoint::ListRefunds, "/v1/refunds".to_owned(), form)
    }

    /// Lists one page of the intents created from `since` to `until` (Unix seconds), newest first, starting
    /// after the id `starting_after`.
    pub fn list_intents(
        account: &AccountName,
        since: u64,
        until: u64,
        starting_after: Option<&str>,
    ) -> ProviderCall {
        let form = FormEncoder::new()
            .with_field(&["created", "gte"], since)
            .with_field(&["created", "lte"], until)
            .with_field(&["limit"], PAGE_SIZE_MAX)
            .with_field(&["expand", "0"], "data.latest_charge")
            .with_optional_field(&["starting_after"], starting_after);
        ProviderCall::new(account, Endpoint::ListIntents, "/v1/payment_intents".to_owned(), form)
    }

    /// Lists an intent's newest disputes, newest first. It asks for more than an order records, so that the excess
    /// raises an alarm.
    pub fn list_disputes(account: &AccountName, intent: &IntentId) -> ProviderCall {
        let form =
            FormEncoder::new().with_field(&["payment_intent"], intent).with_field(&["limit"], PAGE_SIZE_MAX);
        ProviderCall::new(account, Endpoint::ListDisputes, "/v1/disputes".to_owned(), form)
    }

    /// Lists an intent's early fraud warnings. A restricted key may lack the permission.
    pub fn list_early_fraud_warnings(account: &AccountName, intent: &IntentId) -> ProviderCall {
        let form =
            FormEncoder::new().with_field(&["payment_intent"], intent).with_field(&["limit"], PAGE_SIZE_MAX);
        let path = "/v1/radar/early_fraud_warnings".to_owned();
        ProviderCall::new(account, Endpoint::ListEarlyFraudWarnings, path, form)
    }

    /// Lists one page of the events about captured payments, created from `since` (Unix seconds) on, newest first,
    /// starting after the id `starting_after`.
    pub fn list_events(account: &AccountName, since: u64, starting_after: Option<&str>) -> ProviderCall {
        let types = PAYMENT_CHANGE_EVENTS.iter().enumerate();
        let form = types
            .fold(FormEncoder::new(), |form, (index, kind)| {
                form.with_field(&["types", &index.to_string()], kind)
            })
            .with_field(&["created", "gte"], since)
            .with_field(&["limit"], PAGE_SIZE_MAX)
            .with_optional_field(&["starting_after"], starting_after);
        ProviderCall::new(account, Endpoint::ListEvents, "/v1/events".to_owned(), form)
    }

    /// Builds a request that only the check of a setup makes. It borrows the method and the limits of `like`, because
    /// an endpoint of its own would appear in every node's metrics.
    pub(crate) fn for_check(
        account: &AccountName,
        like: Endpoint,
        path: &[&str],
        fields: &[(&str, &str)],
    ) -> ProviderCall {
        let path: Vec<_> = path.iter().map(|segment| escape_path_segment(segment)).collect();
        let form =
            fields.iter().fold(FormEncoder::new(), |form, (name, value)| form.with_field(&[name], value));
        ProviderCall::new(account, like, format!("/v1/{}", path.join("/")), form)
    }

    fn new(account: &AccountName, endpoint: Endpoint, path: String, form: FormEncoder) -> ProviderCall {
        ProviderCall { account: account.clone(), endpoint, path, form, idempotency_key: None }
    }

    fn post(task: &PaymentTask, endpoint: Endpoint, path: String, form: FormEncoder) -> ProviderCall {
        ProviderCall::new(&task.account, endpoint, path, form)
    }

    fn with_idempotency_key(
        mut self,
        task: &PaymentTask,
        step: &str,
        exhausted_key_count: u32,
    ) -> ProviderCall {
        self.idempotency_key = Some(build_idempotency_key(task, step, task.attempt, exhausted_key_count));
        self
    }

    /// Returns the idempotency key, or `None` for a read.
    pub fn idempotency_key(&self) -> Option<&str> {
        self.idempotency_key.as_deref()
    }

    /// Returns the path and query.
    pub(crate) fn path_and_query(&self) -> String {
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

/// Builds the idempotency key `{account}:{reservation}:{step}:{discriminator}`, which is well within Stripe's
/// limit of 255 characters.
///
/// `exhausted_key_count` is the number of earlier keys of this step under which the provider has stored a
/// failure. If nonzero, the number is appended to form a new key. A key is skipped only after such a failure,
/// so every node uses the same keys in the same order.
fn build_idempotency_key(
    task: &PaymentTask,
    step: &str,
    discriminator: impl Display,
    exhausted_key_count: u32,
) -> String {
    let key = format!("{}:{}:{step}:{discriminator}", task.account, task.reservation);
    #[cfg(feature = "injected-bugs")]
    let key = inject_key_bug(key);
    if exhausted_key_count == 0 { key } else { format!("{key}:{exhausted_key_count}") }
}

/// Charges the card when the intent is created, if the `ChargeOnCreate` test bug is active.
#[cfg(feature = "injected-bugs")]
fn inject_form_bug(task: &PaymentTask, method: &PaymentMethod, form: FormEncoder) -> FormEncoder {
    if !engine::injected_bugs::is_active(engine::injected_bugs::Bug::ChargeOnCreate) {
        return form;
    }
    FormEncoder::new()
        .with_field(&["amount"], task.price.amount)
        .with_field(&["currency"], task.price.currency)
        .with_field(&["capture_method"], "automatic")
        .with_field(&["confirm"], true)
        .with_field(&["payment_method"], method)
        .with_field(&["payment_method_types", "0"], "card")
        .with_field(&["metadata", "reservation"], task.reservation)
}

/// Makes the key unique to each call, which defeats idempotency. The `NewKeyPerCall` test bug does this to
/// every key, and the `ChargeOnCreate` test bug to the keys that create intents.
#[cfg(feature = "injected-bugs")]
fn inject_key_bug(key: String) -> String {
    use std::sync::atomic::{AtomicU64, Ordering};
    static CALL_COUNT: AtomicU64 = AtomicU64::new(0);
    let is_creation = key.contains(":create:");
    let captures_immediately =
        is_creation && engine::injected_bugs::is_active(engine::injected_bugs::Bug::ChargeOnCreate);
    if captures_immediately || engine::injected_bugs::is_active(engine::injected_bugs::Bug::NewKeyPerCall) {
        return format!("{key}:call-{}", CALL_COUNT.fetch_add(1, Ordering::Relaxed));
    }
    key
}

/// Adds a cart's further lines to the metadata, for reconciling after a restore. Each has its own key, because
/// Stripe allows 50 keys but only 500 characters in a value.
fn with_cart_lines(form: FormEncoder, more_lines: &[(ProductId, u32)]) -> FormEncoder {
    let line_count = (!more_lines.is_empty()).then_some(more_lines.len() + 1);
    let mut form = form.with_optional_field(&["metadata", "lines"], line_count);
    for (number, (product, quantity)) in (2..).zip(more_lines) {
        form =
            form.with_field(&["metadata", &format!("line_{number}")], format_args!("{quantity} x {product}"));
    }
    form
}

fn intent_path(intent: &IntentId, action: &str) -> String {
    format!("/v1/payment_intents/{}{action}", escape_path_segment(intent))
}
