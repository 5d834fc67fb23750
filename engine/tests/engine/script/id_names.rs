//! Converts between ids and the short names that test scripts use for them: `r1` is a reservation, `o1` an
//! order, `f1` a refund, `t1` a return, `s1` a sign-in and `a1` a stock adjustment. When the shard reserves units for a
//! waitlisted buyer or a draw winner, it generates the id itself. Such ids are numbered from 101, in order
//! of appearance.

use std::cell::RefCell;

use engine::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId, ShardId, SignInId};

/// The shard encoded in all ids.
pub(crate) const SHARD: ShardId = ShardId(3);
const ID_TIMESTAMP_MS: u64 = 1_795_737_600_000;

const FIRST_GENERATED_NUMBER: usize = 101;

thread_local! {
    /// The ids that the shard has generated so far in the script that runs on this thread.
    static GENERATED_IDS: RefCell<Vec<[u8; 16]>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn reset_generated_ids() {
    GENERATED_IDS.take();
}

fn generated_id(number: u64) -> Option<[u8; 16]> {
    let index = usize::try_from(number).ok()?.checked_sub(FIRST_GENERATED_NUMBER)?;
    GENERATED_IDS.with_borrow(|ids| ids.get(index).copied())
}

fn number_for_generated_id(id: [u8; 16]) -> usize {
    GENERATED_IDS.with_borrow_mut(|ids| {
        if !ids.contains(&id) {
            ids.push(id);
        }
        FIRST_GENERATED_NUMBER + ids.iter().take_while(|&&known| known != id).count()
    })
}

/// Defines the parser and the formatter for one id type.
macro_rules! define_id_name {
    ($read:ident, $write:ident, $kind:ident, $letter:literal) => {
        pub(crate) fn $read(text: &str) -> Option<$kind> {
            let number = text.strip_prefix($letter)?.parse().ok()?;
            Some(generated_id(number).map_or($kind::new(SHARD, ID_TIMESTAMP_MS, number), $kind))
        }

        pub(crate) fn $write(id: $kind) -> String {
            if id.timestamp_ms() != ID_TIMESTAMP_MS {
                return format!("{}{}", $letter, number_for_generated_id(id.0));
            }
            format!("{}{}", $letter, id.random_bits() & 0x3fff_ffff_ffff_ffff)
        }
    };
}

define_id_name!(parse_reservation_id, reservation_name, ReservationId, 'r');
define_id_name!(parse_order_id, order_name, OrderId, 'o');
define_id_name!(parse_refund_id, refund_name, RefundId, 'f');
define_id_name!(parse_return_id, return_name, ReturnId, 't');
define_id_name!(parse_adjustment_id, adjustment_name, AdjustmentId, 'a');
define_id_name!(parse_sign_in_id, sign_in_name, SignInId, 's');
