//! Simulates operators whose changes are recorded in the activity log. They cancel sales, correct orders, replace
//! the logo, create and revoke tokens, and run a giveaway whose buyers cancel their orders or are erased.

use std::sync::Arc;

use engine::command::{CancelFreeOrder, Reserve};
use engine::operator::{Activity, RecordedCommand, StaffRole, StaffToken};
use engine::sale::{SaleSettings, SetSale};
use engine::storefront::{ImageFormat, ImageId, ImagePart, StorefrontCommand};
use engine::{
    ActivityId, ActivityText, BuyerId, Command, CommandResult, GroupId, Metadata, MetadataPatch, OrderId,
    PaymentMode, Query, RefundId, Refusal, ReservationId, ShardId, ShardResponse, UnixMillis,
};
use node::Node;
use node::replica::shard::request::ShardOp;

use super::catalog::{SimProduct, random_product};
use super::client::{SimClient, into_reservation};

/// Percentage of runs in which a sale is cancelled while buyers are paying.
const RUNNING_SALE_PERCENT: u64 = 35;
/// Percentage of the finished sales that are cancelled, mostly after their orders were archived.
const FINISHED_SALE_PERCENT: u64 = 60;

pub(super) async fn run(client: SimClient) {
    let mut gift = random_product("gift", &client.rng, client.env.shard_count, false);
    let terms = &mut gift.put_command.terms;
    (terms.price.amount, terms.payment_mode) = (0, PaymentMode::None);
    client.submit(gift.shard, Command::PutProduct(Box::new(gift.put_command.clone())), None).await;
    let mut is_set_up = false;
    while client.may_start_work() {
        client.sleep_random_ms(1_000, 3_000).await;
        if !is_set_up {
            let settings = SaleSettings { buyers_cancel_free_orders: true, ..SaleSettings::default() };
            let set = SetSale { group: group_of(&gift), settings, if_revision: 0 };
            is_set_up = submit_recorded(&client, gift.shard, Command::SetSale(Box::new(set))).await.is_some();
        }
        match client.rng.below(7) {
            0 => revoke_token(&client, gift.shard).await,
            1 => {
                let command = Command::RecordActivity(Box::new(new_activity(&client, gift.shard)));
                client.submit(gift.shard, command, None).await;
            }
            2 => {
                let submit = |node: Arc<Node>, _| async move {
                    node.router.submit_refusal_counts().await;
                    Some(())
                };
                client.call_random_node(submit).await;
            }
            3 => replace_logo(&client, gift.shard).await,
            _ => order_gift(&client, &gift).await,
        }
    }
}

/// Orders as a new buyer, who then cancels the order or is erased although the sale still runs.
async fn order_gift(client: &SimClient, gift: &SimProduct) {
    let (shard, millis, random) = (gift.shard, client.unix_millis(), client.rng.next_u64());
    let buyer: BuyerId = format!("gift-{random}").parse().expect("valid buyer id");
    let order = OrderId::new(shard, millis, random);
    let reserve = Reserve {
        reservation: ReservationId::new(shard, millis, random),
        order,
        product: gift.id.clone(),
        buyer: buyer.clone(),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        extras: Default::default(),
        order_immediately: false,
    };
    if client.submit(shard, Command::Reserve(reserve), None).await.and_then(into_reservation).is_none() {
        return;
    }
    if client.rng.percent_chance(50) {
        let cancel =
            CancelFreeOrder { order, buyer: Some(buyer), refund: RefundId::new(shard, millis, random) };
        client.submit(shard, Command::CancelFreeOrder(Box::new(cancel)), None).await;
    } else {
        client.erase_buyer(&buyer, true).await;
    }
}

/// Panics unless an acknowledged upload can be read.
async fn replace_logo(client: &SimClient, shard: ShardId) {
    let image = ImageId { format: ImageFormat::Png, hash: client.rng.next_u64().into() };
    let part = ImagePart { image, index: 0, bytes: image.hash.to_le_bytes().into() };
    let expected =
        CommandResult::Done { response: ShardResponse::ImagePart(Arc::clone(&part.bytes)), replayed: false };
    let submit = |command| submit_recorded(client, shard, Command::Storefront(Box::new(command)));
    if submit(StorefrontCommand::Upload { image_bytes: 16, part }).await.is_some()
        && let Some(result) =
            client.send_with_retry(shard, || ShardOp::Query(Query::ImagePart(image, 0))).await
        && !matches!(result, CommandResult::Refused(Refusal::NotReady | Refusal::TooLate))
    {
        assert_eq!(result, expected);
        submit(StorefrontCommand::SetBrand { logo: Some(Some(image)), color: None }).await;
    }
}

