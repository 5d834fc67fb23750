//! Runs a reconciliation over the ledgers of all accounts.

use super::books::Books;
use super::compare::Comparison;
use super::difference::Reconciliation;
use super::ledger::{Ledger, Period, Unreconciled};
use super::sale::Sale;
use super::second_look::SecondLook;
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
pub async fn reconcile<B: Books + Sync>(
    provider: &Provider,
    sales: impl IntoIterator<Item = Sale>,
    books: &B,
    period: Period,
) -> Result<Reconciliation, Unreconciled<B::Error>> {
    let mut comparison = Comparison::of(sales);
    for account in provider.accounts().iter() {
        let ledger = Ledger { provider, account: &account.name };
        let mut after: Option<String> = None;
        loop {
            let page = ledger.page(period, after.as_deref()).await?;
            for intent in &page.data {
                if let Some(doubt) = comparison.shown(&account.name, intent) {
                    let settled = SecondLook { ledger, books }.settle(doubt, intent).await?;
                    comparison.stands(settled);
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
