//! Moves units between available, held and sold. Each move checks the stock invariant first and preserves it.

use super::InvariantViolation;
use crate::types::Stock;
use crate::types::limits::STOCK_MAX;

/// One of the counters that make up the total stock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pool {
    Available,
    Held,
    Sold,
}

/// Checks that the counters add up to the total and that the total is within the limit.
pub(crate) fn check(stock: &Stock) -> Result<(), InvariantViolation> {
    let sum = stock.available.checked_add(stock.held).and_then(|sum| sum.checked_add(stock.sold));
    if sum == Some(stock.total) && stock.total <= STOCK_MAX { Ok(()) } else { Err(InvariantViolation) }
}

/// Moves `units` from one pool to another.
///
/// # Errors
/// Returns [`InvariantViolation`] without changing anything if the counters do not add up or `from` has too
/// few units.
pub(crate) fn move_units(
    stock: &mut Stock,
    from: Pool,
    to: Pool,
    units: u32,
) -> Result<(), InvariantViolation> {
    check(stock)?;
    let mut moved = *stock;
    let source = pool(&mut moved, from);
    *source = source.checked_sub(u64::from(units)).ok_or(InvariantViolation)?;
    let target = pool(&mut moved, to);
    *target = target.checked_add(u64::from(units)).ok_or(InvariantViolation)?;
    *stock = moved;
    Ok(())
}

fn pool(stock: &mut Stock, pool: Pool) -> &mut u64 {
    match pool {
        Pool::Available => &mut stock.available,
        Pool::Held => &mut stock.held,
        Pool::Sold => &mut stock.sold,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stock(total: u64, available: u64, held: u64, sold: u64) -> Stock {
        Stock { total, available, held, sold, version: 0 }
    }

    #[test]
    fn move_preserves_total() {
        let mut counters = stock(10, 7, 2, 1);
        assert_eq!(move_units(&mut counters, Pool::Available, Pool::Held, 7), Ok(()));
        assert_eq!(counters, stock(10, 0, 9, 1));
        assert_eq!(move_units(&mut counters, Pool::Held, Pool::Sold, 9), Ok(()));
        assert_eq!(counters, stock(10, 0, 0, 10));
    }

    #[test]
    fn inconsistent_stock_is_unchanged() {
        for mut counters in [stock(10, 7, 2, 2), stock(2, u64::MAX, 2, 1), stock(u64::MAX, u64::MAX, 0, 0)] {
            let before = counters;
            assert_eq!(move_units(&mut counters, Pool::Available, Pool::Held, 1), Err(InvariantViolation));
            assert_eq!(counters, before);
        }
    }

    #[test]
    fn overdraw_is_rejected() {
        let mut counters = stock(10, 7, 2, 1);
        assert_eq!(move_units(&mut counters, Pool::Held, Pool::Sold, 3), Err(InvariantViolation));
        assert_eq!(counters, stock(10, 7, 2, 1));
    }
}
