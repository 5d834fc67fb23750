//! Checks what products, queues and draws take from their sale, and that the migration to rules 8 changes nothing for a
//! buyer.

use std::cell::Cell;

use engine::access::{AccessMode, AccessModeKind};
use engine::command::{ChangeGroup, GroupChange, PutProduct, SaveProduct, UpgradeStateMachine};
use engine::lane::SyncLane;
use engine::sale::{PriceChange, SaleSettings, SaleSettingsExtension, SetSale};
use engine::view::ProductView;
use engine::{
    Command, DurationMillis, GroupId, InheritedTerms, OmittedIfDefault, OwnTerms, ProductDetails,
    ProductDetailsExtension, ProductId, ProductStatus, Refusal, SaleTerms, UnixMillis,
};
use proptest::prelude::*;

use super::sale::{Subject, check_cases};
use crate::fixtures::*;

const PRODUCT_COUNT: usize = 5;
const EPOCH: UnixMillis = UnixMillis(0);

/// Times are minutes from the start, so that they often coincide.
#[derive(Clone, Debug)]
enum Step {
    Put(usize, Fields),
    Schedule { opens_at: Option<Option<u64>>, closes_at: Option<Option<u64>> },
    PauseSale(bool),
    PauseProduct(usize, bool),
    Archive(usize),
    SetLimit(Option<u32>),
    Prices(u64, Option<usize>),
    Mode(AccessModeKind, u64),
    Wait,
}

#[derive(Clone, Debug)]
struct Fields {
    opens_at: Option<u64>,
    closes_at: Option<u64>,
    limit: Option<u32>,
    group_limit: Option<u32>,
    is_hidden: bool,
    is_draft: bool,
    lane_count: u16,
}

fn any_step() -> impl Strategy<Value = Step> {
    use prop::bool::weighted;
    use prop::option::{of, weighted as maybe};
    let product = || 0..PRODUCT_COUNT;
    let fields = (
        of(0..4_u64),
        maybe(0.4, 3..8_u64),
        of(1..3_u32),
        maybe(0.1, 1..3_u32),
        weighted(0.2),
        weighted(0.1),
        weighted(0.05),
    )
        .prop_map(|(opens_at, closes_at, limit, group_limit, is_hidden, is_draft, has_lanes)| Fields {
            opens_at,
            closes_at,
            limit,
            group_limit,
            is_hidden,
            is_draft,
            lane_count: 1 + u16::from(has_lanes),
        });
    let mode = prop::sample::select(vec![AccessModeKind::Open, AccessModeKind::Queue, AccessModeKind::Draw]);
    prop_oneof![
        10 => (product(), fields).prop_map(|(product, fields)| Step::Put(product, fields)),
        8 => (of(maybe(0.8, 0..6_u64)), of(maybe(0.8, 2..9_u64)))
            .prop_map(|(opens_at, closes_at)| Step::Schedule { opens_at, closes_at }),
        4 => weighted(0.4).prop_map(Step::PauseSale),
        3 => (product(), any::<bool>()).prop_map(|(product, pauses)| Step::PauseProduct(product, pauses)),
        1 => product().prop_map(Step::Archive),
        3 => maybe(0.8, 1..4_u32).prop_map(Step::SetLimit),
        2 => (1..9_u64, of(product())).prop_map(|(amount, product)| Step::Prices(amount, product)),
        2 => (mode, 1..9_u64).prop_map(|(mode, closes_at)| Step::Mode(mode, closes_at)),
        2 => Just(Step::Wait),
    ]
}

fn minute(minute: u64) -> UnixMillis {
    START_TIME.after(DurationMillis::from_secs(60 * minute))
}

fn group() -> GroupId {
    parse_valid("x")
}

fn id(product: usize) -> ProductId {
    parse_valid(&format!("x.{product}"))
}

fn products(subject: &Subject) -> Vec<ProductView> {
    Vec::from_iter((0..PRODUCT_COUNT).filter_map(|product| subject.shard.product(&id(product))))
}

fn save(id: ProductId, terms: SaleTerms, details: ProductDetails, inherited: InheritedTerms) -> Command {
    let put = PutProduct { product: id, terms, if_revision: None };
    Command::SaveProduct(Box::new(SaveProduct { put, details, inherited, paused: None }))
}

