//! Paginates audit results that do not fit in one frame of the node-to-node protocol. An audit recounts the
//! stock and payments of each product. The replica caches the full result while a peer fetches the pages, so
//! the audit runs once and all pages reflect the same state.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use bincode::{Decode, Encode};
use engine::limits::PRODUCTS_PER_SHARD;
use engine::snapshot::ProductAudit;
use tokio::time::{Duration, Instant};

/// Maximum size of a page, in rows. A row is a unit for estimating size, and stands for up to 230 bytes. A
/// full page fills a third of the largest frame. A product counts as one row, plus one for each currency of
/// its payments, plus one for every two shards that share its stock.
const ROWS_PER_PAGE: usize = 12_288;
/// Maximum cached audits per replica: one per requesting peer, plus a few audits that a peer stopped reading.
/// The oldest is evicted first.
const CACHED_AUDITS_MAX: usize = 4;
/// Lifetime of a cached audit. It is longer than the time that a peer allows for fetching all pages.
const CACHE_TTL: Duration = Duration::from_secs(30);

/// Marks a response as the first page of an audit and identifies the remaining pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AuditContinuation {
    pub(crate) audit_id: u64,
    pub(crate) total_products: u64,
}

/// Request for one page of a cached audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AuditPageRequest {
    pub(crate) audit_id: u64,
    /// Index of the first product to return.
    pub(crate) offset: u64,
}

/// A replica's cache of audit results.
#[derive(Default)]
pub(crate) struct AuditPageCache {
    state: Mutex<CacheState>,
}

#[derive(Default)]
struct CacheState {
    next_id: u64,
    /// Oldest first.
    audits: VecDeque<CachedAudit>,
}

struct CachedAudit {
    id: u64,
    products: Arc<[ProductAudit]>,
    expires_at: Instant,
}

impl AuditPageCache {
    /// Truncates `products` to the first page. If more pages follow, caches the full list.
    pub(crate) fn truncate_to_first_page(
        &self,
        products: &mut Vec<ProductAudit>,
    ) -> Option<AuditContinuation> {
        let first_page_len = page_len(products);
        if products.len() == first_page_len {
            return None;
        }
        let all_products: Arc<[ProductAudit]> = products.as_slice().into();
        let total_products = all_products.len() as u64;
        products.truncate(first_page_len);
        let audit_id = self.with_unexpired_audits(|state| {
            if state.audits.len() == CACHED_AUDITS_MAX {
                state.audits.pop_front();
            }
            let id = state.next_id;
            state.next_id += 1;
            state.audits.push_back(CachedAudit {
                id,
                products: all_products,
                expires_at: Instant::now() + CACHE_TTL,
            });
            id
        });
        Some(AuditContinuation { audit_id, total_products })
    }

    /// Returns the requested page, or `None` if the audit is no longer cached or the offset is out of range.
    pub(crate) fn page(&self, request: AuditPageRequest) -> Option<Vec<ProductAudit>> {
        let products = self.with_unexpired_audits(|state| {
            let cached = state.audits.iter().find(|cached| cached.id == request.audit_id)?;
            Some(Arc::clone(&cached.products))
        })?;
        let offset = usize::try_from(request.offset).ok()?;
        let remaining = products.get(offset..).filter(|remaining| !remaining.is_empty())?;
        Some(remaining[..page_len(remaining)].to_vec())
    }

    fn with_unexpired_audits<T>(&self, f: impl FnOnce(&mut CacheState) -> T) -> T {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        state.audits.retain(|cached| cached.expires_at > now);
        f(&mut state)
    }
}

/// Returns how many of `products` fit in one page. The first product is always included, even if it exceeds
/// [`ROWS_PER_PAGE`]. It still fits in a frame, because a product has payment totals for a bounded number of
/// currencies.
fn page_len(products: &[ProductAudit]) -> usize {
    let cumulative_row_counts = products.iter().scan(0, |rows, product| {
        let lane_count = product.lane.0.as_ref().map_or(0, |lane| lane.transfer_states.len());
        *rows += 1 + product.payments.totals.len() + lane_count.div_ceil(2);
        Some(*rows)
    });
    cumulative_row_counts.take_while(|&rows| rows <= ROWS_PER_PAGE).count().max(products.len().min(1))
}

impl AuditContinuation {
    /// Returns the request for the page after `products`, or `None` if the list is complete.
    pub(crate) fn next_page(self, products: &[ProductAudit]) -> Option<AuditPageRequest> {
        let offset = products.len() as u64;
        (offset < self.total_products).then_some(AuditPageRequest { audit_id: self.audit_id, offset })
    }

