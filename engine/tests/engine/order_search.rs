//! Tests the search among the orders in memory.

use engine::command::{Confirm, InitShard, Reserve, UpgradeStateMachine};
use engine::record_lists::{self, ListCursor, ListFilter, OrderSearch, ShardListIndex};
use engine::view::{OrderStatus, OrderView};
use engine::{
    Command, MAX_STATE_MACHINE_VERSION, Metadata, MetadataPatch, OmittedIfDefault, OrderId, Proposal, Shard,
    codec,
};

use crate::fixtures::{
    self, START_TIME, parse_valid, put_product, reservation_id, reserve_one_unit, sale_terms, usd,
};

fn apply(shard: &mut Shard, command: Command) {
    fixtures::apply(shard, START_TIME, [Proposal::new(command)]).assert_all_succeeded();
}

/// Orders 1 and 257 share their number.
fn order_id(number: u64) -> OrderId {
    OrderId::new(reservation_id(0).shard(), START_TIME.0, number << 32 | 0x1ec9_0700 | number & 0xff)
}

fn buy(shard: &mut Shard, number: u64, product: &str, buyer: &str, metadata: &[(&str, &str)]) {
    let metadata = Metadata::new(metadata.iter().map(|&(key, value)| (key.into(), value.into())).collect());
    let metadata = OmittedIfDefault(metadata.expect("valid metadata"));
    apply(shard, Command::Reserve(Reserve { metadata, ..reserve_one_unit(number, product, buyer) }));
    let (reservation, payment) = (reservation_id(number), parse_valid(&format!("pi_3Qx{number}")));
    apply(
        shard,
        Command::Confirm(Confirm {
            reservation,
            buyer: None,
            order: order_id(number),
            payment,
            paid: usd(100),
            options: Default::default(),
        }),
    );
}

fn shard_with_orders() -> Shard {
    let mut shard = Shard::new(reservation_id(0).shard());
    apply(&mut shard, Command::InitShard(InitShard { secret: [3; 16] }));
    apply(
        &mut shard,
        Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }),
    );
    for product in ["shoe", "hat"] {
        apply(&mut shard, put_product(product, sale_terms(100, 100)));
    }
    buy(&mut shard, 1, "shoe", "b-1", &[("name", "Jörg  Weiß "), ("email", "Joerg@Example.org")]);
    buy(&mut shard, 2, "hat", "email:ann@example.org", &[("first_name", "Ann"), ("last_name", "O’Lee")]);
    buy(&mut shard, 3, "hat", "b-3", &[("name", "Γιώργος Işık"), ("city", "Dresden")]);
    buy(&mut shard, 4, "hat", "joerg@example.org", &[("email", "joerg@example.org")]);
    buy(&mut shard, 5, "hat", "b-6", &[("name", "Anna Maria Schmidt-Meyer")]);
    buy(&mut shard, 257, "hat", "b-5", &[]);
    shard
}

fn search_filter(text: &str) -> ListFilter<OrderStatus> {
    let search = OrderSearch::parse(text, None).expect("not blank");
    ListFilter { search: OmittedIfDefault(Some(search)), ..ListFilter::default() }
}

/// Reads pages of one order, and returns the arguments of [`order_id`].
fn find(lists: &ShardListIndex, filter: &ListFilter<OrderStatus>) -> Vec<u64> {
    let mut orders = Vec::<OrderView>::new();
    loop {
        let page = record_lists::list_orders([lists], filter, orders.last().map(ListCursor::of_order), 1);
        orders.extend(page.items);
        if !page.has_more {
            return orders.iter().map(|order| order.id.random_bits() >> 32 & 0xffff).collect();
        }
    }
}