fn to_command(subject: &mut Subject, step: &Step) -> Option<Command> {
    let has_rules_8 = subject.shard.state_machine_version() >= 8;
    let change_group = |change| ChangeGroup::new(group(), change);
    Some(match *step {
        Step::Put(product, ref fields) => {
            let terms = SaleTerms {
                opens_at: fields.opens_at.map_or(EPOCH, minute),
                closes_at: fields.closes_at.map(minute),
                max_per_buyer_in_group: fields.group_limit,
                lane_count: fields.lane_count,
                ..sale_terms(1_000, fields.limit.unwrap_or(1))
            };
            let details = ProductDetails {
                requires_code: OmittedIfDefault(fields.is_hidden),
                extension: ProductDetailsExtension {
                    is_draft: fields.is_draft && has_rules_8,
                    ..Default::default()
                },
                ..ProductDetails::default()
            };
            let inherited = InheritedTerms {
                opens_at: fields.opens_at.is_none() && has_rules_8,
                max_per_buyer: fields.limit.is_none() && has_rules_8,
                max_per_buyer_in_group: fields.group_limit.is_none() && has_rules_8,
                is_limit_chosen: false,
            };
            save(id(product), terms, details, inherited)
        }
        Step::Schedule { opens_at, closes_at } => Command::ChangeGroup(change_group(GroupChange {
            paused: None,
            opens_at: opens_at.map(|time| time.map_or(EPOCH, minute)),
            closes_at: closes_at.map(|time| time.map(minute)),
        })),
        Step::PauseSale(paused) => {
            Command::ChangeGroup(change_group(GroupChange { paused: Some(paused), ..GroupChange::default() }))
        }
        Step::PauseProduct(product, true) => Command::PauseProduct(id(product)),
        Step::PauseProduct(product, false) => Command::ResumeProduct(id(product)),
        Step::Archive(product) => Command::ArchiveProduct(id(product)),
        Step::SetLimit(max_per_buyer) => {
            let settings =
                SaleSettings { extension: SaleSettingsExtension { max_per_buyer }, ..Default::default() };
            let if_revision = subject.shard.sale(&group()).ok()?.revision;
            Command::SetSale(Box::new(SetSale { group: group(), settings, if_revision }))
        }
        Step::Prices(amount, product) => {
            let mut command = change_group(GroupChange::default());
            let products = Vec::from_iter(product.map(id));
            command.extension.prices =
                Some(Box::new(PriceChange { price: usd(amount), total_min: None, products }));
            Command::ChangeGroup(command)
        }
        Step::Mode(AccessModeKind::Open, _) => set_access_mode("x", AccessMode::Open),
        Step::Mode(AccessModeKind::Queue, _) => set_access_mode("x", AccessMode::Queue(queue_settings(1))),
        Step::Mode(AccessModeKind::Draw, closes_at) => set_access_mode("x", draw_mode(minute(closes_at))),
        Step::Wait => {
            subject.now = subject.now.after(DurationMillis::from_secs(60));
            apply(&mut subject.shard, subject.now, []);
            return None;
        }
    })
}

/// Returns why a new buyer cannot have `quantity` units.
fn refusal(subject: &Subject, product: &ProductId, quantity: u32) -> Option<Refusal> {
    let attempt = engine::command::Reserve { quantity, ..reserve_one_unit(1, product, "ann") };
    subject.shard.check_reservation_attempt(&attempt, false).err()
}

fn is_selling(product: &ProductView) -> bool {
    product.status == ProductStatus::Open && product.details.is_public()
}

