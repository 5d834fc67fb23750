//! Short names for ids: `r1` is a reservation, `o1` an order, `f1` a refund, `t1` a return and `a1` an
//! adjustment. The shard generates ids itself for waitlist offers and for the winners of a draw (lottery).
//! Those ids are numbered from 101, in order of appearance.

use std::cell::RefCell;

use engine::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId, ShardId};

/// The shard encoded in all ids.
pub(crate) const SHARD: ShardId = ShardId(3);
const ID_TIMESTAMP_MS: u64 = 1_795_737_600_000;

const FIRST_GENERATED_NUMBER: usize = 101;

thread_local! {
    /// The generated ids of the script that runs on this thread.
    static GENERATED_IDS: RefCell<Vec<[u8; 16]>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn forget_generated() {
    GENERATED_IDS.take();
}

fn generated_id(number: u64) -> Option<[u8; 16]> {
    let index = usize::try_from(number).ok()?.checked_sub(FIRST_GENERATED_NUMBER)?;
    GENERATED_IDS.with_borrow(|ids| ids.get(index).copied())
}

fn generated_number(id: [u8; 16]) -> usize {
    GENERATED_IDS.with_borrow_mut(|ids| {
        if !ids.contains(&id) {
            ids.push(id);
        }
        FIRST_GENERATED_NUMBER + ids.iter().take_while(|&&known| known != id).count()
    })
}

/// Defines the parser and the formatter for one id type.
macro_rules! names {
    ($read:ident, $write:ident, $kind:ident, $letter:literal) => {
        pub(crate) fn $read(text: &str) -> Option<$kind> {
            let number = text.strip_prefix($letter)?.parse().ok()?;
            Some(generated_id(number).map_or($kind::new(SHARD, ID_TIMESTAMP_MS, number), $kind))
        }

        pub(crate) fn $write(id: $kind) -> String {
            if id.millis() != ID_TIMESTAMP_MS {
                return format!("{}{}", $letter, generated_number(id.0));
            }
            format!("{}{}", $letter, id.random() & 0x3fff_ffff_ffff_ffff)
        }
    };
}

names!(reservation, reservation_name, ReservationId, 'r');
names!(order, order_name, OrderId, 'o');
names!(refund, refund_name, RefundId, 'f');
names!(unit_return, return_name, ReturnId, 't');
names!(adjustment, adjustment_name, AdjustmentId, 'a');
