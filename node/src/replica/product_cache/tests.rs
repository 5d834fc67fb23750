use engine::lane::ProductViewLane;
use engine::{DurationMillis, Money, OmittedIfDefault, PaymentMode, SaleTerms, Stock, UnixMillis, codec};

use super::*;
use crate::base::random::SeededRng;
use crate::replica::change_notifications::CHANGED_RESERVATIONS_MAX;

const SHARD: ShardId = ShardId(0);

fn product_view(id: &str, status: ProductStatus) -> ProductView {
    let terms = SaleTerms {
        name: "Thing".parse().expect("valid name"),
        price: Money { amount: 100, currency: "usd".parse().expect("valid currency") },
        stock: 0,
        max_per_buyer: 1,
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(60),
        opens_at: UnixMillis(0),
        closes_at: None,
        payment_mode: PaymentMode::None,
        lane_count: 1,
    };
    ProductView {
        id: id.parse().expect("valid id"),
        terms,
        details: Default::default(),
        revision: 1,
        lane: Default::default(),
        status,
        quota_room: Default::default(),
        stock: Stock::default(),
        own_terms: Default::default(),
        created_at: UnixMillis(0),
    }
}

/// Returns the cache update that a replica sends after it applies the log entry at `index`. Each entry is
/// assumed to emit one event.
fn replica_update(index: u64, views: impl IntoIterator<Item = ProductView>) -> ReplicaUpdate {
    let summary = ShardSummary { applied_index: index, event_sequence: index, ..ShardSummary::default() };
    let changed_products = views.into_iter().collect();
    ReplicaUpdate {
        summary,
        changed_products,
        access: AccessUpdate::default(),
        sales_stats: Vec::new(),
        changed_reservations: None,
        is_snapshot: false,
    }
}

fn read_changes_page(source: &ProductCache, request: &ChangesRequest) -> ChangesPage {
    source.start_recording_changes(SHARD, request);
    codec::decode(&codec::encode(&source.read_changes(SHARD, request))).expect("a page round-trips")
}

#[test]
fn search_results_reflect_product_edits() {
    let cache = ProductCache::default();
    let view = |(id, sku): (&str, &str)| {
        let mut view = product_view(id, ProductStatus::Open);
        view.details.0.sku = sku.parse().ok();
        view
    };
    let search = |sku: &str, group: &str, after: &str| {
        let filter = ProductFilter { sku: sku.parse().ok(), group: group.parse().ok() };
        let results = cache.search(&filter, after.parse().ok().as_ref(), 10);
        results.iter().map(|view| &*view.id).collect::<Vec<_>>().join(" ")
    };
    cache.update(
        SHARD,
        replica_update(1, [("a", "X"), ("a-b", "X"), ("a.1", "X 1"), ("a.2", ""), ("ab", "")].map(view)),
    );
    assert_eq!(search("", "a", ""), "a a.1 a.2");
    assert_eq!(search("", "a", "a"), "a.1 a.2");
    assert_eq!(search("", "a", "a.1"), "a.2");
    assert_eq!(search("X", "", ""), "a a-b");
    assert_eq!(search("X", "", "a"), "a-b");
    assert_eq!(search("X", "a", ""), "a");
    cache.update(SHARD, replica_update(2, [("a", "Y"), ("a.1", "")].map(view)));
    assert_eq!([search("X", "", ""), search("Y", "", "")], ["a-b", "a"]);
    assert_eq!(cache.read().by_sku.len(), 2);
}