    /// Appends `page` to `products`. Returns `false` if the page is empty, or exceeds the announced total or
    /// the per-shard product limit.
    pub(crate) fn append_page(self, products: &mut Vec<ProductAudit>, mut page: Vec<ProductAudit>) -> bool {
        let products_max = usize::try_from(self.total_products).unwrap_or(usize::MAX).min(PRODUCTS_PER_SHARD);
        let fits = !page.is_empty() && products.len() + page.len() <= products_max;
        if fits {
            products.append(&mut page);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use engine::snapshot::PaymentStats;
    use engine::view::AlarmCounts;
    use engine::{Currency, PaymentTotals, Stock, codec};

    use super::*;

    /// Returns a product audit with the largest possible encoding.
    fn largest_product_audit(number: usize) -> ProductAudit {
        let max = u64::MAX;
        ProductAudit {
            product: format!("{number:064}").parse().expect("the longest id"),
            lane: Default::default(),
            stock: Stock {
                total: max,
                available: max,
                held: max,
                sold: max,
                version: max,
                ..Default::default()
            },
            counted_held: max,
            counted_sold: max,
            order_count: max,
            frozen: true,
            is_over_quota: engine::OmittedIfDefault(true),
            payments: largest_payment_stats(),
        }
    }

    fn largest_payment_stats() -> PaymentStats {
        let max = u64::MAX;
        PaymentStats {
            pending_captures: max,
            captured_orders: max,
            failed_captures: max,
            paying_reservations: max,
            refunds_pending: max,
            refunds_failed: max,
            alarms: AlarmCounts {
                disputed: engine::OmittedIfDefault(max),
                unsettled: max,
                compensating: max,
                capture_failed: max,
                refund_returned: max,
                extension: engine::view::AlarmCountsExtension { refund_unknown: max },
            },
            totals: Vec::new(),
        }
    }

    fn largest_payment_totals(currency: Currency) -> PaymentTotals {
        let max = u64::MAX;
        PaymentTotals { currency, pending: max, captured: max, refunded: max, refunding: max }
    }

    #[test]
    fn pages_of_full_shard_audit_fit_default_frame_size() {
        let frame_bytes_max = raft::peer::Options::new("test", 1).frame_bytes_max;
        let cache = AuditPageCache::default();
        let all_products: Vec<ProductAudit> = (0..PRODUCTS_PER_SHARD).map(largest_product_audit).collect();
        assert!(codec::encode(&all_products).len() > frame_bytes_max, "the audit exceeds one frame");
        let mut products = all_products.clone();
        let continuation = cache.truncate_to_first_page(&mut products).expect("paginated");
        assert!(codec::encode(&products).len() < frame_bytes_max / 2);
        let mut page_count = 0;
        while let Some(request) = continuation.next_page(&products) {
            page_count += 1;
            let page = cache.page(request).expect("cached");
            assert!(codec::encode(&page).len() < frame_bytes_max / 2);
            assert!(continuation.append_page(&mut products, page));
        }
        assert!(page_count == 8 && products == all_products, "{page_count} pages");
    }

    #[test]
    fn product_with_every_currency_fits_one_page() {
        let letters = || b'a'..=b'z';
        let codes = letters().flat_map(|a| letters().flat_map(move |b| letters().map(move |c| [a, b, c])));
        let all_totals: Vec<PaymentTotals> = codes
            .map(|code| str::from_utf8(&code).expect("letters").parse().expect("valid currency"))
            .map(largest_payment_totals)
            .collect();
        let mut products = vec![largest_product_audit(0); 3];
        products.iter_mut().for_each(|product| product.payments.totals = all_totals.clone());
        let (cache, all_products) = (AuditPageCache::default(), products.clone());
        let continuation = cache.truncate_to_first_page(&mut products).expect("paginated");
        assert_eq!(products.len(), 1);
        assert!(codec::encode(&products).len() < raft::peer::Options::new("test", 1).frame_bytes_max / 2);
        while let Some(request) = continuation.next_page(&products) {
            assert!(continuation.append_page(&mut products, cache.page(request).expect("cached")));
        }
        assert!(products == all_products);
    }

    #[tokio::test(start_paused = true)]
    async fn cache_is_bounded_by_count_and_ttl() {
        let cache = AuditPageCache::default();
        let all_products: Vec<ProductAudit> = (0..=ROWS_PER_PAGE).map(largest_product_audit).collect();
        assert_eq!(
            cache.truncate_to_first_page(&mut all_products[1..].to_vec()),
            None,
            "a single page is not cached"
        );
        let continuations: Vec<AuditContinuation> = (0..=CACHED_AUDITS_MAX)
            .map(|_| cache.truncate_to_first_page(&mut all_products.clone()).expect("paginated"))
            .collect();
        let last_page = |continuation: &AuditContinuation| {
            cache.page(AuditPageRequest { audit_id: continuation.audit_id, offset: ROWS_PER_PAGE as u64 })
        };
        assert_eq!(last_page(&continuations[0]), None, "the oldest audit was evicted");
        assert_eq!(
            last_page(&continuations[CACHED_AUDITS_MAX]),
            Some(all_products[ROWS_PER_PAGE..].to_vec())
        );
        assert_eq!(
            cache.page(AuditPageRequest {
                audit_id: continuations[1].audit_id,
                offset: all_products.len() as u64
            }),
            None
        );
        tokio::time::advance(CACHE_TTL).await;
        assert_eq!(last_page(&continuations[CACHED_AUDITS_MAX]), None);
    }

    #[test]
    fn empty_or_oversized_page_is_rejected() {
        let continuation = AuditContinuation { audit_id: 0, total_products: 2 };
        let mut products = vec![largest_product_audit(0)];
        assert!(
            !continuation.append_page(&mut products, Vec::new())
                && !continuation
                    .append_page(&mut products, vec![largest_product_audit(1), largest_product_audit(2)])
        );
        assert!(continuation.next_page(&products).is_some());
        assert!(continuation.append_page(&mut products, vec![largest_product_audit(1)]));
        assert_eq!(continuation.next_page(&products), None);
        let oversized_continuation = AuditContinuation { audit_id: 0, total_products: u64::MAX };
        let mut products = vec![largest_product_audit(0); PRODUCTS_PER_SHARD];
        assert!(
            !oversized_continuation.append_page(&mut products, vec![largest_product_audit(1)]),
            "exceeds the per-shard product limit"
        );
    }
}
