//! The steps of a load test.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::copy::ProductCopy;
use super::schedule::Schedule;
use super::{Args, Error};
use crate::client::{self, Api, Call, Order, Product, Target};
use crate::crowd::{self, Books, Invitation, Manners, Money, Node, Outage, Progress, Report, Sale, Setting};
use crate::output;
use crate::up::Signals;

/// Maximum attempts in flight. Each needs a connection, and the open file limit is often 1,024.
const AT_ONCE: usize = 500;
/// How long pending captures may take to finish after the test.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);
/// Scheduling lag above which the load generator distorts the measured latencies.
const LATE_MS: i64 = 50;

/// Runs the load test, prints the report, and fails if verification finds violations.
pub(super) async fn run(args: &Args) -> Result<(), Error> {
    let mut signals = Signals::catch()?;
    let api = args.target.api()?;
    if !args.copy {
        return rehearse(args, &args.product, &api, &mut signals).await;
    }
    let copy = tokio::select! {
        copy = ProductCopy::plan(args, &api) => copy?,
        () = signals.caught() => return Err(Error::Interrupted),
    };
    // A signal does not cancel this request, which could otherwise take effect after the one that archives the copy.
    let result = match copy.create(&api).await {
        Ok(()) => rehearse(args, &copy.id, &api, &mut signals).await,
        Err(refused @ client::Error::Refused { status: 400..500, .. }) => return Err(refused.into()),
        Err(unknown) => Err(unknown.into()),
    };
    let archived = tokio::select! {
        archived = copy.archive(&api) => archived.map_err(Error::from),
        () = signals.caught() => Err(Error::Interrupted),
    };
    let Err(reason) = archived else { return result };
    if let Err(error) = result {
        output::note(error);
    }
    Err(Error::NotArchived { id: copy.id, reason: reason.to_string() })
}

async fn rehearse(args: &Args, product: &str, api: &Api, signals: &mut Signals) -> Result<(), Error> {
    let shop =
        if args.buyers_urls.is_empty() { args.target.api() } else { args.target.api_at(&args.buyers_urls) }?;
    let sale = tokio::select! {
        sale = prepare(args, product, api, &shop) => sale?,
        () = signals.caught() => return Err(Error::Interrupted),
    };
    let attempts = u64::from(args.rate) * args.duration;
    let buyers = args.buyers.unwrap_or(attempts).min(attempts);
    let schedule = Schedule { rate: args.rate.into(), attempts, buyers, stop: CancellationToken::new() };
    output::note(format_args!(
        "{} units of {}, {} attempts per second for {} s by {buyers} buyers",
        sale.stock, sale.product, args.rate, args.duration
    ));
    let books = sell(&sale, &shop, schedule, signals).await?;
    tokio::select! {
        told = tell(args, &sale, api, &books, buyers) => told,
        () = signals.caught() => Err(Error::Interrupted),
    }
}

/// Checks the product and credentials up front, so that a mistake fails once instead of on every attempt.
async fn prepare(args: &Args, id: &str, api: &Api, shop: &Api) -> Result<Sale, Error> {
    let product: Product = api.call(Call::get(client::of_product(id, ""))).await?.read()?;
    if product.payment == "none" {
        return Err(Error::SoldAtOnce { product: product.id });
    }
    if args.pay && product.payment != "provider" {
        return Err(Error::NotPayable { product: product.id, payment: product.payment });
    }
    if matches!(product.status.as_str(), "scheduled" | "paused" | "closed") {
        output::note(format_args!(
            "{id} is {}, so attempts will be refused; add --copy to test an open copy of it",
            product.status
        ));
    }
    let sale = sale(args, &product)?;
    // Check that the token has the role needed for the final audit.
    api.call(Call::get("/v1/cluster")).await?;
    let buyer = format!("{}-0", sale.guests);
    match shop.call(Call::get("/v1/payment-config").header("Buyer-Id", buyer)).await {
        // A 404 means that the buyer was authenticated, but no provider is configured.
        Ok(_) | Err(client::Error::Refused { status: 404, .. }) => Ok(sale),
        Err(error) => Err(error.into()),
    }
}

