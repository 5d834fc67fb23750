//! Compares the cluster's paid orders with the ledger of each merchant account at the payment provider. A
//! ledger consists of the account's payment intents and refunds.

use engine::types::text::IntentId;

use super::check::{self, RefundTotals};
use super::compare::{Comparison, OrphanIntent, SuspectedDifference};
use super::difference::{Difference, ReconciliationReport};
use super::ledger_reader::{LedgerReadError, LedgerReader, ReconcilePeriod};
use super::order_source::{CaptureState, OrderSource, PaidOrder};
use crate::client::{Intent, IntentStatus};
use crate::provider::Provider;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReconcileError<E> {
    #[error(transparent)]
    ReadProviderLedger(#[from] LedgerReadError),
    #[error("the cluster's orders cannot be read")]
    ReadClusterOrders(E),
}

/// Compares `paid_orders` with the ledgers of all accounts, reading pages of 100 intents sequentially.
///
/// Read `paid_orders` *before* calling this function. Otherwise an order paid after the ledger was read would
/// look as if its intent were missing.
///
/// If an intent has no order or differs from its order, both sides are read again. Payments in progress,
/// changes made since `paid_orders` was read, and pending refunds are therefore not reported as differences.
///
/// # Errors
/// Returns [`ReconcileError`] if a provider request still fails after retries, or if `order_source` cannot be
/// queried.
pub async fn reconcile<S: OrderSource + Sync>(
    provider: &Provider,
    paid_orders: impl IntoIterator<Item = PaidOrder>,
    order_source: &S,
    period: ReconcilePeriod,
) -> Result<ReconciliationReport, ReconcileError<S::Error>> {
    let shop_ids = order_source.shop_ids().await.map_err(ReconcileError::ReadClusterOrders)?;
    let mut comparison = Comparison::new(paid_orders, shop_ids);
    for account in provider.accounts().iter() {
        let ledger = LedgerReader { provider, account: &account.name };
        let mut last_intent_id: Option<String> = None;
        loop {
            let page = ledger.fetch_intents_page(period, last_intent_id.as_deref()).await?;
            for intent in &page.data {
                if let Some(suspected) = comparison.match_intent(&account.name, intent) {
                    let confirmed_differences =
                        DifferenceVerifier { ledger, order_source }.verify(suspected, intent).await?;
                    comparison.record_differences(intent, confirmed_differences);
                }
            }
            match page.data.into_iter().next_back() {
                Some(last_intent) if page.has_more => last_intent_id = Some(last_intent.id),
                _ => break,
            }
        }
    }
    Ok(comparison.finish())
}

/// Maximum number of times that an order and its intent are re-read. Re-reading stops early once they match
/// or show the same difference twice in a row.
const VERIFY_ROUNDS_MAX: u32 = 5;

/// Verifies a suspected difference by reading the order and the intent again. The first reads happened at
/// different times, so the payment may have progressed in between.
struct DifferenceVerifier<'a, S> {
    ledger: LedgerReader<'a>,
    order_source: &'a S,
}

impl<S: OrderSource> DifferenceVerifier<'_, S> {
    /// Returns the differences that remain after verification.
    async fn verify(
        &self,
        suspected: SuspectedDifference,
        intent: &Intent,
    ) -> Result<Vec<Difference>, ReconcileError<S::Error>> {
        match suspected {
            SuspectedDifference::PaidOrder(paid_order) => self.verify_paid_order(&paid_order).await,
            SuspectedDifference::Orphan(orphan) => {
                Ok(self.verify_orphan(orphan, intent).await?.into_iter().collect())
            }
        }
    }

    /// Verifies an intent that has funds but no matching order. The intent is fetched after the cluster is
    /// queried, so the intent reflects every cancellation or refund that the cluster reported as finished.
    async fn verify_orphan(
        &self,
        orphan: OrphanIntent,
        intent: &Intent,
    ) -> Result<Option<Difference>, ReconcileError<S::Error>> {
        let progress = self
            .order_source
            .reservation_progress(&orphan.origin.reservation)
            .await
            .map_err(ReconcileError::ReadClusterOrders)?;
        let Some(origin) = orphan.keep_if_unexplained_by(intent, &progress) else { return Ok(None) };
        let account = self.ledger.account;
        let Ok(id) = IntentId::new(&intent.id) else {
            return Ok(check::check_intent_without_order(account, origin, intent));
        };
        let current_intent = self.ledger.fetch_intent(&id).await?;
        Ok(check::check_intent_without_order(account, origin, &current_intent))
    }

    /// Re-reads `listed_order` and its intent until the result is stable. State can change between the two
    /// reads of one round, so a single round does not prove a difference.
    async fn verify_paid_order(
        &self,
        listed_order: &PaidOrder,
    ) -> Result<Vec<Difference>, ReconcileError<S::Error>> {
        let mut previous_differences = Vec::new();
        for _ in 0..VERIFY_ROUNDS_MAX {
            let differences = self.compare_once(listed_order).await?;
            if differences.is_empty() || differences == previous_differences {
                return Ok(differences);
            }
            previous_differences = differences;
        }
        Ok(previous_differences)
    }

    async fn compare_once(
        &self,
        listed_order: &PaidOrder,
    ) -> Result<Vec<Difference>, ReconcileError<S::Error>> {
        let paid_order = self
            .order_source
            .paid_order(listed_order.order)
            .await
            .map_err(ReconcileError::ReadClusterOrders)?;
        let paid_order = paid_order.unwrap_or_else(|| listed_order.clone());
        let intent = self.ledger.fetch_intent(&paid_order.intent).await?;
        let totals = self.refund_totals(&paid_order, &intent).await?;
        Ok(check::check_paid_order(self.ledger.account, &paid_order, &intent, totals))
    }

    /// Returns the refund totals. The intent's refunded amount includes pending refunds, but the order's
    /// refunded amount does not. If the two differ, lists the refunds to find out which are pending.
    async fn refund_totals(
        &self,
        paid_order: &PaidOrder,
        intent: &Intent,
    ) -> Result<RefundTotals, ReconcileError<S::Error>> {
        let intent_totals = RefundTotals::from_intent(intent);
        let is_captured =
            paid_order.capture != CaptureState::Failed && intent.status == IntentStatus::Succeeded;
        if !is_captured || intent_totals.is_consistent_with(paid_order.refunded_amount) {
            return Ok(intent_totals);
        }
        let mut totals = RefundTotals::default();
        for refund in self.ledger.fetch_refunds(&paid_order.intent).await? {
            let is_pending = match refund.metadata("refund") {
                _ if check::is_pending(&refund) => true,
                Some(refund_id) if refund.has_not_failed() => self
                    .order_source
                    .is_refund_pending(refund_id)
                    .await
                    .map_err(ReconcileError::ReadClusterOrders)?,
                _ => false,
            };
            totals = totals.with_refund(&refund, is_pending);
        }
        Ok(totals)
    }
}
