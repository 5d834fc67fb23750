//! Compares flashsale's paid orders (sales) with each provider account's intents and refunds (its ledger).

use engine::types::text::IntentId;

use super::check::{self, RefundTotals};
use super::compare::{Comparison, OrphanIntent, SuspectedDifference};
use super::difference::{Difference, Reconciliation};
use super::ledger::{Ledger, LedgerReadError, Period};
use super::order_source::{CaptureState, OrderSource, SaleRecord};
use crate::client::{Intent, IntentStatus};
use crate::provider::Provider;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReconcileError<E> {
    #[error(transparent)]
    Ledger(#[from] LedgerReadError),
    #[error("the cluster's orders cannot be read")]
    Orders(E),
}

/// Compares `sales` with the ledgers of all accounts, reading pages of 100 intents sequentially.
///
/// Read `sales` *before* calling this function, so that a sale absent from the ledger is known to be missing.
/// Extra or mismatched intents are verified against `orders` and fetched again. Payments in progress, changes
/// made since `sales` was read, and pending refunds are therefore not reported.
///
/// # Errors
/// Returns [`ReconcileError`] if a provider request still fails after retries, or if `orders` cannot be
/// queried.
pub async fn reconcile<S: OrderSource + Sync>(
    provider: &Provider,
    sales: impl IntoIterator<Item = SaleRecord>,
    orders: &S,
    period: Period,
) -> Result<Reconciliation, ReconcileError<S::Error>> {
    let mut comparison = Comparison::new(sales);
    for account in provider.accounts().iter() {
        let ledger = Ledger { provider, account: &account.name };
        let mut after: Option<String> = None;
        loop {
            let page = ledger.intents_page(period, after.as_deref()).await?;
            for intent in &page.data {
                if let Some(suspected) = comparison.match_intent(&account.name, intent) {
                    let verified = DifferenceVerifier { ledger, orders }.verify(suspected, intent).await?;
                    comparison.record(verified);
                }
            }
            match page.data.into_iter().next_back() {
                Some(last_intent) if page.has_more => after = Some(last_intent.id),
                _ => break,
            }
        }
    }
    Ok(comparison.finish())
}

/// Maximum number of times that an order and its intent are re-read. Re-reading stops early once they match
/// or show the same difference twice in a row.
const ROUNDS_MAX: u32 = 5;

/// Verifies a suspected difference by reading both sides again. The first reads happened at different times,
/// and sales may have continued in between.
struct DifferenceVerifier<'a, S> {
    ledger: Ledger<'a>,
    orders: &'a S,
}

impl<S: OrderSource> DifferenceVerifier<'_, S> {
    /// Returns the differences that remain after verification.
    async fn verify(
        &self,
        suspected: SuspectedDifference,
        intent: &Intent,
    ) -> Result<Vec<Difference>, ReconcileError<S::Error>> {
        match suspected {
            SuspectedDifference::Sale(sale) => self.verify_sale(&sale).await,
            SuspectedDifference::Orphan(orphan) => {
                Ok(self.verify_orphan(orphan, intent).await?.into_iter().collect())
            }
        }
    }

    /// Queries the local state and then fetches the intent again. This sequence ensures that if the local
    /// state shows a finished cancellation or refund, the intent shows it too.
    async fn verify_orphan(
        &self,
        orphan: OrphanIntent,
        intent: &Intent,
    ) -> Result<Option<Difference>, ReconcileError<S::Error>> {
        let progress =
            self.orders.reservation_progress(&orphan.reservation).await.map_err(ReconcileError::Orders)?;
        let Some(orphan) = orphan.unexplained_by(intent, &progress) else { return Ok(None) };
        let OrphanIntent { reservation, order, .. } = orphan;
        let account = self.ledger.account;
        let Ok(id) = IntentId::new(&intent.id) else {
            return Ok(check::check_orphan(account, reservation, order, intent));
        };
        let current = self.ledger.intent(&id).await?;
        Ok(check::check_orphan(account, reservation, order, &current))
    }

    /// Re-reads the previously `listed` sale and its intent until the result is stable. State can change
    /// between the two reads of one round, so a single round does not prove a difference.
    async fn verify_sale(&self, listed: &SaleRecord) -> Result<Vec<Difference>, ReconcileError<S::Error>> {
        let mut previous = Vec::new();
        for _ in 0..ROUNDS_MAX {
            let differences = self.compare_once(listed).await?;
            if differences.is_empty() || differences == previous {
                return Ok(differences);
            }
            previous = differences;
        }
        Ok(previous)
    }

    async fn compare_once(&self, listed: &SaleRecord) -> Result<Vec<Difference>, ReconcileError<S::Error>> {
        let sale = self.orders.sale(listed.order).await.map_err(ReconcileError::Orders)?;
        let sale = sale.unwrap_or_else(|| listed.clone());
        let intent = self.ledger.intent(&sale.intent).await?;
        let totals = self.refund_totals(&sale, &intent).await?;
        Ok(check::check_sale(self.ledger.account, &sale, &intent, totals))
    }

    /// Returns the refund totals. The intent's refunded amount includes pending refunds, but the local amount
    /// does not. If the two differ, lists the refunds to find out which are pending.
    async fn refund_totals(
        &self,
        sale: &SaleRecord,
        intent: &Intent,
    ) -> Result<RefundTotals, ReconcileError<S::Error>> {
        let from_intent = RefundTotals::from_intent(intent);
        let is_captured = sale.capture != CaptureState::Failed && intent.status == IntentStatus::Succeeded;
        if !is_captured || from_intent.is_consistent_with(sale.refunded) {
            return Ok(from_intent);
        }
        let mut totals = RefundTotals::default();
        for refund in self.ledger.refunds(&sale.intent).await? {
            let is_pending = match refund.metadata("refund") {
                _ if check::is_pending(&refund) => true,
                Some(refund_id) if refund.is_active() => {
                    self.orders.is_refund_pending(refund_id).await.map_err(ReconcileError::Orders)?
                }
                _ => false,
            };
            totals = totals.with_refund(&refund, is_pending);
        }
        Ok(totals)
    }
}