#[test]
fn orders_are_found_as_people_type_or_paste() {
    let lists = ShardListIndex::new(shard_with_orders().snapshot());
    let cases: [(&str, &[u64]); 29] = [
        ("JÖRG WEISS", &[1]),
        (" jo\u{308}rg\u{a0}weiß\n", &[1]),
        ("\u{202a}Jorg Weiss\u{202c}", &[1]),
        ("ann o'lee", &[2]),
        ("ΓΙΩΡΓΟΣ IŞIK", &[3]),
        ("joerg@EXAMPLE.org", &[1, 4]),
        ("Jörg Weiß <joerg@example.org>", &[1, 4]),
        ("mailto:Ann@example.org", &[2]),
        ("email:ann@example.org", &[2]),
        ("pi_3Qx3", &[3]),
        ("1EC90702", &[2]),
        ("# 1ec9 0702", &[2]),
        ("#1EC90701", &[1, 257]),
        (&order_id(257).to_string().to_uppercase(), &[257]),
        (&order_id(513).to_string(), &[]),
        ("Jörg", &[1]),
        ("weiss", &[1]),
        ("O’Lee", &[2]),
        ("lee", &[2]),
        ("Weiß, Jörg", &[1]),
        ("anna schmidt", &[5]),
        ("Meyer-Schmidt Maria", &[5]),
        ("Anna Weiß", &[]),
        ("Wei", &[]),
        ("example.org", &[]),
        ("Dresden", &[]),
        ("b-1", &[]),
        ("#", &[]),
        ("<>", &[]),
    ];
    for (text, expected) in cases {
        assert_eq!(find(&lists, &search_filter(text)), expected, "{text:?}");
    }
    let by_email = search_filter("joerg@example.org");
    assert_eq!(find(&lists, &ListFilter { product: Some(parse_valid("hat")), ..by_email.clone() }), [4]);
    assert!(find(&lists, &ListFilter { status: Some(OrderStatus::Refunded), ..by_email.clone() }).is_empty());
    assert!(!format!("{by_email:?}").contains("joerg"));
    assert_eq!(OrderSearch::parse(" \u{200b}", None), None);
}

#[test]
fn update_adds_new_orders_and_forgets_erased_buyers() {
    let mut shard = shard_with_orders();
    let mut lists = ShardListIndex::new(shard.snapshot());
    assert_eq!(find(&lists, &search_filter("Ann O'Lee")), [2]);
    buy(&mut shard, 6, "shoe", "b-6", &[("name", "Ann O'Lee")]);
    apply(&mut shard, Command::ArchiveProduct(parse_valid("hat")));
    apply(&mut shard, Command::EraseBuyer(parse_valid("email:ann@example.org")));
    lists.update(shard.snapshot());
    let texts = ["Ann O'Lee", "ann@example.org", "1EC90702", "pi_3Qx6"];
    assert_eq!(texts.map(|text| find(&lists, &search_filter(text))), [vec![6], vec![], vec![2], vec![6]]);
}

#[test]
fn letters_with_a_stroke_fold_to_plain_ones() {
    assert_eq!(record_lists::fold_text("Łukasz SØRENSEN Đoković"), "lukasz sorensen dokovic");
}

#[test]
fn corrected_order_is_found_only_by_its_new_name() {
    let mut shard = shard_with_orders();
    let mut lists = ShardListIndex::new(shard.snapshot());
    assert_eq!(find(&lists, &search_filter("Ann O'Lee")), [2]);
    let name = Metadata::new([("last_name".into(), "Roe".into())].into()).expect("valid metadata");
    apply(&mut shard, Command::EditOrder(order_id(2), MetadataPatch::Merge(name)));
    lists.update(shard.snapshot());
    assert_eq!(["Ann O'Lee", "Ann Roe"].map(|text| find(&lists, &search_filter(text))), [vec![], vec![2]]);
}

/// Release 0.2.0 reads five optional fields, and then the optional cursor of the page.
#[test]
fn previous_release_decodes_a_filter_only_without_a_search() {
    type OldQuery = ([Option<String>; 4], Option<OrderStatus>, Option<ListCursor>);
    let decode = |filter| codec::decode::<OldQuery>(&codec::encode(&(filter, None::<ListCursor>)));
    assert!(decode(ListFilter::default()).is_ok());
    assert!(decode(search_filter("ann")).is_err());
}