/// Verifies the results, prints the report, and fails on a violation.
async fn tell(args: &Args, sale: &Sale, api: &Api, books: &Books, buyers: u64) -> Result<(), Error> {
    let audit = crowd::reckon(sale, &nodes(&args.target)?, books, false).await?;
    for unheard in &audit.unheard {
        output::note(format_args!("unreachable node excluded from the audit: {unheard}"));
    }
    let money = money(sale, api).await?;
    let setting = Setting { buyers, ..Setting::default() };
    let report = Report::new(sale, setting, books, &Outage::default(), money, audit);
    if args.target.wants_json() {
        output::json(&report)
    } else {
        output::line(&report)
    }
    match report.broken_promises() {
        broken if broken.is_empty() => Ok(()),
        broken => Err(Error::Untrue { reasons: broken.join("; ") }),
    }
}

fn sale(args: &Args, product: &Product) -> Result<Sale, Error> {
    // Nine digits keep the buyer ids readable.
    let seed = RandomState::new().hash_one(&args.product) % 1_000_000_000;
    Ok(Sale {
        product: product.id.clone(),
        stock: product.current_stock.available,
        hold: Duration::from_secs(product.hold_seconds),
        per_buyer: product.max_per_buyer,
        manners: if args.pay { Manners::Paying } else { Manners::Trying },
        guests: format!("rehearsal-{seed}"),
        token: Target::token()?,
        seed,
        at_once: AT_ONCE,
    })
}

/// Runs the load generator on its own thread and the progress bar on this one. The first signal stops
/// arrivals; the second aborts.
async fn sell(sale: &Sale, shop: &Api, schedule: Schedule, signals: &mut Signals) -> Result<Books, Error> {
    let (progress, outage) = (Arc::new(Progress::default()), Arc::new(Outage::default()));
    let (attempts, stop) = (schedule.attempts, schedule.stop.clone());
    let invitation = Invitation {
        sale: sale.clone(),
        nodes: shop.endpoints().await?,
        progress: Arc::clone(&progress),
        outage: Arc::clone(&outage),
    };
    let books = crowd::send_in(invitation, async move |crowd| schedule.let_in(crowd).await)?;
    let interrupted = async {
        signals.caught().await;
        stop.cancel();
        signals.caught().await;
    };
    let books = tokio::select! {
        books = books => books?,
        never = crowd::show(attempts, &progress, &outage) => match never {},
        () = interrupted => return Err(Error::Abandoned { hold: sale.hold }),
    };
    let late = progress.late.get();
    if late > LATE_MS {
        output::note(format_args!(
            "this machine sent attempts up to {late} ms late, which inflates the latencies; use another \
             machine or a lower --rate"
        ));
    }
    Ok(books)
}

fn nodes(target: &Target) -> Result<Vec<Node>, Error> {
    let nodes = target.nodes()?.into_iter();
    Ok(nodes.map(|(name, api)| Node { name, api: Arc::new(api) }).collect())
}

/// Waits for pending captures, then totals this run's orders.
async fn money(sale: &Sale, api: &Api) -> Result<Money, Error> {
    let mut orders: Vec<Order> = Vec::new();
    let pending = crowd::patiently(SETTLED_WITHIN, async || {
        orders = crowd::orders(api, &sale.product).await?;
        orders.retain(|order| sale.is_guest(&order.buyer_id));
        let pending = orders.iter().filter(|order| order.capture == "pending");
        Ok(pending.map(|order| order.id.clone()).collect())
    });
    let pending = pending.await?.len();
    if pending > 0 {
        output::note(format_args!("{pending} orders are still awaiting capture"));
    }
    let stock = crowd::stock(api, &sale.product).await?;
    let count = |is: fn(&&Order) -> bool| orders.iter().filter(is).count() as u64;
    Ok(Money {
        sold: orders.iter().map(|order| order.quantity).sum(),
        oversold: (stock.held + stock.sold).saturating_sub(stock.total),
        captured: count(|order| order.capture == "captured"),
        refunded: count(|order| order.refunded_amount > 0),
    })
}
