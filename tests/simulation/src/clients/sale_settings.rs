//! Simulates operators who create sales and change their settings, and buyers who sign in by email.

use std::collections::{BTreeMap, BTreeSet};

use engine::access::AccessMode;
use engine::account::Account;
use engine::command::{ChangeGroup, GroupChange, SaveProduct};
use engine::sale::{
    CreateSale, NewProduct, PriceChange, Rates, SaleSettings, SaleSettingsExtension, SetSale,
};
use engine::sign_in::{SIGN_IN_SHARD, SignInCommand, SignInOutcome, SignInRequest};
use engine::{
    BuyerId, Command, CommandResult, Country, GroupId, InheritedTerms, Money, PaymentMode, ProductDetails,
    ProductDetailsExtension, Query, Refusal, ScopedIdempotencyKey, ShardResponse, SignInId, SignInSecret,
    UnixMillis,
};
use node::replica::shard::request::ShardOp;

use super::buyer::Buyer;
use super::catalog::{SimProduct, random_product, unit_price};
use super::client::SimClient;
use super::shop_operator::operator_idempotency_key;

/// Sets limits per card, and a tax that is included in the price and so changes no total.
pub(super) async fn run_operator(client: SimClient) {
    while client.may_start_work() {
        client.sleep_random_ms(1_000, 8_000).await;
        let product = client.rng.choose(&client.env.catalog.products);
        let group: GroupId = product.id.group().parse().expect("valid group id");
        let current =
            client.send_with_retry(product.shard, || ShardOp::Query(Query::Sale(group.clone()))).await;
        let Some(CommandResult::Done { response: ShardResponse::Sale(current), .. }) = current else {
            continue;
        };
        let rates = Rates {
            currency: unit_price().currency,
            amount_step: 1,
            shipping: BTreeMap::new(),
            free_shipping_from: None,
            pickup: None,
            tax: BTreeMap::from([(Country::ANY, 190_000)]),
            is_tax_included: true,
            tax_country: Default::default(),
        };
        let settings = SaleSettings {
            rates: client.rng.percent_chance(40).then_some(rates),
            max_orders_per_card: client.rng.percent_chance(25).then(|| *client.rng.choose(&[1, 5, 20])),
            ..SaleSettings::default()
        };
        let command = SetSale { group, settings, if_revision: current.revision };
        client.submit(product.shard, Command::SetSale(Box::new(command)), None).await;
    }
}

/// Creates a free sale with a limit, adds a size, and orders one of each size as one buyer. Panics if a retry finds its
/// own sale in the way, or if the buyer exceeds the limit.
pub(super) async fn create_sale(client: SimClient) {
    const GROUP: &str = "whole";
    const LIMIT: u32 = 2;
    let sizes = ["a", "b", "c"].map(|size| {
        let mut product =
            random_product(&format!("{GROUP}.{size}"), &client.rng, client.env.shard_count, false);
        product.put_command.terms.payment_mode = PaymentMode::None;
        product
    });
    let shard = sizes[0].shard;

    let new_product = |size: &SimProduct| NewProduct {
        id: size.id.clone(),
        terms: size.put_command.terms.clone(),
        details: Default::default(),
        inherited: Default::default(),
        is_paused: false,
    };
    let sale = CreateSale {
        group: GROUP.parse().expect("valid group id"),
        products: sizes[..2].iter().map(new_product).collect(),
        settings: SaleSettings {
            extension: SaleSettingsExtension { max_per_buyer: Some(LIMIT) },
            ..Default::default()
        },
        schedule: Default::default(),
        mode: AccessMode::Open,
    };
    let key = ScopedIdempotencyKey {
        principal: "admin".to_owned(),
        route: format!("POST /v1/groups/{GROUP}"),
        key: "create".to_owned(),
    };
    loop {
        client.sleep_random_ms(500, 6_000).await;
        if !client.may_start_work() {
            return;
        }
        match client.submit(shard, Command::CreateSale(Box::new(sale.clone())), Some(key.clone())).await {
            Some(CommandResult::Done { .. }) => break,
            None | Some(CommandResult::Refused(Refusal::NotReady | Refusal::TooLate)) => {}
            Some(refused) => panic!("the creation of a sale got {refused:?}"),
        }
    }

    client.submit(shard, Command::PutProduct(Box::new(sizes[2].put_command.clone())), None).await;
    let buyer = Buyer { id: format!("{GROUP}-buyer").parse().expect("valid buyer id"), client };
    let mut unit_count = 0;
    for size in sizes.iter().rev() {
        unit_count += u32::from(buyer.reserve_exactly(size, 1).await.is_some());
    }
    assert!(unit_count <= LIMIT, "a buyer has {unit_count} units of a sale with a limit of {LIMIT}");
}

