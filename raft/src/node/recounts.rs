//! Paginates audit results that do not fit in one frame. The replica caches the full result while a peer
//! fetches the pages, so the audit runs once and all pages reflect the same state.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use bincode::{Decode, Encode};
use engine::limits::PRODUCTS_PER_SHARD;
use engine::snapshot::ProductAudit;
use tokio::time::{Duration, Instant};

/// Maximum rows per response. A product takes one row, plus one per currency with payments. At up to 230
/// bytes per row, a page fills a third of the largest frame.
const ROWS_PER_PAGE: usize = 12_288;
/// Maximum cached audits per replica: one per requesting peer, plus some abandoned ones. The oldest is
/// evicted first.
const KEPT_MAX: usize = 4;
/// Lifetime of a cached audit. Longer than a peer's deadline for reading it.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// Marks a response as the first page of an audit and identifies the remaining pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Rest {
    /// Id of the cached audit.
    pub(crate) recount: u64,
    /// Total number of products in the audit.
    pub(crate) products: u64,
}

/// Request for one page of a cached audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PageRequest {
    pub(crate) recount: u64,
    /// Index of the first product to return.
    pub(crate) from: u64,
}

/// A replica's cache of audit results.
#[derive(Default)]
pub(super) struct Recounts {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next: u64,
    /// Oldest first.
    kept: VecDeque<Kept>,
}

struct Kept {
    number: u64,
    products: Arc<[ProductAudit]>,
    until: Instant,
}

impl Recounts {
    /// Truncates `products` to the first page. If more pages follow, caches the full list.
    pub(super) fn first(&self, products: &mut Vec<ProductAudit>) -> Option<Rest> {
        let fitting = fitting(products);
        if products.len() == fitting {
            return None;
        }
        let whole: Arc<[ProductAudit]> = products.as_slice().into();
        let count = whole.len() as u64;
        products.truncate(fitting);
        let recount = self.change(|state| {
            if state.kept.len() == KEPT_MAX {
                state.kept.pop_front();
            }
            let number = state.next;
            state.next += 1;
            state.kept.push_back(Kept { number, products: whole, until: Instant::now() + KEPT_FOR });
            number
        });
        Some(Rest { recount, products: count })
    }

    /// Returns the requested page, or `None` if the audit is no longer cached or the offset is out of range.
    pub(super) fn page(&self, request: PageRequest) -> Option<Vec<ProductAudit>> {
        let products = self.change(|state| {
            let kept = state.kept.iter().find(|kept| kept.number == request.recount)?;
            Some(Arc::clone(&kept.products))
        })?;
        let from = usize::try_from(request.from).ok()?;
        let rest = products.get(from..).filter(|rest| !rest.is_empty())?;
        Some(rest[..fitting(rest)].to_vec())
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        state.kept.retain(|kept| kept.until > now);
        change(&mut state)
    }
}

/// Returns how many of `products` fit in one page. One always fits, as currencies are bounded.
fn fitting(products: &[ProductAudit]) -> usize {
    let rows = products.iter().scan(0, |rows, product| {
        *rows += 1 + product.payments.takings.len();
        Some(*rows)
    });
    rows.take_while(|&rows| rows <= ROWS_PER_PAGE).count().max(products.len().min(1))
}

impl Rest {
    /// Returns the request for the page after `products`, or `None` if the list is complete.
    pub(super) fn missing(self, products: &[ProductAudit]) -> Option<PageRequest> {
        let from = products.len() as u64;
        (from < self.products).then_some(PageRequest { recount: self.recount, from })
    }

