//! The bodies of the routes for reservations, payments and orders.

use std::sync::LazyLock;

use engine::limits::{CART_LINES_MAX, EXTRA_CHARGE_AMOUNT_MAX, EXTRA_CHARGES_MAX, QUANTITY_MAX};
use engine::marks::ClearableReason;
use engine::{
    AccountName, BuyerId, Currency, CustomerId, EmailAddress, ExtraChargeKind, MerchantReference, Metadata,
    OrderNote, PaymentMethod, PaymentReference, ProductId, ReturnUrl,
};
use serde::de::MapAccess;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::body::{Body, Declaration, Field, Nested, Valid, bodies, write_body};
use super::numbers::{Integer, NonNegative, Quantity};
use super::rule::{Description, Fault, Flag, List, Omittable, Required, Unchecked, plain_rules};
use super::texts::{AccessCode, Clearable, DateTime, MetadataChanges, Trimmed, texts};
use crate::Word;
use crate::schemas::{self, SINGLE_LINE_PATTERN, string};

/// The most attempts in one batch.
pub const BATCH_ATTEMPTS_MAX: usize = 1_000;
pub const IDEMPOTENCY_KEY_CHARS_MAX: usize = 255;
pub const EXPECTED_IDEMPOTENCY_KEY: &str =
    "1 to 255 visible ASCII characters or spaces, optionally in double quotes";
const CONTACT_FIELD_CHARS_MAX: usize = 255;

type OptionalCode = Clearable<Trimmed<AccessCode>>;
type Charges = Option<List<Nested<ChargeBody>, 0, EXTRA_CHARGES_MAX>>;

const INCLUDED_TAX: &str = "an integer in the smallest currency unit, sent with `charges`, which can be []";

