//! Runs a reconciliation over the ledgers of all accounts.

use super::compare::Comparison;
use super::difference::Reconciliation;
use super::ledger::{Ledger, Period, ReconcileError};
use super::order_source::{OrderSource, SaleRecord};
use super::verify::DifferenceVerifier;
use crate::provider::Provider;

/// Compares `sales` with the ledgers of all accounts, reading pages of 100 intents sequentially.
///
/// Read `sales` *before* calling this function, so that a sale absent from the ledger is known to be missing.
/// Extra or mismatched intents are verified against `orders` and fetched again. Payments in progress, changes
/// made since `sales` was read, and pending refunds are therefore not reported.
///
/// # Errors
/// Returns [`ReconcileError`] if a provider request still fails after retries, or if `orders` cannot be
/// queried.
pub async fn reconcile<B: OrderSource + Sync>(
    provider: &Provider,
    sales: impl IntoIterator<Item = SaleRecord>,
    orders: &B,
    period: Period,
) -> Result<Reconciliation, ReconcileError<B::Error>> {
    let mut comparison = Comparison::new(sales);
    for account in provider.accounts().iter() {
        let ledger = Ledger { provider, account: &account.name };
        let mut after: Option<String> = None;
        loop {
            let page = ledger.page(period, after.as_deref()).await?;
            for intent in &page.data {
                if let Some(suspected) = comparison.match_intent(&account.name, intent) {
                    let verified = DifferenceVerifier { ledger, orders }.verify(suspected, intent).await?;
                    comparison.record(verified);
                }
            }
            match page.data.into_iter().next_back() {
                Some(last) if page.has_more => after = Some(last.id),
                _ => break,
            }
        }
    }
    Ok(comparison.finish())
}
