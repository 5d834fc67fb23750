//! Converts the bodies of holds and carts.

use api_model::request::{AccessCode, Body, CartBody, ReservationBody, Valid};
use engine::cart::ReserveExtras;
use engine::{GroupId, MerchantReference, Metadata, ProductId, limits};

use crate::groups::quotas::check_group_products;
use crate::http::problem::Problem;

/// The validated fields that reservations and purchases share.
#[derive(Clone)]
pub(crate) struct ReservationFields {
    pub(crate) quantity: u32,
    pub(crate) reference: Option<MerchantReference>,
    pub(crate) metadata: Metadata,
    /// It has no `code` until `access_code` is hashed.
    pub(crate) extras: Option<Box<ReserveExtras>>,
    pub(crate) access_code: Option<AccessCode>,
}

impl ReservationFields {
    /// Parses a [`ReservationBody`]. The most common one needs no parser.
    #[inline]
    pub(crate) fn parse(json: &[u8]) -> Result<ReservationFields, Problem> {
        if let Some(&[digit @ b'1'..=b'9', b'}']) = json.strip_prefix(br#"{"quantity":"#)
            && let Some(fields) = ReservationFields::of_quantity((digit - b'0').into())
        {
            return Ok(fields);
        }
        Ok(ReservationFields::new(crate::http::body::parse::<ReservationBody>(json)?.check()?))
    }

    #[inline]
    pub(super) fn of_quantity(quantity: u32) -> Option<ReservationFields> {
        (1..=limits::QUANTITY_MAX).contains(&quantity).then(|| ReservationFields {
            quantity,
            reference: None,
            metadata: Metadata::default(),
            extras: None,
            access_code: None,
        })
    }

    #[inline(always)]
    pub(super) fn new(body: Valid<ReservationBody>) -> ReservationFields {
        ReservationFields {
            quantity: body.quantity,
            reference: body.reference,
            metadata: body.metadata.unwrap_or_default(),
            extras: None,
            access_code: body.access_code,
        }
    }

    /// Returns the first line's product, and the other fields.
    pub(super) fn of_cart(
        body: Valid<CartBody>,
        group: &GroupId,
    ) -> Result<(ProductId, ReservationFields), Problem> {
        let products = Vec::from_iter(body.lines.iter().map(|line| line.product_id.clone()));
        check_group_products(group, &products, |index| format!("lines[{index}].product_id"))?;
        let units: u32 = body.lines.iter().map(|line| line.quantity).sum();
        CartBody::check_field("lines", units <= limits::QUANTITY_MAX)?;

        let mut lines = body.lines.into_iter().map(|line| (line.product_id, line.quantity));
        let (product, quantity) = lines.next().ok_or_else(|| CartBody::invalid_field("lines"))?;
        let fields = ReservationFields {
            quantity,
            reference: body.reference,
            metadata: body.metadata.unwrap_or_default(),
            extras: Some(Box::new(ReserveExtras { more_lines: Some(lines.collect()), ..Default::default() })),
            access_code: body.access_code,
        };
        Ok((product, fields))
    }
}