bodies! {
    /// Parameters for creating a reservation.
    pub struct ReservationBody as "Attempt" {
        quantity: Quantity,
        reference: Option<MerchantReference>,
        metadata: Option<Metadata>,
        access_code: OptionalCode,
    }

    /// Parameters for reserving several products of a group.
    pub struct CartBody as "Cart" {
        lines: List<Nested<CartLineBody>, 1, CART_LINES_MAX>
            => format!("{{}} objects with `product_id` and `quantity`, with at most {QUANTITY_MAX} units in total"),
        reference: Option<MerchantReference>,
        metadata: Option<Metadata>,
        access_code: OptionalCode,
    }

    /// A product and the units to reserve.
    pub struct CartLineBody as "CartLine" {
        product_id: ProductId,
        quantity: Quantity,
    }

    /// Parameters for creating several reservations.
    pub struct BatchBody as "Batch" {
        /// The attempts, which succeed or fail independently.
        attempts: List<Nested<BatchAttemptBody>, 0, BATCH_ATTEMPTS_MAX>
            => format!("a list of at most {BATCH_ATTEMPTS_MAX} attempts"),
    }

    /// One attempt of a batch: the path, headers and body of a request to create a reservation.
    pub struct BatchAttemptBody as "BatchAttempt" {
        product_id: ProductId,
        buyer_id: BuyerId,
        idempotency_key: IdempotencyKeyText,
        quantity: Quantity,
        reference: Option<MerchantReference>,
        metadata: Option<Metadata>,
        access_code: OptionalCode,
        /// The solution to the `challenge` from a `challenge_required` result.
        challenge_solution: Option<String> => "a solved challenge",
    }

    /// The fields of a reservation to change. `metadata` is merged by key, and `lines` and `charges` replace the whole list.
    pub struct ReservationPatch as "ReservationPatch" {
        quantity: Option<Quantity>,
        /// The lines to keep, each with at most its present quantity. A line that is left out is removed.
        lines: Option<List<Nested<KeptLineBody>, 1, CART_LINES_MAX>>
            => "{} objects with `product_id` and `quantity`: the lines to keep",
        metadata: Omittable<MetadataChanges>,
        // `null` is rejected, because a client might send it to mean "never expires".
        expires_at: Omittable<DateTime>,
        /// Amounts to add to the price of the units, or null to unset them.
        charges: Omittable<Charges> => "{} objects with `type` and `amount`, or null to unset them",
        /// With `charges`: the tax within the total. The default follows from the group's `tax_rates`.
        included_tax_amount: Option<NonNegative> => INCLUDED_TAX,
    }

    /// A line of a reservation, and its units to keep.
    pub struct KeptLineBody as "KeptLine" {
        product_id: ProductId,
        quantity: Integer<u32, 0, { QUANTITY_MAX as u64 }> => "{}, where 0 removes the line",
    }

    /// An amount to add to the price of the units.
    pub struct ChargeBody as "ChargeRequest" {
        r#type: Word<ExtraChargeKind>,
        /// The amount in the smallest currency unit. Negative for a discount.
        amount: i64 => format!(
            "{{}} in the smallest currency unit: 0 to {EXTRA_CHARGE_AMOUNT_MAX}, or -{EXTRA_CHARGE_AMOUNT_MAX} to 0 for \
             a discount"
        ),
    }

    /// Parameters for paying for a reservation. Exactly one of `payment_method` and `confirmation_token` is
    /// required. `customer` and `account` require a `service` token.
    pub struct PaymentDetailsBody as "Card" {
        payment_method: Option<PaymentMethod>
            => "the payment provider's ID of the card ({}), or null with `confirmation_token`",
        confirmation_token: Option<ConfirmationToken>
            => "the ID of a confirmation token from Stripe.js, or null with `payment_method`",
        return_url: Option<ReturnUrl>,
        receipt_email: Clearable<Trimmed<EmailAddress>>,
        expected_amount: Option<NonNegative>
            => "the total that the buyer agreed to, as an integer in the smallest currency unit",
        customer: Option<CustomerId> => "the payment provider's ID of the customer that owns a saved card",
        account: Option<AccountName>
            => "the name of the configured provider account that owns `customer`, or null for the buyer's",
    }

    /// Parameters for confirming a payment that the shop collected itself.
    pub struct PaymentConfirmationBody as "Confirmation" {
        payment_reference: PaymentReference,
        amount: NonNegative => "an integer in the smallest currency unit: the price of the units plus the charges",
        currency: Currency,
        /// Replaces the reservation's charges. `amount` must include them.
        charges: Charges => "{} objects with `type` and `amount`, or null to keep the reservation's",
        /// With `charges`: the tax within the total. The default follows from the group's `tax_rates`.
        included_tax_amount: Option<NonNegative> => INCLUDED_TAX,
        /// Whether to order the units under a new reservation if this one has expired.
        reserve_if_expired: Flag => "true to order the units again if the reservation has expired, or false",
    }

    /// A buyer's contact details. A field that is omitted, null or empty is deleted.
    pub struct ContactBody as "ContactRequest" {
        name: Option<ContactField>,
        email: Option<ContactEmail>,
        phone: Option<ContactField>,
        line1: Option<ContactField>,
        line2: Option<ContactField>,
        city: Option<ContactField>,
        postal_code: Option<ContactField>,
        state: Option<ContactField>,
        country: Option<ContactField>,
        delivery: Option<Delivery>,
        accept_terms: Flag => "true if the buyer has accepted the terms at `shop.terms_url`",
    }

    /// The metadata to correct. It is merged by key.
    pub struct OrderPatch as "OrderPatch" {
        metadata: Required<MetadataChanges>,
    }

    /// A note that only staff can read.
    pub struct NoteBody as "OrderNote" {
        note: Required<Clearable<OrderNote>>,
    }

    /// Parameters for clearing a reason not to ship an order.
    pub struct ClearanceBody as "ClearanceRequest" {
        reason: Word<ClearableReason> => "{}; the other reasons end only at the payment provider",
    }

    /// Parameters for creating a refund.
    pub struct RefundBody as "RefundRequest" {
        /// The default is the share of `lines`, or else all that is left.
        amount: Option<NonNegative>
            => "an integer in the smallest currency unit, at least 1 unless only units are refunded, or null for the \
                share of `lines` or the remaining amount",
        /// Instead of `amount`, the default that you have shown. The refund fails with 412 if the order has changed it.
        expected_amount: Option<NonNegative> => "an integer in the smallest currency unit",
        /// Whether the units go back on sale. Units that were returned earlier can count as some of them.
        restock: Omittable<bool>,
        /// The units to refund. They are no longer to be shipped.
        lines: Option<List<Nested<RefundLineBody>, 1, CART_LINES_MAX>> => "{} objects with `product_id` and `quantity`",
    }

    /// A product of an order, and the units to refund.
    pub struct RefundLineBody as "RefundLineRequest" {
        product_id: ProductId,
        quantity: Unchecked<Quantity>,
        /// Exactly how many of these units go back on sale, beside any that were returned earlier. Set it in every line
        /// or in none. It replaces `restock`.
        restock_quantity: Option<Unchecked<Integer<u32, 0, { QUANTITY_MAX as u64 }>>>
            => "an integer from 0 to the line's `quantity`",
    }

    /// Parameters for exchanging units of an order.
    pub struct ExchangeBody as "ExchangeRequest" {
        quantity: Quantity,
        from_product_id: Option<ProductId> => "the product of one of the order's `lines`, or null if it has only one",
        to_product_id: ProductId => "another product of the order's sale",
        /// Otherwise, the old units count as sold until a return names them.
        restock: Flag => "true to put the old units on sale now, or false",
    }

    /// Parameters for returning units of an order.
    pub struct ReturnBody as "ReturnRequest" {
        quantity: Quantity,
        product_id: Option<ProductId> => "the product of one of the order's `lines`, or null if it has only one",
        /// Otherwise, units that a refund has restocked are taken to be among the returned ones.
        restock_all: Flag => "true if no refund has restocked these units, or false",
    }
}