    /// Appends `page` to `products`. Returns `false` if the page is empty, or exceeds the announced total or
    /// the per-shard product limit.
    pub(super) fn add(self, products: &mut Vec<ProductAudit>, mut page: Vec<ProductAudit>) -> bool {
        let most = usize::try_from(self.products).unwrap_or(usize::MAX).min(PRODUCTS_PER_SHARD);
        let fits = !page.is_empty() && products.len() + page.len() <= most;
        if fits {
            products.append(&mut page);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use engine::snapshot::Payments;
    use engine::view::Alarms;
    use engine::{Currency, Stock, Takings, codec};

    use super::*;

    /// Returns a product audit with the largest possible encoding.
    fn audit(number: usize) -> ProductAudit {
        let most = u64::MAX;
        ProductAudit {
            product: format!("{number:064}").parse().expect("the longest id"),
            stock: Stock { total: most, available: most, held: most, sold: most, version: most },
            counted_held: most,
            counted_sold: most,
            orders: most,
            frozen: true,
            payments: payments(),
        }
    }

    fn payments() -> Payments {
        let most = u64::MAX;
        Payments {
            pending: most,
            captured: most,
            failed: most,
            paying: most,
            refunds_pending: most,
            refunds_failed: most,
            alarms: Alarms {
                unsettled: most,
                compensating: most,
                capture_failed: most,
                refund_returned: most,
            },
            takings: Vec::new(),
        }
    }

    fn takings(currency: Currency) -> Takings {
        let most = u64::MAX;
        Takings { currency, pending: most, captured: most, refunded: most, refunding: most }
    }

    #[test]
    fn as_many_products_as_a_shard_can_have_travel_in_frames_of_the_usual_size() {
        let frame_bytes_max = crate::peer::Options::new("test", 1).frame_bytes_max;
        let recounts = Recounts::default();
        let whole: Vec<ProductAudit> = (0..PRODUCTS_PER_SHARD).map(audit).collect();
        assert!(codec::encode(&whole).len() > frame_bytes_max, "the audit exceeds one frame");
        let mut products = whole.clone();
        let rest = recounts.first(&mut products).expect("paginated");
        assert!(codec::encode(&products).len() < frame_bytes_max / 2);
        let mut pages = 0;
        while let Some(missing) = rest.missing(&products) {
            pages += 1;
            let page = recounts.page(missing).expect("cached");
            assert!(codec::encode(&page).len() < frame_bytes_max / 2);
            assert!(rest.add(&mut products, page));
        }
        assert!(pages == 8 && products == whole, "{pages} pages");
    }

    #[test]
    fn products_that_were_sold_in_all_currencies_travel_too() {
        let letters = || b'a'..=b'z';
        let codes = letters().flat_map(|a| letters().flat_map(move |b| letters().map(move |c| [a, b, c])));
        let all: Vec<Takings> = codes
            .map(|code| str::from_utf8(&code).expect("letters").parse().expect("valid currency"))
            .map(takings)
            .collect();
        let mut products = vec![audit(0); 3];
        products.iter_mut().for_each(|product| product.payments.takings = all.clone());
        let (recounts, whole) = (Recounts::default(), products.clone());
        let rest = recounts.first(&mut products).expect("paginated");
        assert_eq!(products.len(), 1);
        assert!(codec::encode(&products).len() < crate::peer::Options::new("test", 1).frame_bytes_max / 2);
        while let Some(missing) = rest.missing(&products) {
            assert!(rest.add(&mut products, recounts.page(missing).expect("cached")));
        }
        assert!(products == whole);
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_kept_is_bounded_in_number_and_time() {
        let recounts = Recounts::default();
        let whole: Vec<ProductAudit> = (0..=ROWS_PER_PAGE).map(audit).collect();
        assert_eq!(recounts.first(&mut whole[1..].to_vec()), None, "a single page is not cached");
        let rests: Vec<Rest> =
            (0..=KEPT_MAX).map(|_| recounts.first(&mut whole.clone()).expect("paginated")).collect();
        let last =
            |rest: &Rest| recounts.page(PageRequest { recount: rest.recount, from: ROWS_PER_PAGE as u64 });
        assert_eq!(last(&rests[0]), None, "the oldest audit was evicted");
        assert_eq!(last(&rests[KEPT_MAX]), Some(whole[ROWS_PER_PAGE..].to_vec()));
        assert_eq!(recounts.page(PageRequest { recount: rests[1].recount, from: whole.len() as u64 }), None);
        tokio::time::advance(KEPT_FOR).await;
        assert_eq!(last(&rests[KEPT_MAX]), None);
    }

    #[test]
    fn a_page_that_brings_nothing_or_too_much_is_none() {
        let two = Rest { recount: 0, products: 2 };
        let mut products = vec![audit(0)];
        assert!(!two.add(&mut products, Vec::new()) && !two.add(&mut products, vec![audit(1), audit(2)]));
        assert!(two.missing(&products).is_some());
        assert!(two.add(&mut products, vec![audit(1)]));
        assert_eq!(two.missing(&products), None);
        let endless = Rest { recount: 0, products: u64::MAX };
        let mut products = vec![audit(0); PRODUCTS_PER_SHARD];
        assert!(!endless.add(&mut products, vec![audit(1)]), "exceeds the per-shard product limit");
    }
}
