//! The live check of each Stripe account, with the parts that need a running node: a sale's prices, and the arrival of
//! a webhook.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use api_model::{ListPageJson, ProductJson};
use config::{Config, outbound_http};
use engine::{Currency, Money, PaymentMode, ProductStatus};
use payment::amount_limits;
use payment::client::ProviderClient;
use payment::preflight::{Deliveries, Finding, Judgment, Preflight, Step};

use super::{Args, Check, Error};
use crate::admin_client::{self, ApiRequest, ConnectionArgs};
use crate::output;

/// A rehearsal makes about 40 calls, one after the other.
const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the other webhooks get after the first. That one may be a stranger's, or another account's.
const DELIVERY_GRACE: Duration = Duration::from_secs(10);
const NEEDS_BROWSER: &str = "Stripe.js on your page, completing 3-D Secure, wallets and methods that redirect; pay once on \
                             the sale page with each";

pub(super) async fn check_accounts(config: &Config, args: &Args) -> Result<Vec<Check>, Error> {
    let Some(payment) = &config.payment else {
        if args.sale.is_none() && args.wait_for_webhook.is_none() {
            return Ok(Vec::new());
        }
        let step =
            Finding::failed("--sale and --wait-for-webhook need a Stripe account; add [[payment.account]]");
        return Ok(vec![summarize("payment".to_owned(), vec![step.named("account")])]);
    };
    let prices = match &args.sale {
        Some(group) => read_prices(&args.connection, group).await?,
        None => Vec::new(),
    };
    let transport = outbound_http::payment_provider_transport(payment, config.outbound_http.proxy.as_ref());
    let client = transport.map(|transport| ProviderClient::new(transport, payment));

    let mut checks = Vec::new();
    for account in payment.accounts.iter() {
        let steps = match &client {
            Ok(client) => {
                let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
                let preflight = Preflight {
                    client,
                    account,
                    prices: &prices,
                    shop_url: config.shop.url.as_deref(),
                    now_ms: u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX),
                    random: rand::random(),
                };
                run_steps(&preflight, args).await
            }
            Err(error) => vec![Finding::failed(error.to_string()).named("connection")],
        };
        checks.push(summarize(format!("payment.account.{}", account.name), steps));
    }
    Ok(checks)
}

async fn run_steps(preflight: &Preflight<'_>, args: &Args) -> Vec<Step> {
    // Count first, because the rehearsal causes the events.
    let wait = match args.wait_for_webhook {
        Some(wait) if !preflight.account.is_retired => Some((wait, count_webhooks(&args.connection).await)),
        _ => None,
    };

    let mut steps = Vec::new();
    if tokio::time::timeout(ACCOUNT_TIMEOUT, preflight.run(&mut steps)).await.is_err() {
        let finding =
            Finding::failed("no result within three minutes; check `outbound.proxy` and the firewall");
        steps.push(finding.named("connection"));
    }
    let is_unusable = steps.iter().any(|step| matches!(step.name, "secret_key" | "connection"));
    if is_unusable || preflight.account.is_retired {
        return steps;
    }

    let webhook = match wait {
        None => {
            Finding::not_checked("to prove the signing secret, start the node and add --wait-for-webhook")
        }
        Some((wait, before)) => {
            let waited = async { wait_for_webhook(preflight, &args.connection, before?, wait).await };
            waited.await.unwrap_or_else(|error| {
                Finding::not_checked(format!(
                    "cannot read the nodes' metrics; start them, or correct --url: {error}"
                ))
            })
        }
    };
    steps.push(webhook.named("webhook"));
    steps.push(Finding::not_checked(NEEDS_BROWSER).named("browser"));
    steps
}

fn summarize(name: String, steps: Vec<Step>) -> Check {
    let with_result = |result| steps.iter().filter(move |step| step.finding.result == result);
    let failure = with_result(Judgment::Failed).next();
    let detail = match failure {
        Some(step) => format!("{}: {}", step.name, step.finding.detail),
        None => format!(
            "no step failed; ok: {}, warnings: {}, not checked: {}",
            with_result(Judgment::Ok).count(),
            with_result(Judgment::Warning).count(),
            with_result(Judgment::NotChecked).count()
        ),
    };
    Check { name, ok: failure.is_none(), detail, steps }
}

/// Returns the lowest and the highest price in each currency of the group's products that are paid through Stripe.
async fn read_prices(connection: &ConnectionArgs, group: &str) -> Result<Vec<Money>, Error> {
    let products = list_products(connection, group).await.map_err(|error| Error::Sale(error.to_string()))?;
    let mut ranges: BTreeMap<String, (u64, u64)> = BTreeMap::new();
    for ProductJson { price, payment, status, .. } in products {
        if payment == PaymentMode::Provider && status != ProductStatus::Archived {
            let (lowest, highest) = ranges.entry(price.currency).or_insert((price.amount, price.amount));
            *lowest = price.amount.min(*lowest);
            *highest = price.amount.max(*highest);
        }
    }

    let mut prices = Vec::new();
    for (code, (lowest, highest)) in ranges {
        let currency: Currency =
            code.parse().map_err(|_| Error::Sale(format!("{code:?} is not a currency")))?;
        // In a cart, a price can be below the minimum, which then applies to the total.
        let minimum = amount_limits(currency).map_or(1, |limits| limits.min);
        prices.extend([lowest, highest].map(|amount| Money { amount: amount.max(minimum), currency }));
    }
    prices.dedup();

    if prices.is_empty() {
        return Err(Error::Sale(format!(
            "the group {group:?} has no product that is paid through Stripe; see `flashsale product list`"
        )));
    }
    Ok(prices)
}

