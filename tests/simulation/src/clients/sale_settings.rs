//! Simulates an operator who changes sale settings, and buyers who sign in by email.

use std::collections::BTreeMap;

use engine::sale::{Rates, SaleSettings, SetSale};
use engine::sign_in::{SIGN_IN_SHARD, SignInCommand, SignInOutcome, SignInRequest};
use engine::{
    Command, CommandResult, Country, GroupId, Query, ShardResponse, SignInId, SignInSecret, UnixMillis,
};
use node::replica::shard::request::ShardOp;

use super::catalog::unit_price;
use super::client::SimClient;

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