/// Checks that an acknowledged revocation is listed.
async fn revoke_token(client: &SimClient, shard: ShardId) {
    let token = u128::from(client.rng.next_u64()).to_le_bytes();
    let name: ActivityText = format!("staff-{}", token[0]).parse().expect("valid text");
    let staff = StaffToken {
        name: name.clone(),
        role: StaffRole::Support,
        credential: token,
        session_proof: token,
        session_key: token,
        created_by: name,
        created_at: UnixMillis(client.unix_millis()),
    };
    submit_recorded(client, shard, Command::CreateToken(Box::new(staff))).await;
    if submit_recorded(client, shard, Command::Revoke(token, None)).await.is_some()
        && let Some(ShardResponse::Revocations(revoked)) = read(client, shard, Query::Revocations).await
        && !revoked.iter().any(|it| it.credential == token)
    {
        client
            .env
            .checker
            .borrow_mut()
            .report_violation("linearizability (I9): a revoked token is not listed".to_owned());
    }
}

/// Panics unless the order shows an acknowledged correction once, however often it was sent.
pub(super) async fn correct_order(client: &SimClient, order: OrderId) {
    let street = [("street".to_owned(), client.rng.below(3).to_string())];
    let patch = MetadataPatch::Merge(Metadata::new(street.into()).expect("valid metadata"));
    if let Some(id) = submit_recorded(client, order.shard(), Command::EditOrder(order, patch)).await
        && let Some(ShardResponse::Activity(entries)) =
            read(client, order.shard(), Query::OrderActivity(order)).await
    {
        assert_eq!(entries.iter().filter(|entry| entry.id == id).count(), 1, "{order} has {entries:?}");
    }
}

pub(super) async fn cancel_running_sale(client: SimClient) {
    if client.rng.percent_chance(RUNNING_SALE_PERCENT) {
        client.sleep_random_ms(4_000, 9_000).await;
        let carts = client.env.cart_sale.iter().map(|sale| &sale.products[0]);
        let products = Vec::from_iter(client.env.catalog.products.iter().chain(carts));
        cancel_sale(&client, client.rng.choose::<&SimProduct>(&products)).await;
    }
}

pub(super) async fn cancel_finished_sales(client: SimClient) {
    client.sleep_random_ms(3_000, 6_000).await;
    let lanes = client.env.lane_sales.iter().map(|sale| &sale.product);
    let carts = client.env.cart_sale.iter().map(|sale| &sale.products[0]);
    for product in lanes.chain(carts).chain(&client.env.catalog.products) {
        if client.rng.percent_chance(FINISHED_SALE_PERCENT) {
            cancel_sale(&client, product).await;
        }
    }
}

/// Cancels the sale, and sometimes repeats that while its refunds are under way.
async fn cancel_sale(client: &SimClient, product: &SimProduct) {
    // The checks of access lists apply one command per batch, which changes the order of a cancellation's steps.
    while client.env.access_sales.is_empty() && client.may_start_work() {
        submit_recorded(client, product.shard, Command::CancelSale(group_of(product))).await;
        if client.rng.percent_chance(60) {
            return;
        }
        client.sleep_random_ms(0, 2_000).await;
    }
}

fn group_of(product: &SimProduct) -> GroupId {
    product.id.group().parse().expect("valid group id")
}

fn new_activity(client: &SimClient, shard: ShardId) -> Activity {
    let [operator, action, summary] =
        ["ann", "change", "A change"].map(|text| text.parse().expect("valid text"));
    let id = ActivityId::new(shard, client.unix_millis(), client.rng.next_u64());
    Activity { id, operator, action, summary, object: None, detail: None, amount: None }
}

/// Returns the id of the command's activity if the command succeeded.
async fn submit_recorded(client: &SimClient, shard: ShardId, command: Command) -> Option<ActivityId> {
    let recorded = RecordedCommand { activity: new_activity(client, shard), command };
    let id = recorded.activity.id;
    let result = client.submit(shard, Command::Recorded(Box::new(recorded)), None).await?;
    matches!(result, CommandResult::Done { .. }).then_some(id)
}

async fn read(client: &SimClient, shard: ShardId, query: Query) -> Option<ShardResponse> {
    match client.send_with_retry(shard, || ShardOp::Query(query.clone())).await? {
        CommandResult::Done { response, .. } => Some(response),
        CommandResult::Refused(_) => None,
    }
}
