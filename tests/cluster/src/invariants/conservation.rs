//! Checks the stock counts that nodes reported. A product must never be oversold, its counts must add up to
//! the total, and all nodes must report the same counts for the same stock version.

use std::collections::HashMap;

use serde_json::Value;

/// A product's stock as reported by one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StockSample {
    pub node: u64,
    pub product: String,
    pub stock_version: u64,
    pub total: u64,
    pub available: u64,
    pub held: u64,
    pub sold: u64,
}

impl StockSample {
    /// Parses a stock response. A missing field becomes a huge value, so that [`violations`] reports it.
    pub fn from_json(node: u64, product: &str, stock: &Value) -> StockSample {
        let number = |field: &str| stock[field].as_u64().unwrap_or(u64::MAX >> 8);
        StockSample {
            node,
            product: product.to_owned(),
            stock_version: number("version"),
            total: number("total"),
            available: number("available"),
            held: number("held"),
            sold: number("sold"),
        }
    }

    fn unit_counts(&self) -> [u64; 4] {
        [self.total, self.available, self.held, self.sold]
    }
}

/// Checks `samples`. Every product is expected to have `total_stock` units.
pub fn violations(samples: &[StockSample], total_stock: u64) -> Vec<String> {
    let mut violations = Vec::new();
    let mut by_version: HashMap<(&str, u64), &StockSample> = HashMap::new();
    for sample in samples {
        if sample.held + sample.sold > total_stock {
            violations.push(format!("oversold (I1): {sample:?}"));
        }
        if sample.available + sample.held + sample.sold != total_stock || sample.total != total_stock {
            violations.push(format!("conservation (I2): units do not add up to {total_stock}: {sample:?}"));
        }
        let first = by_version.entry((&sample.product, sample.stock_version)).or_insert(sample);
        if first.unit_counts() != sample.unit_counts() {
            violations.push(format!(
                "replica agreement (I8): stock differs at the same version: {first:?} and {sample:?}"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(stock_version: u64, available: u64, held: u64, sold: u64) -> StockSample {
        StockSample { node: 1, product: "shoe".to_owned(), stock_version, total: 10, available, held, sold }
    }

    #[test]
    fn detects_extra_or_missing_unit() {
        assert!(violations(&[sample(1, 10, 0, 0), sample(2, 3, 4, 3)], 10).is_empty());
        assert!(violations(&[sample(1, 0, 6, 5)], 10)[0].contains("(I1)"));
        assert!(violations(&[sample(1, 2, 4, 3)], 10)[0].contains("(I2)"));
        assert!(violations(&[sample(1, 4, 3, 3), sample(1, 3, 4, 3)], 10)[0].contains("(I8)"));
    }
}
