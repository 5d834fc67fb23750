//! Tests which mail a node sends, and that it loses none when its SMTP server misbehaves.

mod smtp_server;

use std::fs;
use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, PaymentProviderSimulator, Product, TestCard, pay_request,
    refund_request, wait_until, wait_until_some,
};
use http::Method;
use serde_json::json;
use smtp_server::{Fault, SmtpServer};

use super::sign_in::with_sign_in_by_email;

const TIMEOUT: Duration = Duration::from_secs(30);
const CONFIRMATION: &str = "Message-ID: <confirmation.";
const UNKNOWN_USER: Fault = Fault::AtRecipient("550 5.1.1 User unknown");
const SUSPENDED: Fault = Fault::AtRecipient("550 Outgoing mail from this account has been suspended");

/// One node with one connection per queue, a journal that keeps no acknowledged event, and the free product `cap`.
struct Shop {
    cluster: Cluster,
    smtp: SmtpServer,
}

impl Shop {
    async fn prepare(has_payment_provider: bool) -> Shop {
        let settings =
            ClusterSettings { storage_node_count: 1, has_payment_provider, ..ClusterSettings::light_load() };
        let cluster = Cluster::prepare(settings);
        let smtp = SmtpServer::start().await;
        let server = format!("url = \"smtp://{}\"\nconnections = 1\nrate = \"100/s\"", smtp.address);
        let config = with_sign_in_by_email(&fs::read_to_string(cluster.config_path()).expect("a file"))
            .replace("outbox = \"outbox\"", &server)
            .replace("[cluster]", "[cluster]\nkeep_events = false");
        fs::write(cluster.config_path(), config).expect("file is written");
        Shop { cluster, smtp }
    }

    async fn start() -> Shop {
        let mut shop = Shop::prepare(false).await;
        shop.cluster.start_all().await;
        let free = json!({ "name": "Cap", "price": { "amount": 0, "currency": "usd" }, "stock": 99, "payment": "none" });
        shop.call(ApiRequest::new(Method::PUT, "/v1/products/cap").with_admin_token().body(free)).await;
        shop
    }

    async fn call(&self, request: ApiRequest) -> cluster::ApiResponse {
        let response = self.cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{response:?}");
        response
    }

    /// Orders as the shop's backend, and returns the order's id.
    async fn order(&self, email: &str) -> String {
        let request = ApiRequest::post("/v1/products/cap/purchases").with_service_token();
        let request = request.buyer(uuid::Uuid::new_v4().to_string()).idempotency_key("k");
        let body = json!({ "quantity": 1, "metadata": { "email": email } });
        self.call(request.body(body)).await.str_field("order_id").to_owned()
    }

    async fn sign_in(&self, email: &str) {
        self.call(ApiRequest::post("/v1/sign-in").body(json!({ "email": email }))).await;
    }

    async fn wait_for_count(&self, outcome: &str, count: u64) {
        let label = format!("kind=\"confirmation\",outcome=\"{outcome}\"");
        let has_count =
            async || self.cluster.api.metric_sum(1, "flashsale_mails_total", &label).await == Some(count);
        wait_until(&format!("{count} confirmations are {outcome}"), TIMEOUT, has_count).await;
    }

    async fn wait_for_empty_journal(&self) {
        // The journal is also empty before its first write, so wait for the acknowledgement first.
        // The metric of the lag reaches 0 before that is committed.
        let is_acknowledged = async || {
            let sinks = self.call(ApiRequest::get("/v1/sinks").with_admin_token()).await;
            let sinks = sinks.body["sinks"].as_array().expect("a list");
            !sinks.is_empty() && sinks.iter().all(|sink| sink["lag_events"] == 0)
        };
        wait_until("the events are acknowledged", TIMEOUT, is_acknowledged).await;
        let is_empty =
            async || self.cluster.api.metric_sum(1, "flashsale_journal_bytes", "").await == Some(0);
        wait_until("the journal is empty", TIMEOUT, is_empty).await;
    }

