//! Hand-written decoders for the row types of which a snapshot can have millions. They read the fields in
//! declaration order, as `#[derive(Decode)]` would, but use the faster functions of the [`decode`] module.

use bincode::de::{Decode, Decoder};
use bincode::error::DecodeError;

use super::format::{IdempotencyRow, OrderRow, ReservationRow};
use crate::types::decode;

impl<C> Decode<C> for ReservationRow {
    #[inline]
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<ReservationRow, DecodeError> {
        Ok(ReservationRow {
            id: Decode::decode(decoder)?,
            sequence_or_purge_time: decode::u64(decoder)?,
            created_at: Decode::decode(decoder)?,
            price: Decode::decode(decoder)?,
            metadata: Decode::decode(decoder)?,
            reference: decode::option(decoder, Decode::decode)?,
            details: Decode::decode(decoder)?,
            product: decode::u32(decoder)?,
            buyer: decode::u32(decoder)?,
            quantity: decode::u32(decoder)?,
            hold_ms: decode::u32(decoder)?,
            status: Decode::decode(decoder)?,
        })
    }
}

bincode::impl_borrow_decode!(ReservationRow);

impl<C> Decode<C> for OrderRow {
    #[inline]
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<OrderRow, DecodeError> {
        Ok(OrderRow {
            id: Decode::decode(decoder)?,
            reservation: Decode::decode(decoder)?,
            metadata: Decode::decode(decoder)?,
            reference: decode::option(decoder, Decode::decode)?,
            sku: Decode::decode(decoder)?,
            payment: decode::option(decoder, Decode::decode)?,
            created_at: Decode::decode(decoder)?,
            price: Decode::decode(decoder)?,
            refunded_amount: decode::u64(decoder)?,
            details: Decode::decode(decoder)?,
            product: decode::u32(decoder)?,
            buyer: decode::u32(decoder)?,
            quantity: decode::u32(decoder)?,
            returned_units: Decode::decode(decoder)?,
            status: Decode::decode(decoder)?,
            restocked: Decode::decode(decoder)?,
        })
    }
}

bincode::impl_borrow_decode!(OrderRow);

impl<C> Decode<C> for IdempotencyRow {
    #[inline]
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<IdempotencyRow, DecodeError> {
        Ok(IdempotencyRow {
            key: Decode::decode(decoder)?,
            created_at: Decode::decode(decoder)?,
            subject: decode::u32(decoder)?,
            owner: decode::option(decoder, |decoder| decode::u32(decoder))?,
            kind: Decode::decode(decoder)?,
        })
    }
}

bincode::impl_borrow_decode!(IdempotencyRow);