/// Pauses a sale, adds a size and a draft, and changes its prices. Panics if the size sells during the pause, if the
/// draft sells after it, or if the sizes end up with different prices.
pub(super) async fn run_sale(client: SimClient) {
    let group: GroupId = "owned".parse().expect("valid group id");
    let [first, size, draft] = ["a", "b", "c"].map(|size| {
        let mut product =
            random_product(&format!("{group}.{size}"), &client.rng, client.env.shard_count, false);
        product.put_command.terms.payment_mode = PaymentMode::None;
        product
    });
    let buyer = Buyer { id: format!("{group}-buyer").parse().expect("valid buyer id"), client };
    let client = &buyer.client;
    let submit = async |command, key: &str| {
        let key = operator_idempotency_key(group.to_string(), key.to_owned());
        matches!(client.submit(first.shard, command, Some(key)).await, Some(CommandResult::Done { .. }))
    };
    let save = |product: &SimProduct, is_draft| {
        let details = ProductDetails {
            extension: ProductDetailsExtension { is_draft, ..Default::default() },
            ..Default::default()
        };
        let inherited = InheritedTerms { opens_at: true, ..Default::default() };
        Command::SaveProduct(Box::new(SaveProduct {
            put: product.put_command.clone(),
            details,
            inherited,
            paused: None,
        }))
    };
    let change = |paused| ChangeGroup::new(group.clone(), GroupChange { paused, ..GroupChange::default() });

    // The first command needs rules 8, so the others run under them too.
    client.sleep_random_ms(500, 12_000).await;
    let is_set_up = client.may_start_work()
        && submit(save(&first, false), "first").await
        && submit(Command::ChangeGroup(change(Some(true))), "pause").await
        && submit(save(&size, false), "size").await
        && submit(save(&draft, true), "draft").await;
    if !is_set_up {
        return;
    }
    assert!(buyer.reserve_exactly(&size, 1).await.is_none(), "a size sold while its sale was paused");

    let mut resume = change(Some(false));
    let price = Money { amount: 1, ..unit_price() };
    resume.extension.prices = Some(Box::new(PriceChange { price, total_min: None, products: Vec::new() }));
    let is_resumed = submit(Command::ChangeGroup(resume), "resume").await;
    assert!(buyer.reserve_exactly(&draft, 1).await.is_none(), "a draft sold");
    for product in [&first, &size].into_iter().filter(|_| is_resumed) {
        let read = client
            .send_with_retry(product.shard, || ShardOp::Query(Query::Product(product.id.clone())))
            .await;
        if let Some(CommandResult::Done { response: ShardResponse::Product(view, _), .. }) = read {
            assert_eq!(view.terms.price, price, "{} has kept its price", product.id);
            client.env.timeline.increment_by("products repriced with their sale", 1);
        }
    }
}