#[test]
fn newly_frozen_product_is_reported_once() {
    let cache = ProductCache::default();
    let frozen_by = |index, views: &[ProductView]| {
        let frozen = cache.update(SHARD, replica_update(index, views.to_vec())).newly_frozen;
        frozen.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let (open, frozen) = (ProductStatus::Open, ProductStatus::Frozen);
    assert_eq!(frozen_by(1, &[product_view("a", open), product_view("b", frozen)]), ["b"]);
    assert_eq!(frozen_by(2, &[product_view("a", frozen), product_view("b", frozen)]), ["a"]);
    assert!(frozen_by(3, &[product_view("b", open)]).is_empty());
    assert_eq!(frozen_by(4, &[product_view("b", frozen)]), ["b"]);
}

#[test]
fn stock_lanes_on_several_shards_are_merged_into_one_product() {
    let cache = ProductCache::default();
    let lane = |index, net_exported_units, total, sold| {
        let mut view = product_view("a", ProductStatus::Open);
        view.terms.lane_count = 3;
        view.lane = OmittedIfDefault(Some(ProductViewLane { index, net_exported_units, sync_version: 1 }));
        view.stock =
            Stock { total, available: total - sold, held: 0, sold, version: 1, ..Default::default() };
        view
    };
    let (first, last) = (lane(0, 4, 6, 1), lane(2, -4, 4, 2));
    let id = &first.id;
    assert_eq!(cache.lane_count(id), 1);
    cache.update(ShardId(2), replica_update(1, [last.clone()]));
    assert!(cache.product(id).is_none() && cache.products(None, 10).is_empty(), "lane 0 has the terms");
    assert_eq!((cache.lane_count(id), cache.multi_lane_products()), (3, vec![id.clone()]));
    cache.update(SHARD, replica_update(1, [first.clone()]));
    let stocks = Vec::from_iter(cache.products(None, 10).iter().map(|view| view.stock));
    assert_eq!(
        stocks,
        [Stock { total: 10, available: 7, held: 0, sold: 3, version: 2, ..Default::default() }]
    );
    let stocks = Vec::from_iter(cache.lane_views(id).into_iter().map(|view| Some(view?.stock)));
    assert_eq!(stocks, [Some(first.stock), None, Some(last.stock)]);
}

#[test]
fn only_a_newer_snapshot_clears_sales_stats() {
    let cache = ProductCache::default();
    let view = product_view("a", ProductStatus::Open);
    let sales_stats = vec![(view.id.clone(), SalesStats::default())];
    cache.update(SHARD, ReplicaUpdate { sales_stats, ..replica_update(5, [view.clone()]) });
    for (index, is_snapshot, has_stats) in [(6, false, true), (3, true, true), (7, true, false)] {
        cache.update(SHARD, ReplicaUpdate { is_snapshot, ..replica_update(index, [view.clone()]) });
        assert_eq!(cache.sales_stats(&view.id).is_some(), has_stats, "at index {index}");
    }
}

#[test]
fn changes_page_lists_either_all_changed_reservations_or_none() {
    let cache = ProductCache::default();
    let ids = |numbers: std::ops::Range<u64>| {
        Some(Vec::from_iter(numbers.map(|number| ReservationId::new(SHARD, 1, number))))
    };
    let apply = |index, changed_reservations| {
        cache
            .update(SHARD, ReplicaUpdate { changed_reservations, ..replica_update(index, []) })
            .wants_reservations
    };
    let reservations_changed_after = |since_index| {
        read_changes_page(
            &cache,
            &ChangesRequest { since_index, after_product: None, wants_reservations: true },
        )
        .changed_reservations
    };
    assert!(!apply(1, None));
    assert_eq!((reservations_changed_after(0), reservations_changed_after(1)), (None, ids(0..0)));
    assert!(apply(2, ids(0..2)) && apply(3, ids(2..3)));
    assert_eq!((reservations_changed_after(1), reservations_changed_after(2)), (ids(0..3), ids(2..3)));
    apply(4, ids(3..CHANGED_RESERVATIONS_MAX as u64 + 1));
    assert_eq!(
        (reservations_changed_after(1), reservations_changed_after(2)),
        (None, ids(2..CHANGED_RESERVATIONS_MAX as u64 + 1))
    );
}

/// Three replicas apply one log at different speeds, and each has its own cache. The first cache also copies
/// pages of changed products from the other two, and picks the source of each page at random.
#[test]
fn copying_cache_misses_no_change_and_never_reverts_a_product() {
    const PRODUCT_COUNT: usize = 6_000;
    const LOG_ENTRY_COUNT: usize = 40;
    let view = |number: usize, index: usize| {
        let stock = Stock { version: index as u64, ..Stock::default() };
        ProductView { stock, ..product_view(&format!("p{number:04}"), ProductStatus::Open) }
    };
    for seed in 0..4 {
        let mut rng = SeededRng(seed);
        // The products that each log entry changes. Entry 1 creates all products.
        let mut log = vec![Vec::new(), Vec::from_iter(0..PRODUCT_COUNT)];
        for _ in 2..=LOG_ENTRY_COUNT {
            let count = [1, 50, 3_000][rng.next_below(3)];
            log.push(Vec::from_iter((0..count).map(|_| rng.next_below(PRODUCT_COUNT))));
        }
        let caches: [ProductCache; 3] = Default::default();
        let mut applied_indexes = [0; 3];
        let mut advance = |rng: &mut SeededRng, replica: usize| {
            let (from, to) =
                (applied_indexes[replica], LOG_ENTRY_COUNT.min(applied_indexes[replica] + rng.next_below(4)));
            let changes =
                (from + 1..=to).flat_map(|index| log[index].iter().map(move |&number| (number, index)));
            let views = BTreeMap::from_iter(changes).into_iter().map(|(number, index)| view(number, index));
            caches[replica].update(SHARD, replica_update(to as u64, views));
            applied_indexes[replica] = to;
        };
        let (copying_cache, mut versions) = (&caches[0], vec![0; PRODUCT_COUNT]);
        while copying_cache.summary(SHARD).applied_index < LOG_ENTRY_COUNT as u64 {
            let since_index = copying_cache.summary(SHARD).applied_index;
            let mut request = ChangesRequest { since_index, after_product: None, wants_reservations: false };
            let mut summaries = Vec::new();
            loop {
                let replica = [0, 1, 1, 2, 2][rng.next_below(5)];
                advance(&mut rng, replica);
                let page = read_changes_page(&caches[1 + rng.next_below(2)], &request);
                summaries.push(page.summary);
                request.after_product.clone_from(&page.next_cursor);
                let oldest = summaries.iter().copied().min_by_key(|summary| summary.applied_index);
                copying_cache.apply_changes(SHARD, page, oldest.filter(|_| request.after_product.is_none()));
                if request.after_product.is_none() {
                    break;
                }
            }
            for view in copying_cache.products(None, PRODUCT_COUNT) {
                let version = &mut versions[view.id[1..].parse::<usize>().expect("a number")];
                assert!(view.stock.version >= *version, "seed {seed}: {} moved backwards", view.id);
                *version = view.stock.version;
            }
            for (index, numbers) in (0..=copying_cache.summary(SHARD).applied_index).zip(&log) {
                let is_complete = numbers.iter().all(|&number| versions[number] >= index);
                assert!(is_complete, "seed {seed}: a change of entry {index} is missing");
            }
        }
    }
}

#[test]
fn key_depends_on_secret_and_purpose() {
    let key = derive_key_from_secret(&[7; 16], "tickets");
    assert_eq!(key, derive_key_from_secret(&[7; 16], "tickets"));
    assert_ne!(key, derive_key_from_secret(&[7; 16], "other tickets"));
    assert_ne!(key, derive_key_from_secret(&[8; 16], "tickets"));
}

#[test]
fn frozen_counts_and_removed_obstacles_follow_the_status() {
    use ProductStatus::{Archived, Frozen, Open, Paused, SoldOut};

    let cache = ProductCache::default();
    let steps = [
        (Open, false),
        (SoldOut, false),
        (Paused, false),
        (Open, true),
        (Open, false),
        (Frozen, false),
        (Frozen, false),
        (Archived, false),
    ];
    for (index, (status, is_reopened)) in (1..).zip(steps) {
        let result = cache.update(SHARD, replica_update(index, [product_view("a", status)]));
        assert_eq!(result.removed_obstacles, Vec::from_iter(is_reopened.then(|| Obstacle::product("a"))));
        assert_eq!(cache.frozen_counts().remove(&SHARD), (status == Frozen).then_some(1));
    }
}

#[test]
fn each_product_is_visited_once_without_the_lock() {
    let cache = ProductCache::default();
    let ids = Vec::from_iter((0..=2 * PRODUCTS_PER_LOCK).map(|number| format!("p{number:04}")));
    cache.update(SHARD, replica_update(1, ids.iter().map(|id| product_view(id, ProductStatus::Open))));

    let mut visited = Vec::new();
    cache.for_each_product(|view, _| {
        assert!(cache.state.try_write().is_ok());
        visited.push(view.id.to_string());
    });
    assert_eq!(visited, ids);
}
