//! The products and buyers of the randomized model tests. Test steps refer to them by number.

use engine::{BuyerId, DurationMillis, Metadata, ProductDetails, ProductId, ShardId};

use crate::fixtures::parse_valid;

pub(crate) const SHARD: ShardId = ShardId(0);

/// The first three products form the product group `shoe`. `slot` costs nothing. `shoe.44` and `card` are
/// paid through the payment provider. `shoe.45` exists only if a random test step creates it.
const PRODUCT_IDS: [&str; 6] = ["shoe.42", "shoe.43", "shoe.44", "slot", "card", "shoe.45"];
/// Only tests with queues, waitlists or draws use the last two buyers.
const BUYER_IDS: [&str; BUYER_COUNT as usize] = ["alice", "bob", "carol", "dora", "erin", "frank"];
pub(crate) const BUYER_COUNT: u8 = 6;

/// Random test steps build ids from this number upwards. Test setup builds its ids from lower numbers.
pub(crate) const FIRST_STEP_ID_NUMBER: u64 = 100;

/// The numbers of the products that exist before the first random test step.
pub(crate) const INITIAL_PRODUCTS: [u8; 5] = [0, 1, 2, 3, 4];
/// The numbers of the extra products for `InitialState::LargeProductGroup`. The engine counts each buyer's
/// units per product, and changes how it stores these counts above eight products. The extra products test
/// that case.
pub(crate) const LARGE_GROUP_PRODUCTS: std::ops::Range<u8> = 6..18;

pub(crate) fn product_id(number: u8) -> ProductId {
    match PRODUCT_IDS.get(usize::from(number)) {
        Some(name) => parse_valid(name),
        None => parse_valid(&format!("shoe.{}", 40 + number)),
    }
}

pub(crate) fn buyer_id(number: u8) -> BuyerId {
    parse_valid(BUYER_IDS[usize::from(number) % BUYER_IDS.len()])
}

pub(crate) fn other_buyer(buyer: &BuyerId) -> BuyerId {
    (0..4).map(self::buyer_id).rfind(|other| other != buyer).expect("there are several buyers")
}

pub(crate) fn metadata(key_count: u8) -> Metadata {
    Metadata::new((0..key_count).map(|key| (format!("key-{key}"), "value".to_owned())).collect())
        .expect("valid metadata")
}

/// Returns the product details with this number. Numbers 3 and higher enable the waitlist. `offer_duration`
/// is the time that a waitlisted buyer gets to pay. Two numbers test its validation: number 5 makes it too
/// long for most products, and number 6 makes it too short.
pub(crate) fn product_details(number: u8) -> ProductDetails {
    ProductDetails {
        sku: (number > 0).then(|| parse_valid(&format!("SKU {number}"))),
        metadata: metadata(number),
        buyer_can_edit: matches!(number, 1 | 3),
        require_charges: number == 2,
        has_waitlist: number >= 3,
        offer_duration: [(4, 20_000), (5, 172_800_000), (6, 999)].into_iter().find_map(
            |(details_number, millis)| (number == details_number).then_some(DurationMillis(millis)),
        ),
        ..ProductDetails::default()
    }
}

/// Returns the number that a test stored in the random bits of an id.
pub(crate) fn id_number(random_bits: u64) -> u64 {
    random_bits & 0x3fff_ffff_ffff_ffff
}