/// Lets people buy through nodes that prefer different ids, and with a changed address. Panics if one gets a second limit.
pub(super) async fn link_accounts(client: SimClient) {
    let group: GroupId = "linked".parse().expect("valid group id");
    let mut product = random_product(&group, &client.rng, client.env.shard_count, false);
    product.put_command.terms.payment_mode = PaymentMode::None;
    product.put_command.terms.max_per_buyer = 1;
    let key = operator_idempotency_key(group.to_string(), "put".to_owned());
    client.submit(product.shard, Command::PutProduct(Box::new(product.put_command.clone())), Some(key)).await;

    let mut buyer = Buyer { id: BuyerId::erased(), client };
    for person in 0..20 {
        let client = &buyer.client;
        client.sleep_random_ms(500, 3_000).await;
        if !client.may_start_work() {
            return;
        }
        let subject: BuyerId = format!("sub-{person}").parse().expect("valid buyer id");
        let mut holds = BTreeSet::new();

        for address in 0..3 {
            // A node that prefers `sub` sends its attempts without a link.
            buyer.id = subject.clone();
            if client.rng.percent_chance(70) {
                let email = format!("email:{person}@{address}.example").parse().expect("valid buyer id");
                let account =
                    Account { group: group.clone(), subject: subject.clone(), email, uses_email: true };
                match client.submit(product.shard, Command::LinkAccount(Box::new(account)), None).await {
                    Some(CommandResult::Done { response: ShardResponse::Account(link), .. }) => {
                        buyer.id = link.account.buyer().clone();
                    }
                    _ => continue,
                }
            }
            holds.extend(buyer.reserve_exactly(&product, 1).await);
        }
        assert!(holds.len() <= 1, "{subject} has {holds:?} under a limit of 1");
    }
}

/// Signs in again and again. Panics if a wrong code works, or if a code works for two requests.
pub(super) async fn sign_in(client: SimClient) {
    while client.may_start_work() {
        client.sleep_random_ms(500, 3_000).await;
        let id = SignInId::new(SIGN_IN_SHARD, client.unix_millis(), client.rng.next_u64());
        let address = format!("{}@example.com", client.rng.next_u64());
        let request = SignInRequest {
            id,
            buyer: format!("email:{address}").parse().expect("valid buyer id"),
            address: address.parse().expect("valid address"),
            group: None,
        };
        submit(&client, SignInCommand::Start { request, pending_max: 1_000, unmailed_max: 1_000 }).await;
        let Some(code) = read_code(&client, id).await else { continue };
        submit(&client, SignInCommand::Mailed(vec![id])).await;
        if client.rng.percent_chance(10) {
            submit(&client, SignInCommand::RevokeAll).await;
        }
        assert!(!is_accepted(&client, id, "0".parse().expect("valid code"), 0).await, "a wrong code worked");
        let uses = [is_accepted(&client, id, code.clone(), 1).await, is_accepted(&client, id, code, 2).await];
        assert_ne!(uses, [true, true], "the code of {id} worked twice");
    }
}

/// Reads a sign-in's code as the mailer does.
async fn read_code(client: &SimClient, id: SignInId) -> Option<SignInSecret> {
    let read = move |shard: &engine::Shard| {
        let mut mails = shard.unmailed_sign_ins(UnixMillis(0), usize::MAX).into_iter();
        mails.find(|mail| mail.request.id == id).map(|mail| mail.code)
    };
    client
        .call_random_node(
            move |node, _| async move { node.replicas.inspect_shard(SIGN_IN_SHARD, read).await? },
        )
        .await
}

async fn is_accepted(client: &SimClient, id: SignInId, secret: SignInSecret, request: u64) -> bool {
    matches!(
        submit(client, SignInCommand::Verify { id, secret, request }).await,
        Some(SignInOutcome::Verified { .. })
    )
}

async fn submit(client: &SimClient, command: SignInCommand) -> Option<SignInOutcome> {
    match client.submit(SIGN_IN_SHARD, Command::SignIn(Box::new(command)), None).await? {
        CommandResult::Done { response: ShardResponse::SignIn(outcome), .. } => Some(*outcome),
        _ => None,
    }
}