async fn list_products(
    connection: &ConnectionArgs,
    group: &str,
) -> Result<Vec<ProductJson>, admin_client::Error> {
    let api = connection.api_client()?;
    let mut products = Vec::new();
    let mut after = None;
    loop {
        let request = ApiRequest::get("/v1/products").query("group", Some(group)).query("limit", Some("100"));
        let page: ListPageJson<ProductJson> = api.call(request.query("after", after)).await?.json()?;
        products.extend(page.data);
        after = page.next_cursor.filter(|_| page.has_more);
        if after.is_none() {
            return Ok(products);
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
struct WebhookCounts {
    accepted: u64,
    refused: u64,
}

async fn wait_for_webhook(
    preflight: &Preflight<'_>,
    connection: &ConnectionArgs,
    before: WebhookCounts,
    wait: Duration,
) -> Result<Finding, admin_client::Error> {
    let cause =
        if preflight.is_test_mode() { "" } else { "; make or refund a payment in Stripe's dashboard now" };
    let account = &preflight.account.name;
    output::print_note(format_args!("waiting up to {} s for a webhook of {account}{cause}", wait.as_secs()));

    let mut deadline = Instant::now() + wait;
    let mut arrived = WebhookCounts::default();
    let mut deliveries = Deliveries::NoneKnown;
    loop {
        let counts = count_webhooks(connection).await?.since(before);

        // The counts name neither the account nor its mode, so Stripe must confirm that the events were this one's. It
        // limits reads, so ask only when the answer may have changed.
        if std::mem::replace(&mut arrived, counts) != counts || deliveries != Deliveries::NoneKnown {
            deliveries = preflight.event_deliveries().await;
        }
        if deliveries == Deliveries::Accepted && arrived.accepted > 0 {
            return Ok(Finding::ok("a node accepted a signed webhook"));
        }

        if deliveries != Deliveries::NoneKnown {
            deadline = deadline.min(Instant::now() + DELIVERY_GRACE);
        }
        if Instant::now() >= deadline {
            return Ok(judge_undelivered(arrived, deliveries));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn judge_undelivered(WebhookCounts { accepted, refused }: WebhookCounts, deliveries: Deliveries) -> Finding {
    let advice = "see the endpoint's deliveries in Stripe's dashboard";
    match (accepted, refused, deliveries) {
        (0, 0, _) => {
            Finding::warning(format!("no webhook reached a node; {advice}, and pass every node's --url"))
        }
        (_, _, Deliveries::NoneKnown) => Finding::warning(
            "webhooks arrived, but Stripe lists no new event for this key; cause one in this account and mode, and \
             disable the endpoint of a sandbox that you no longer use",
        ),
        (_, 1.., Deliveries::Pending) => Finding::failed(format!(
            "the nodes refused {refused} signatures; put this endpoint's signing secret in `webhook_secrets` and restart \
             them, or else check their clocks"
        )),
        _ => Finding::warning(format!(
            "webhooks arrived, but not all of this account's are confirmed; {advice}"
        )),
    }
}

/// Adds up the counts of the nodes that answer.
async fn count_webhooks(connection: &ConnectionArgs) -> Result<WebhookCounts, admin_client::Error> {
    let mut counts = None;
    let mut failure = None;
    for (_, api) in connection.api_client_per_node()? {
        match api.call(ApiRequest::get("/metrics")).await {
            Ok(metrics) => counts.get_or_insert_with(WebhookCounts::default).add(metrics.text()),
            Err(error) => failure = Some(error),
        }
    }

    match (counts, failure) {
        (None, Some(error)) => Err(error),
        _ => Ok(counts.unwrap_or_default()),
    }
}

impl WebhookCounts {
    fn since(self, before: WebhookCounts) -> WebhookCounts {
        WebhookCounts {
            accepted: self.accepted.saturating_sub(before.accepted),
            refused: self.refused.saturating_sub(before.refused),
        }
    }

    fn add(&mut self, metrics: &str) {
        for line in metrics.lines().filter(|line| line.starts_with("flashsale_webhooks_total{")) {
            let count = line.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok()).unwrap_or(0);
            let has_outcome = |outcome: &str| line.contains(&format!("outcome=\"{outcome}\""));
            if has_outcome("refused") {
                self.refused += count;
            } else if ["taken", "unknown", "ignored"].into_iter().any(has_outcome) {
                self.accepted += count;
            }
        }
    }
}