#[test]
fn products_follow_their_sale() {
    let waiting_count = Cell::new(0);
    let own_time_count = Cell::new(0);
    check_cases(200, any_step(), |steps| {
        let mut subject = Subject::new();
        for (step, reloads) in steps {
            let Some(command) = to_command(&mut subject, &step) else { continue };
            let before = products(&subject);
            let hash = subject.shard.state_hash();
            if subject.send(command).is_err() {
                assert_eq!(subject.shard.state_hash(), hash, "{step:?} was refused");
                continue;
            }

            let after = products(&subject);
            subject.end_step(reloads);
            assert_eq!(products(&subject), after, "a snapshot keeps what the products take from their sale");
            waiting_count
                .update(|count| count + u32::from(check_new_product(&subject, &step, &before, &after)));
            own_time_count.update(|count| count + check_change_of_sale(&step, &before, &after));
            check_lists(&subject, &step, &after);
            for product in after.into_iter().filter(|it| it.status != ProductStatus::Archived) {
                check_terms(&subject, &product);
                check_sending_back(&mut subject, product);
            }
        }
    });
    assert!(waiting_count.get() > 20 && own_time_count.get() > 20, "{waiting_count:?}, {own_time_count:?}");
}

fn check_terms(subject: &Subject, product: &ProductView) {
    let sale = subject.shard.sale(&group()).expect("the group has a product");
    let ProductView { terms, own_terms: own, .. } = product;
    let closes_at = [own.closes_at, sale.schedule.closes_at].into_iter().flatten().min();
    let opens_at = match own.opens_at {
        Some(time) if *product.details.requires_code => time,
        time => time.unwrap_or(EPOCH).max(sale.schedule.opens_at),
    };
    assert_eq!(terms.closes_at, closes_at);
    assert!(terms.opens_at == opens_at || closes_at.is_some_and(|time| time <= subject.now.min(opens_at)));
    assert_eq!(terms.max_per_buyer, own.max_per_buyer.or(sale.settings.extension.max_per_buyer).unwrap_or(1));
    assert!(
        !sale.schedule.is_paused || matches!(product.status, ProductStatus::Paused | ProductStatus::Draft)
    );

    match refusal(subject, &product.id, 1) {
        Some(Refusal::NotFound) => assert!(!product.details.is_public()),
        Some(Refusal::NotAdmitted(_) | Refusal::WrongLane { .. }) => assert!(product.details.is_public()),
        refusal => assert_eq!(refusal.is_none(), is_selling(product), "{refusal:?} for {product:?}"),
    }
}

fn check_sending_back(subject: &mut Subject, product: ProductView) {
    let hash = subject.shard.state_hash();
    subject
        .send(save(product.id, product.terms, product.details.0, InheritedTerms::default()))
        .expect("accepted");
    assert_eq!(subject.shard.state_hash(), hash, "a product that is sent back makes no copy");
}

/// Returns whether the step has added a product that had to wait for the others.
fn check_new_product(subject: &Subject, step: &Step, before: &[ProductView], after: &[ProductView]) -> bool {
    let (Step::Put(product, fields), true) = (step, after.len() > before.len()) else { return false };
    let new = after.iter().find(|it| it.id == id(*product)).expect("it was created");
    let others = || before.iter().filter(|it| it.status != ProductStatus::Archived);
    if fields.group_limit.is_none() {
        assert_eq!(
            new.terms.max_per_buyer_in_group,
            others().filter_map(|it| it.terms.max_per_buyer_in_group).max()
        );
    }

    let unended = others().filter(|it| it.terms.closes_at.is_none_or(|time| time > subject.now));
    let public = Vec::from_iter(unended.filter(|it| it.details.is_public()));
    let must_wait =
        fields.opens_at.is_none() && !public.is_empty() && !public.iter().any(|it| is_selling(it));
    assert!(!must_wait || new.status != ProductStatus::Open, "{new:?} sells before {public:?}");
    must_wait
}

/// Returns how many products have kept a closing of their own through a new schedule.
fn check_change_of_sale(step: &Step, before: &[ProductView], after: &[ProductView]) -> u32 {
    let editable = || before.iter().zip(after).filter(|(old, _)| old.status != ProductStatus::Archived);
    let mut kept_count = 0;
    for (old, new) in editable() {
        match *step {
            Step::PauseSale(_) => assert!(old.terms == new.terms && old.details == new.details),
            Step::Prices(amount, product) => {
                let is_listed = product.is_none_or(|product| id(product) == old.id);
                assert_eq!(new.terms.price, if is_listed { usd(amount) } else { old.terms.price });
            }
            Step::Schedule { .. } => {
                let closes_later = |other: &ProductView| {
                    old.terms.closes_at.is_some_and(|own| other.terms.closes_at.is_none_or(|time| time > own))
                };
                if editable().any(|(other, _)| other.details.is_public() && closes_later(other)) {
                    assert_eq!(
                        new.own_terms.closes_at, old.own_terms.closes_at,
                        "an early price keeps its end"
                    );
                    kept_count += 1;
                }
            }
            _ => {}
        }
    }
    kept_count
}