/// A reservation and its payment, with the fields of both in one object.
#[derive(Clone, Default)]
pub struct PurchaseBody {
    pub reservation: ReservationBody,
    pub payment: PaymentDetailsBody,
}

impl Body for PurchaseBody {
    /// The payment is not checked yet, because a purchase without a card ignores its other fields.
    type Valid = (Valid<ReservationBody>, PaymentDetailsBody);

    fn declaration() -> &'static Declaration {
        static FIELDS: LazyLock<Vec<Field>> = LazyLock::new(|| {
            [ReservationBody::declaration().fields, PaymentDetailsBody::declaration().fields].concat()
        });
        static DECLARATION: LazyLock<Declaration> = LazyLock::new(|| Declaration {
            name: "Purchase",
            doc: "Parameters for reserving and paying in one request.",
            fields: &FIELDS,
        });
        &DECLARATION
    }

    fn read_field<'de, M: MapAccess<'de>>(&mut self, name: &str, map: &mut M) -> Result<(), M::Error> {
        match ReservationBody::declaration().field(name) {
            Some(_) => self.reservation.read_field(name, map),
            None => self.payment.read_field(name, map),
        }
    }

    fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        self.reservation.write_fields(map)?;
        self.payment.write_fields(map)
    }

    fn check_fields(self) -> Result<Self::Valid, Fault> {
        Ok((self.reservation.check_fields()?, self.payment))
    }
}

impl Serialize for PurchaseBody {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        write_body(self, serializer)
    }
}

// The note is a response too.
impl PartialSchema for NoteBody {
    fn schema() -> RefOr<Schema> {
        NoteBody::declaration().schema().into()
    }
}

impl ToSchema for NoteBody {
    fn name() -> std::borrow::Cow<'static, str> {
        NoteBody::declaration().name.into()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    Shipping,
    Pickup,
}

plain_rules! {
    Delivery => Description::new(Delivery::schema(), "\"shipping\" or \"pickup\"");
}

pub struct ConfirmationToken;
pub struct ContactField;
/// The handler checks its syntax.
pub struct ContactEmail;
/// The gateway's own parser of batches reads it.
pub struct IdempotencyKeyText;

texts! {
    ConfirmationToken => PaymentMethod {
        schemas::bounded_string(schemas::VISIBLE_ASCII_PATTERN, PaymentMethod::CHARS_MAX),
        PaymentMethod::EXPECTED,
        |text| text.parse().ok(),
    }
    ContactField => String {
        string().pattern(Some(SINGLE_LINE_PATTERN)).max_length(Some(CONTACT_FIELD_CHARS_MAX)),
        format!("up to {CONTACT_FIELD_CHARS_MAX} characters of text without control characters"),
        parse_contact_field,
    }
    ContactEmail => String {
        string().max_length(Some(EmailAddress::CHARS_MAX)).examples(["alice@shop.example"]),
        format!("{}, with only ASCII before the @", EmailAddress::EXPECTED),
        parse_contact_field,
    }
    IdempotencyKeyText => String { schemas::idempotency_key(), EXPECTED_IDEMPOTENCY_KEY, |text| Some(text.to_owned()) }
}

fn parse_contact_field(text: &str) -> Option<String> {
    let is_valid = text.chars().count() <= CONTACT_FIELD_CHARS_MAX && !text.contains(char::is_control);
    is_valid.then(|| text.trim().to_owned())
}
