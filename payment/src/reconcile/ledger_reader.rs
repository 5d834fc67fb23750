//! Reads the payment provider's ledger page by page.

use std::time::Duration;

use engine::types::text::{AccountName, IntentId};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::client::{CallOutcome, Intent, Page, ProviderCall, ProviderObject, Refund};
use crate::provider::Provider;

/// Maximum number of attempts per request.
const ATTEMPTS_MAX: u32 = 8;
/// Delay before the first retry. It doubles after each attempt.
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
/// Sanity limit on the number of refunds of one intent.
const REFUNDS_PER_INTENT_MAX: usize = 1_000;

/// A range of creation times, in Unix seconds. Reconciliation compares the payment intents created in this
/// range with the shop's orders. The range must start early enough to include the intent of every compared
/// order, because an intent can be created minutes before its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReconcilePeriod {
    /// Start of the range, inclusive.
    pub since: u64,
    /// End of the range, inclusive.
    pub until: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the ledger of the payment account {account} cannot be read: {reason}")]
pub struct LedgerReadError {
    pub account: AccountName,
    /// Description of the last failure, and the remedy if one is known.
    pub reason: String,
}

/// Reads the ledger of one merchant account.
#[derive(Clone, Copy)]
pub(super) struct LedgerReader<'a> {
    pub(super) provider: &'a Provider,
    pub(super) account: &'a AccountName,
}

impl LedgerReader<'_> {
    /// Fetches one page of intents, newest first, starting after the id `starting_after`.
    pub(super) async fn fetch_intents_page(
        self,
        period: ReconcilePeriod,
        starting_after: Option<&str>,
    ) -> Result<Page<Intent>, LedgerReadError> {
        let call = ProviderCall::list_intents(self.account, period.since, period.until, starting_after);
        match self.call_with_retry(&call).await? {
            ProviderObject::Intents(page) => Ok(page),
            other => Err(self.error(format!("{other:?}"))),
        }
    }

    pub(super) async fn fetch_intent(self, id: &IntentId) -> Result<Intent, LedgerReadError> {
        match self.call_with_retry(&ProviderCall::get_intent(self.account, id)).await? {
            ProviderObject::Intent(intent) => Ok(*intent),
            other => Err(self.error(format!("{other:?}"))),
        }
    }

    /// Fetches all refunds of an intent, newest first.
    pub(super) async fn fetch_refunds(self, intent: &IntentId) -> Result<Vec<Refund>, LedgerReadError> {
        let mut refunds: Vec<Refund> = Vec::new();
        loop {
            let starting_after = refunds.last().map(|refund| refund.id.as_str());
            let page = match self
                .call_with_retry(&ProviderCall::list_refunds(self.account, intent, starting_after))
                .await?
            {
                ProviderObject::Refunds(page) => page,
                other => return Err(self.error(format!("{other:?}"))),
            };
            let is_last = !page.has_more || page.data.is_empty();
            refunds.extend(page.data);
            if is_last {
                return Ok(refunds);
            }
            if refunds.len() >= REFUNDS_PER_INTENT_MAX {
                return Err(self.error(format!("{intent} has more than a thousand refunds")));
            }
        }
    }

    async fn call_with_retry(self, call: &ProviderCall) -> Result<ProviderObject, LedgerReadError> {
        let mut attempt_count = 0;
        let mut backoff = INITIAL_BACKOFF;
        let reason = loop {
            attempt_count += 1;
            match self.provider.call(call, None, &CancellationToken::new()).await {
                CallOutcome::Success(object) => return Ok(object),
                CallOutcome::Retry(retry) if retry.reason.needs_operator() => {
                    break format!("{retry}; check the account's key and the base URL");
                }
                CallOutcome::Retry(retry) if attempt_count == ATTEMPTS_MAX => {
                    break format!("{}; try again later", retry.reason.name());
                }
                CallOutcome::Retry(retry) => sleep(retry.delay_min.unwrap_or(backoff)).await,
                // The provider returned a 5xx with `Stripe-Should-Retry: false`.
                CallOutcome::IdempotencyKeyUnusable { status } if status >= 500 => {
                    break format!("status {status}; try again later");
                }
                other => break format!("{other:?}"),
            }
            backoff *= 2;
        };
        Err(self.error(reason))
    }

    fn error(self, reason: String) -> LedgerReadError {
        LedgerReadError { account: self.account.clone(), reason }
    }
}