fn check_lists(subject: &Subject, step: &Step, products: &[ProductView]) {
    let public = products.iter().filter(|it| it.status != ProductStatus::Archived && it.details.is_public());
    let unended = public.filter(|it| it.terms.closes_at.is_none_or(|time| time > subject.now));
    let (Step::Mode(..), Some(opens_at)) = (step, unended.map(|it| it.terms.opens_at).min()) else { return };

    let access = subject.shard.group_access(&group()).expect("the group has a product");
    let list_opens_at = match access.mode {
        AccessModeKind::Open => return,
        AccessModeKind::Queue => access.queue.expect("a queue").settings.opens_at,
        AccessModeKind::Draw => access.draw.expect("a draw").settings.opens_at,
    };
    assert_eq!(list_opens_at.max(Some(subject.now)), Some(opens_at.max(subject.now)));
}

#[test]
fn migration_changes_nothing_for_a_buyer() {
    let moved_count = Cell::new(0);
    check_cases(200, any_step(), |steps| {
        let mut old = Subject { shard: shard_after(7, []), now: START_TIME, events: Vec::new() };
        let mut other_lane = Subject { shard: shard_after(7, []), now: START_TIME, events: Vec::new() };
        for (step, _) in steps {
            if let Some(command) = to_command(&mut old, &step) {
                _ = old.send(command);
            }
        }
        for shared_state in (0..PRODUCT_COUNT).filter_map(|product| old.shard.lane_terms(&id(product))) {
            other_lane
                .send(Command::SyncLane(Box::new(SyncLane { lane: 1, shared_state })))
                .expect("accepted");
        }

        let schedule =
            migrate_and_compare(old).shard.sale(&group()).map(|sale| sale.schedule).unwrap_or_default();
        assert!(!schedule.is_paused, "stored pauses stay on their products");
        moved_count.update(|count| count + u32::from(schedule != Default::default()));
        migrate_and_compare(other_lane);
    });
    assert!(moved_count.get() > 20, "{moved_count:?}");
}

/// Returns a migrated copy of `old`, after it has given the same answers for ten minutes.
fn migrate_and_compare(mut old: Subject) -> Subject {
    let mut new = Subject { shard: reload_from_snapshot(&old.shard), now: old.now, events: Vec::new() };
    new.send(Command::UpgradeStateMachine(UpgradeStateMachine { version: 8 })).expect("accepted");
    assert_eq!(new.events, []);
    new.end_step(true);

    let limit =
        |subject: &Subject| subject.shard.sale(&group()).map(|sale| sale.settings.extension.max_per_buyer);
    assert_eq!(limit(&new), limit(&old), "a product's limit never becomes the sale's");
    for product in
        products(&new).iter().filter(|it| it.lane_index() == 0 && it.status != ProductStatus::Archived)
    {
        check_terms(&new, product);
        assert_eq!(
            product.own_terms.max_per_buyer.is_none(),
            limit(&old) == Ok(Some(product.terms.max_per_buyer))
        );
    }

    for _ in 0..10 {
        let views =
            products(&new).into_iter().map(|view| ProductView { own_terms: OwnTerms::default(), ..view });
        assert_eq!(Vec::from_iter(views), products(&old));
        assert_eq!(new.shard.group_access(&group()), old.shard.group_access(&group()));
        for (product, quantity) in
            (0..PRODUCT_COUNT).flat_map(|product| [1, 2, 3].map(|units| (id(product), units)))
        {
            assert_eq!(refusal(&new, &product, quantity), refusal(&old, &product, quantity));
        }
        to_command(&mut old, &Step::Wait);
        to_command(&mut new, &Step::Wait);
    }
    new
}