    /// A restart makes every mail that was set aside due.
    async fn restart(&mut self) {
        self.cluster.kill(&[1]);
        self.cluster.start_all().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_mail_is_set_aside_and_outlasts_its_event() {
    let mut shop = Shop::start().await;
    let invalid = Fault::AfterText("450 The recipient must be a valid address");
    shop.smtp.set_faults(&[("ann@", SUSPENDED), ("ben@", invalid), ("nobody@", UNKNOWN_USER)]);
    let mut orders = Vec::new();
    for name in ["ann", "ben", "nobody"] {
        orders.push(shop.order(&format!("{name}@example.org")).await);
    }
    for number in 0..20 {
        shop.order(&format!("later{number}@example.org")).await;
    }
    shop.smtp.wait_until("the later mails leave", |state| state.mails_to("later").len() == 20).await;
    shop.wait_for_count("rejected", 1).await;
    shop.wait_for_empty_journal().await;
    for order in orders {
        shop.cluster.node(1).wait_for_log(&order).await;
    }
    assert_eq!(shop.cluster.node(1).count_in_log("@example.org"), 0);

    shop.smtp.set_faults(&[]);
    shop.restart().await;
    for recipient in ["ann@", "ben@"] {
        shop.smtp.wait_for_mail(recipient, CONFIRMATION).await;
    }
    assert!(shop.smtp.state.borrow().mails_to("nobody@").is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_rejections_in_a_row_are_an_outage() {
    let mut shop = Shop::start().await;
    shop.smtp.set_faults(&[("", UNKNOWN_USER)]);
    for number in 0..12 {
        shop.order(&format!("{number}@example.org")).await;
    }
    let shows_error =
        async || shop.cluster.run_cli(&[1], "sink status").await.stdout.contains("User unknown");
    wait_until("the status shows the outage", TIMEOUT, shows_error).await;
    shop.wait_for_count("rejected", 5).await;
    shop.smtp.set_faults(&[]);
    shop.restart().await;
    for number in 5..12 {
        shop.smtp.wait_for_mail(&format!("{number}@"), CONFIRMATION).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_reply_causes_no_copy_and_holds_up_no_other_mail() {
    let shop = Shop::start().await;
    shop.smtp.set_faults(&[("slow", Fault::SlowReply)]);
    shop.order("slow-order@example.org").await;
    shop.sign_in("slow-code@example.org").await;
    shop.smtp
        .wait_until("both mails wait for their replies", |state| state.mails_to("slow").len() == 2)
        .await;
    shop.order("ann@example.org").await;
    shop.sign_in("ben@example.org").await;
    shop.smtp.wait_for_mail("ann@", CONFIRMATION).await;
    shop.smtp.wait_for_mail("ben@", "is your code").await;
    shop.smtp.set_faults(&[]);
    shop.wait_for_count("sent", 2).await;
    assert_eq!(shop.smtp.state.borrow().mails_to("slow").len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_reply_to_a_retry_holds_up_no_other_retry() {
    let mut shop = Shop::start().await;
    shop.smtp.set_faults(&[("slow", SUSPENDED)]);
    for email in ["slow1@example.org", "slow2@example.org", "ann@example.org"] {
        shop.order(email).await;
    }
    shop.smtp.wait_for_mail("ann@", CONFIRMATION).await;
    shop.wait_for_empty_journal().await;
    shop.smtp.set_faults(&[("slow", Fault::SlowReply)]);
    shop.restart().await;
    shop.smtp
        .wait_until("both retries wait for their replies", |state| state.mails_to("slow").len() == 2)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmation_goes_to_an_international_domain_and_again_to_a_corrected_address() {
    let shop = Shop::start().await;
    let order = shop.order("pat@bücher.example").await;
    shop.smtp.wait_for_mail("pat@xn--bcher-kva.example", &format!("{CONFIRMATION}{order}")).await;
    let cli = async |args: String| shop.cluster.run_cli(&[1], &args).await;
    cli(format!("order edit {order} --unset email")).await.assert_success();
    cli(format!("order resend {order}")).await.assert_fails(1, "no email address");
    cli(format!("order edit {order} --set email=pat@example.org")).await.assert_success();
    cli(format!("order resend {order}")).await.assert_success();
    shop.smtp.wait_for_mail("pat@example.org", CONFIRMATION).await;
    let has_old_id =
        shop.smtp.state.borrow().mails_to("pat@example.org")[0].contains(&format!("{CONFIRMATION}{order}"));
    assert!(!has_old_id, "a mailbox would hide it as a copy");
    cli(format!("order refund {order}")).await.assert_success();
    cli(format!("order resend {order}")).await.assert_fails(1, "refunded in full");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn layout_that_predates_a_kind_causes_a_warning_and_the_built_in_mail() {
    let mut shop = Shop::start().await;
    let path = shop.cluster.config_path();
    let layout = "{% if kind == 'confirmation' %}Our own words{% endif %} {{ code }} {{ link }}";
    let templates = path.with_file_name("templates");
    fs::create_dir(&templates).expect("a directory");
    for (name, source) in [("layout.txt", layout), ("layout.html", layout), ("refund.txt", "")] {
        fs::write(templates.join(name), source).expect("file is written");
    }
    let settings = "[mail]\ntemplates = \"templates\"\ndisabled = [\"refund\"]";
    let config = fs::read_to_string(&path).expect("a file").replace("[mail]", settings);
    fs::write(&path, config).expect("file is written");
    shop.restart().await;

    let warning = "order_cancellation uses the built-in layout.txt";
    shop.cluster.nodes[0].wait_for_log(warning).await;
    assert!(shop.cluster.run_cli(&[], "config check --config cluster.toml").await.stdout.contains(warning));

    let order = shop.order("ann@example.org").await;
    shop.smtp.wait_for_mail("ann@", "Our own words").await;
    shop.cluster.run_cli(&[1], &format!("order refund {order}")).await.assert_success();
    shop.smtp.wait_for_mail("ann@", "Your order of").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_sale_tells_each_waiting_buyer_once() {
    let shop = Shop::start().await;
    for id in ["gig.a", "gig.b"] {
        let created =
            shop.cluster.api.put_product_with_fields(&Product::new(id, 0), json!({ "waitlist": true })).await;
        assert!(created.is_success(), "{created:?}");
        let join = ApiRequest::post(format!("/v1/products/{id}/waitlist")).with_service_token();
        shop.call(join.buyer("email:ann@example.org").body(json!({ "quantity": 1 }))).await;
    }
    shop.cluster.run_cli(&[1], "sale cancel gig --yes").await.assert_success();
    shop.smtp.wait_for_mail("ann@", "Message-ID: <wait_cancellation.").await;
    shop.smtp.wait_for_mail("ann@", "Subject: Cancelled: gig.").await;
    let is_idle = async || {
        let status = shop.cluster.run_cli(&[1], "sink status --json").await.json();
        status["sinks"].as_array().expect("a list").iter().all(|sink| sink["lag_events"] == 0)
    };
    wait_until("no mail waits", TIMEOUT, is_idle).await;
    assert_eq!(shop.smtp.state.borrow().accepted.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refund_before_the_capture_does_not_replace_the_confirmation() {
    let mut shop = Shop::prepare(true).await;
    let stall = "[[fault]]\nkind = \"delay_after\"\nstep = \"capture\"\ntimes = 1\nmilliseconds = 120000\n\
                 [[fault]]\nkind = \"webhook_drop\"\n";
    let provider = PaymentProviderSimulator::start(&shop.cluster, stall).await;
    shop.cluster.start_all().await;
    shop.cluster.api.put_product(&Product::new("shoe", 1).with_provider_payment()).await;
    let buyer = "email:ann@example.org";
    let reserve = ApiRequest::post("/v1/products/shoe/reservations").with_service_token().buyer(buyer);
    let hold = shop.call(reserve.idempotency_key("k").body(json!({ "quantity": 1 }))).await;
    let id = hold.str_field("id");
    shop.call(pay_request(id, buyer, "pay", TestCard::GOOD.payment_method).with_service_token()).await;
    let read = ApiRequest::get(format!("/v1/reservations/{id}")).with_service_token();
    let order = wait_until_some("the payment is authorized", TIMEOUT, async || {
        Some(shop.cluster.api.try_fetch_json(1, &read).await?["order_id"].as_str()?.to_owned())
    })
    .await;
    let refund = shop.call(refund_request(&order, "k", json!({ "amount": 100 }))).await;
    assert_eq!(refund.str_field("status"), "pending");

    // The restart repeats the capture, whose response then arrives.
    wait_until("the capture is stalled", TIMEOUT, async || provider.fault_counts()[0] == 1).await;
    shop.restart().await;
    shop.smtp.wait_for_mail("ann@", CONFIRMATION).await;
    shop.smtp.wait_for_mail("ann@", "Message-ID: <refund.").await;
    shop.smtp.wait_for_mail("ann@", " for order ").await;
    shop.smtp.wait_for_mail("ann@", "Subject: [Test] Your order is confirmed").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn live_check_tries_a_recipient_and_can_send_a_mail() {
    let Shop { cluster, smtp } = Shop::prepare(false).await;
    let config = cluster.config_path();
    let check = async |options| {
        cluster.run_cli(&[1], &format!("config check --config {} --live {options}", config.display())).await
    };
    for (fault, options, status, expected) in [
        (
            Fault::AtRecipient("553 5.7.1 Sender address rejected: not owned by user"),
            "",
            1,
            "not owned by user",
        ),
        (UNKNOWN_USER, "", 0, "no mail was sent"),
        (Fault::AfterText("554 Message rejected: Email address is not verified"), "", 0, "--mail-to"),
        (
            Fault::AfterText("554 Message rejected: Email address is not verified"),
            "--mail-to ann@example.org",
            1,
            "not verified",
        ),
    ] {
        smtp.set_faults(&[("", fault)]);
        let output = check(options).await;
        assert!(output.status == status && output.stdout.contains(expected), "{output:?}");
    }
    smtp.set_faults(&[]);
    check("--mail-to pat@bücher.example").await.assert_success();
    smtp.wait_for_mail("pat@xn--bcher-kva.example", "Test mail").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_names_what_was_refunded_or_cancelled() {
    let shop = Shop::start().await;
    let free_order = shop.order("pat@example.org").await;
    shop.call(refund_request(&free_order, "k", json!({ "amount": 0, "restock": true }))).await;
    shop.smtp.wait_for_mail("pat@", "Subject: Cancelled: Cap").await;

    let cli = async |args: &str| shop.cluster.run_cli(&[1], args).await;
    for name in ["Hoodie", "Mug"] {
        let terms = "--price 1000 --currency usd --stock 9 --max-per-buyer 2 --payment none";
        cli(&format!("product put gig.{name} --name {name} --sku {name} {terms}")).await.assert_success();
    }
    cli("group set gig --carts").await.assert_success();
    let lines = ["gig.Hoodie", "gig.Mug"].map(|id| json!({ "product_id": id, "quantity": 2 }));
    let cart =
        ApiRequest::post("/v1/groups/gig/reservations").with_service_token().buyer("email:ann@example.org");
    let cart = shop.call(cart.idempotency_key("k").body(json!({ "lines": lines }))).await;
    let order = cart.str_field("order_id");
    cli(&format!("order refund {order} --line Cap")).await.assert_fails(2, "--line gig.Mug=2");
    cli(&format!("order refund {order} --line Mug=1"))
        .await
        .assert_last_stderr_line(0, &["gig.Mug: 1 to ship, 0 back on sale"]);
    shop.smtp.wait_for_mail("ann@", "Cancellation confirmed").await;
    let names_only_the_mug = shop
        .smtp
        .state
        .borrow()
        .mails_to("ann@")
        .iter()
        .any(|it| it.contains("Mug") && !it.contains("Hoodie"));
    assert!(names_only_the_mug);

    for (flags, cause) in [
        ("--line Mug --restock-line Mug", "has no number"),
        ("--line Mug --restock-line Hoodie=1", "is not refunded"),
        ("--line Mug --restock-line Mug=1 --restock-line gig.Mug=0", "repeats a product"),
    ] {
        cli(&format!("order refund {order} {flags}")).await.assert_fails(2, cause);
    }
    let exact =
        cli(&format!("order refund {order} --line Mug --line Hoodie=1 --restock-line Hoodie=1 --json"))
            .await
            .json();
    assert_eq!([0, 1].map(|line| exact["lines"][line]["restock_quantity"].as_u64()), [Some(0), Some(1)]);

    // Nothing was collected for the rest.
    assert_eq!(cli("sale cancel gig --yes --json").await.json()["amounts"][0]["remaining_amount"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exchange_is_mailed_with_the_new_line() {
    let shop = Shop::start().await;
    let cli = async |args: &str| shop.cluster.run_cli(&[1], args).await;
    cli("product put cap.xl --name Large --price 0 --currency usd --stock 9 --payment none")
        .await
        .assert_success();
    let order = shop.order("pat@example.org").await;

    let output = cli(&format!("order exchange {order} --to cap.xl")).await;
    output.assert_last_stderr_line(0, &["order return", "--product cap --quantity 1"]);
    shop.smtp.wait_for_mail("pat@", "Your exchange is confirmed").await;
    shop.smtp.wait_for_mail("pat@", "Large").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn withdrawal_reaches_the_buyer_although_the_sellers_mail_is_refused() {
    let mut shop = Shop::start().await;
    shop.smtp.set_faults(&[("shop@", SUSPENDED)]);
    let order = shop.order("ann@example.org").await;
    let withdrawn =
        shop.call(ApiRequest::post(format!("/v1/orders/{order}/withdrawal")).with_service_token()).await;
    shop.smtp.wait_for_mail("ann@", "Message-ID: <withdrawal.").await;
    shop.wait_for_empty_journal().await;
    shop.smtp.set_faults(&[]);
    shop.restart().await;
    shop.smtp.wait_for_mail("shop@", withdrawn.str_field("number")).await;
    shop.smtp.wait_for_mail("shop@", "Visit the shop:").await;
    assert_eq!(shop.smtp.state.borrow().mails_to("ann@").len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_about_an_expired_cart_has_all_products_and_the_new_color() {
    let shop = Shop::start().await;
    for (id, name) in [("drop.a", "Hoodie"), ("drop.b", "Scarf")] {
        let fields = json!({ "name": name, "hold_seconds": 1 });
        assert!(shop.cluster.api.put_product_with_fields(&Product::new(id, 1), fields).await.is_success());
    }
    for command in ["group set drop --carts", "brand --color 0a7d55"] {
        shop.cluster.run_cli(&[1], command).await.assert_success();
    }
    let lines = ["drop.a", "drop.b"].map(|id| json!({ "product_id": id, "quantity": 1 }));
    let cart =
        ApiRequest::post("/v1/groups/drop/reservations").with_service_token().buyer("email:ann@example.org");
    shop.call(cart.idempotency_key("k").body(json!({ "lines": lines }))).await;
    for text in ["Hoodie, Scarf", "#0a7d55"] {
        shop.smtp.wait_for_mail("ann@", text).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_that_is_ahead_drops_no_mail_as_late() {
    let mut shop = Shop::prepare(false).await;
    let clock = shop.cluster.install_clock(1);
    clock.set_offset_ms(0);
    shop.cluster.start_all().await;
    let created =
        shop.cluster.api.put_product_with_fields(&Product::new("gig", 0), json!({ "waitlist": true })).await;
    assert!(created.is_success(), "{created:?}");
    let join = ApiRequest::post("/v1/products/gig/waitlist").with_service_token();
    shop.call(join.buyer("email:ann@example.org").body(json!({ "quantity": 1 }))).await;

    clock.set_offset_ms(8 * 86_400_000);
    shop.cluster.run_cli(&[1], "product adjust gig --total 1 --reason found").await.assert_success();
    shop.smtp.wait_for_mail("ann@", "Message-ID: <offer.").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_shows_in_the_status_and_the_metrics_until_a_mail_leaves() {
    let shop = Shop::start().await;
    let wait_for_failing = async |is_failing: bool| {
        wait_until(&format!("mail is failing: {is_failing}"), TIMEOUT, async || {
            let status = shop.call(ApiRequest::get("/v1/cluster").with_admin_token()).await;
            status.body["problems"].to_string().contains("mail_failing") == is_failing
                && shop.cluster.api.metric_sum(1, "flashsale_mail_failing", "").await
                    == Some(is_failing.into())
        })
        .await;
    };
    wait_for_failing(false).await;

    shop.smtp.set_faults(&[("", Fault::AtRecipient("421 4.3.2 Service shutting down"))]);
    shop.sign_in("ann@example.org").await;
    wait_for_failing(true).await;

    shop.smtp.set_faults(&[]);
    wait_for_failing(false).await;
    shop.smtp.wait_for_mail("ann@", "is your code").await;

    shop.smtp.set_faults(&[("buyer", Fault::AtRecipient("554 5.7.1 Relay access denied"))]);
    for number in 0..6 {
        shop.sign_in(&format!("buyer{number}@example.org")).await;
    }
    wait_for_failing(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_shows_before_the_first_mail() {
    let mut shop = Shop::prepare(false).await;
    shop.smtp.set_faults(&[("", Fault::AtRecipient("421 4.3.2 Service shutting down"))]);
    shop.cluster.start_all().await;

    let is_failing = async || shop.cluster.api.metric_sum(1, "flashsale_mail_failing", "").await == Some(1);
    wait_until("mail is failing", TIMEOUT, is_failing).await;
}
