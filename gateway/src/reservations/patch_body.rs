//! The bodies of `PATCH /v1/reservations/{id}` and `PATCH /v1/orders/{id}`.

use api_model::{ApiEnum, schemas};
use engine::{EditReservation, ExtraChargeKind, ExtraChargeLine, MetadataPatch, OmittedIfDefault, limits};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::handler::shared_fields::{
    METADATA_FIELD, MetadataInput, QUANTITY_FIELD, deserialize_integer, deserialize_integer_or_null,
    deserialize_some, validate_metadata,
};
use crate::http::body::json_body::{FieldSpec, JsonBody, JsonObject};
use crate::http::problem::Problem;
use crate::http::time;

pub(super) const CHARGE_TYPE_FIELD: FieldSpec =
    ("charges.type", "one of \"shipping\", \"tax\", \"fee\", \"discount\"");
pub(super) const CHARGE_AMOUNT_FIELD: FieldSpec = (
    "charges.amount",
    "an integer in the smallest currency unit: 0 to 10000000000000, or -10000000000000 to 0 for a discount",
);
pub(super) const INCLUDED_TAX_FIELD: FieldSpec =
    ("included_tax_amount", "an integer in the smallest currency unit, sent with `charges`, which can be []");

/// The fields of a reservation to change. `metadata` is merged by key, and `charges` replaces the whole list.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReservationPatch {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    quantity: Option<u32>,
    #[schema(schema_with = schemas::metadata_input)]
    #[serde(default, deserialize_with = "deserialize_some")]
    metadata: Option<Option<MetadataInput>>,
    // `null` is rejected, because a client might send it to mean "never expires".
    #[schema(schema_with = schemas::time)]
    #[serde(default, deserialize_with = "deserialize_some")]
    expires_at: Option<String>,
    /// Amounts to add to the price of the units, or null to unset them.
    #[schema(value_type = Option<Vec<ChargeInput>>, max_items = 20)]
    #[serde(default, deserialize_with = "deserialize_some")]
    charges: Option<Option<Vec<JsonObject<ChargeInput>>>>,
    /// With `charges`: the tax within the total. The default follows from the group's `tax_rates`.
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    included_tax_amount: Option<u64>,
}

/// An amount to add to the price of the units.
#[derive(Deserialize, ToSchema)]
#[schema(as = ChargeRequest)]
#[serde(deny_unknown_fields)]
pub(super) struct ChargeInput {
    #[schema(schema_with = schemas::enum_of::<ExtraChargeKind>)]
    #[serde(rename = "type")]
    kind: String,
    /// The amount in the smallest currency unit. Negative for a discount.
    #[serde(deserialize_with = "deserialize_integer")]
    amount: i64,
}

impl JsonBody for ReservationPatch {
    const FIELDS: &'static [FieldSpec] = &[
        QUANTITY_FIELD,
        METADATA_FIELD,
        ("expires_at", "an RFC 3339 time with `Z` or an offset, like \"2026-11-27T18:00:00+01:00\""),
        ("charges", "a list of up to 20 objects with `type` and `amount`, or null to unset them"),
        CHARGE_TYPE_FIELD,
        CHARGE_AMOUNT_FIELD,
        INCLUDED_TAX_FIELD,
    ];
}

impl ReservationPatch {
    /// Returns the changes as a command. The caller must fill in which reservation to edit and who is editing
    /// it.
    pub(crate) fn validate(self) -> Result<EditReservation, Problem> {
        let ReservationPatch { quantity, metadata, expires_at, charges, included_tax_amount } = self;
        Self::check_field(
            "included_tax_amount",
            included_tax_amount.is_none() || matches!(charges, Some(Some(_))),
        )?;
        Self::check_field(
            "quantity",
            quantity.is_none_or(|quantity| (1..=limits::QUANTITY_MAX).contains(&quantity)),
        )?;
        let parse_time =
            |text: String| time::parse_rfc3339(&text).ok_or_else(|| Self::invalid_field("expires_at"));
        let edit = EditReservation {
            quantity,
            metadata: metadata.map(validate_metadata_patch).transpose()?,
            expires_at: expires_at.map(parse_time).transpose()?,
            charges: charges.map(|list| list.as_deref().map(validate_charges).transpose()).transpose()?,
            included_tax: OmittedIfDefault(included_tax_amount),
            ..EditReservation::default()
        };
        if edit == EditReservation::default() {
            return Err(Problem::invalid_request(
                "provide at least one of `quantity`, `metadata`, `expires_at` and `charges`",
            ));
        }
        Ok(edit)
    }
}

/// The metadata to correct. It is merged by key.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OrderPatch {
    #[schema(schema_with = schemas::metadata_input, required)]
    #[serde(deserialize_with = "Option::deserialize")]
    metadata: Option<MetadataInput>,
}

impl JsonBody for OrderPatch {
    const FIELDS: &'static [FieldSpec] = &[METADATA_FIELD];
}

impl OrderPatch {
    pub(crate) fn validate(self) -> Result<MetadataPatch, Problem> {
        validate_metadata_patch(self.metadata)
    }
}

fn validate_metadata_patch(input: Option<MetadataInput>) -> Result<MetadataPatch, Problem> {
    let Some(input) = input else { return Ok(MetadataPatch::Clear) };
    // JSON `null` deletes a key. `MetadataPatch::Merge` represents that as an empty value.
    let changes = input.into_iter().map(|(key, value)| (key, Some(value.unwrap_or_default())));
    validate_metadata(Some(changes.collect())).map(MetadataPatch::Merge)
}

pub(super) fn validate_charges(inputs: &[JsonObject<ChargeInput>]) -> Result<Vec<ExtraChargeLine>, Problem> {
    ReservationPatch::check_field("charges", inputs.len() <= limits::EXTRA_CHARGES_MAX)?;
    let validate = |(index, JsonObject(charge)): (usize, &JsonObject<ChargeInput>)| {
        let invalid = |field| ReservationPatch::invalid_field(&format!("charges[{index}].{field}"));
        let kind = ExtraChargeKind::from_api_name(&charge.kind).ok_or_else(|| invalid("type"))?;
        Some(ExtraChargeLine { kind, amount: charge.amount })
            .filter(ExtraChargeLine::is_valid)
            .ok_or_else(|| invalid("amount"))
    };
    inputs.iter().enumerate().map(validate).collect()
}
