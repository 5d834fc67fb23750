//! Tests the Stripe simulator's customers and their saved cards.

use crate::client::{TestClient, TestResponse};
use crate::fixture::{SimulatorFixture, create_intent};

async fn attach_card(client: &TestClient, card: &str, customer: &str) -> TestResponse {
    client.post(&format!("/v1/payment_methods/{card}/attach"), &[("customer", customer)]).await
}

#[tokio::test]
async fn customer_can_pay_with_saved_card() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let customer = client.post_ok("/v1/customers", &[("email", "ann@shop.test")]).await.id();
    let card = attach_card(&client, "pm_card_visa", &customer).await.assert_status(200);
    assert_eq!(card.str_at("/customer"), customer);
    let intent_params = [
        ("customer", customer.as_str()),
        ("receipt_email", "ann@home.test"),
        ("metadata[reference]", "cart-7"),
    ];
    let id = create_intent(&client, &intent_params).await.assert_status(200).id();
    let form =
        [("payment_method", card.str_at("/id")), ("expand[]", "latest_charge"), ("expand[]", "customer")];
    let intent = client.post_ok(&format!("/v1/payment_intents/{id}/confirm"), &form).await;
    assert_eq!(intent.str_at("/customer/email"), "ann@shop.test");
    assert_eq!(intent.str_at("/latest_charge/customer"), customer);
    assert_eq!(intent.str_at("/latest_charge/receipt_email"), "ann@home.test");
    assert_eq!(intent.str_at("/latest_charge/metadata/reference"), "cart-7");
}

#[tokio::test]
async fn saved_card_is_refused_without_its_customer() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let owner = client.post_ok("/v1/customers", &[]).await.id();
    let other_customer = client.post_ok("/v1/customers", &[]).await.id();
    let card = attach_card(&client, "pm_card_visa", &owner).await.id();
    let method = [("payment_method", card.as_str())];
    for (customer, param) in
        [(&[("customer", other_customer.as_str())][..], "payment_method"), (&[], "source")]
    {
        let refused = create_intent(&client, &[customer, &method].concat()).await.assert_status(400);
        assert_eq!(refused.str_at("/error/param"), param);
        let id = create_intent(&client, customer).await.id();
        let refused =
            client.post(&format!("/v1/payment_intents/{id}/confirm"), &method).await.assert_status(400);
        assert_eq!(refused.str_at("/error/param"), param);
        assert_eq!(refused.str_at("/error/payment_intent/status"), "requires_payment_method");
    }
    attach_card(&client, &card, &other_customer).await.assert_status(400);
    attach_card(&client, &card, &owner).await.assert_status(200);
}

#[tokio::test]
async fn unknown_customers_and_declined_cards_are_refused() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let customer = client.post_ok("/v1/customers", &[]).await.id();
    let other_account = fixture.client_with_key("sk_test_flashsale_0002");
    other_account.get(&format!("/v1/customers/{customer}")).await.assert_error(404, "resource_missing");
    let refused =
        create_intent(&other_account, &[("customer", &customer)]).await.assert_error(400, "resource_missing");
    assert_eq!(refused.str_at("/error/param"), "customer");
    attach_card(&other_account, "pm_card_visa", &customer).await.assert_error(400, "resource_missing");
    attach_card(&client, "pm_card_chargeDeclined", &customer).await.assert_error(402, "card_declined");
    attach_card(&client, "pm_card_chargeCustomerFail", &customer).await.assert_status(200);
}
