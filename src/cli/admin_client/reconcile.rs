//! `flashsale reconcile`: compares orders with the payment provider's ledger.

mod corrections;
mod order_source;
mod report;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use config::Config;
use config::outbound_http;
use corrections::Corrections;
use jiff::tz::TimeZone;
use order_source::{ClusterOrders, unix_secs};
use payment::Provider;
use payment::client::{CallOutcome, ProviderCall, ProviderObject};
use payment::reconcile::{Difference, ReconcileError, ReconcilePeriod, ReconciliationReport};
use tokio_util::sync::CancellationToken;

use super::{ApiClient, ConnectionArgs, Error};

/// The provider's payments are fetched from this long before `--since`, because a payment is created before
/// its order. A reservation that is paid through the provider lasts at most one day, which limits the gap.
/// The second day is a margin.
const LOOKBACK_SECS: u64 = 2 * 86_400;

/// Compares orders with the payment provider's ledger; exits with status 1 if they differ.
///
/// Requires access to the configuration's secrets, and a token with the viewer role in FLASHSALE_TOKEN. The
/// ledger is read sequentially through the provider's API, 100 payments per call, within the configured rate
/// limits. The nodes use the same provider accounts, and do not count these calls against their own limits.
///
/// Each mismatch is rechecked on both sides. Payments and refunds in progress are not reported. Exits with
/// status 0 if both sides match, 1 if they differ or cannot be read, and 2 if the configuration or an option
/// is invalid.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The cluster's configuration file, for its [payment] section.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check only payments from this time on, such as 2026-11-27T18:00:00Z [default: all].
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Time zone of a --since without an offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The ledgers of the provider's accounts.
pub struct Ledger(Provider);

impl Ledger {
    /// Reads the accounts from the `[payment]` section of a configuration file.
    pub fn open(config_path: &Path) -> Result<Ledger, Error> {
        let config = Config::load(config_path).map_err(Box::new)?;
        let proxy = config.outbound_http.proxy;
        let payment_config =
            config.payment.ok_or(Error::NoPaymentProvider { path: config_path.to_owned() })?;

        let transport = outbound_http::payment_provider_transport(&payment_config, proxy.as_ref());
        let transport = transport.map_err(|source| Error::PaymentProviderClient { source })?;
        Ok(Ledger(Provider::new(transport, &payment_config)))
    }

    /// Compares the payments since `since` with the cluster's orders, and describes each difference.
    pub async fn compare(self, api: ApiClient, since: SystemTime) -> Result<Vec<String>, Error> {
        let orders = ClusterOrders { api, is_paused: false };
        let result = self.reconcile(&orders, unix_secs(since)).await;
        self.0.shutdown().await;

        let (result, currency_by_intent) = result?;
        let describe = |difference| report::describe_difference(difference, &currency_by_intent);
        Ok(result.differences.iter().map(describe).collect())
    }

    /// Also returns the currency of each order's payment.
    async fn reconcile(
        &self,
        orders: &ClusterOrders,
        since: u64,
    ) -> Result<(ReconciliationReport, HashMap<String, String>), Error> {
        let fetch_since_secs = since.saturating_sub(LOOKBACK_SECS);
        let paid_orders = order_source::list_paid_orders(&orders.api, fetch_since_secs, since).await?;
        let period = ReconcilePeriod { since: fetch_since_secs, until: unix_secs(SystemTime::now()) };
        let currency_by_intent = paid_orders
            .iter()
            .map(|order| (order.intent.to_string(), order.paid_amount.currency.to_string()))
            .collect();

        match payment::reconcile::reconcile(&self.0, paid_orders, orders, period).await {
            Ok(result) => Ok((result, currency_by_intent)),
            Err(ReconcileError::ReadProviderLedger(source)) => Err(Error::ListProviderPayments { source }),
            Err(ReconcileError::ReadClusterOrders(error)) => Err(error),
        }
    }
}

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let ledger = Ledger::open(&args.config)?;

    if let Some(text) = &args.since {
        crate::admin_client::time_flags::warn_if_surprising("--since", text, args.timezone.as_ref());
    }
    let since = args.since.map(|text| catalog::time::parse(&text, args.timezone.as_ref())).transpose();
    let since = since.map_err(|error| Error::Usage(format!("--since: {error}")))?;
    let since = since.map_or(0, |since| u64::try_from(since.as_second()).unwrap_or(0));

    let api = args.connection.api_client()?;
    let is_paused = order_source::is_paused(&api).await?;
    let orders = ClusterOrders { api, is_paused };
    let mut result = ledger.reconcile(&orders, since).await;
    if let Ok((result, currency_by_intent)) = &mut result
        && !args.connection.json
    {
        add_currencies(&ledger.0, &result.differences, currency_by_intent).await;
    }
    ledger.0.shutdown().await;
    let (result, currency_by_intent) = result?;

    // The payments stay listed after the review, and the commands would subtract them again.
    let Corrections { commands, notes } =
        if is_paused { corrections::plan(&orders.api, &result).await? } else { Corrections::default() };
    if args.connection.json {
        crate::output::print_json(&report::to_json(&result, &commands));
    } else {
        crate::output::print_line(report::to_text(&result, &commands, &currency_by_intent));
    }

    for note in &notes {
        crate::output::print_note(note);
    }
    if result.differences.iter().any(|it| matches!(it, Difference::MissingPayment { status: None, .. })) {
        crate::output::print_note(
            "if the missing payments were made with other keys, such as a sandbox's, pass --since with the time \
             at which you changed the keys",
        );
    }
    if result.differences.iter().any(Difference::is_unproven) {
        crate::output::print_note(
            "an unproven payment is from before payments carried a shop's id, or this cluster cannot compare that id yet; \
             if another flashsale shop uses the account, look for it there before you refund it or subtract its units",
        );
    }
    if !is_paused && !result.without_order_by_product.is_empty() {
        crate::output::print_note(
            "the commands that correct stock and quotas are printed only while a restored cluster is \
             paused; if you have not run them, pause these products' groups, and subtract the units from each \
             product and from each of its quotas",
        );
    }
    if is_paused || !result.without_order_by_product.is_empty() {
        crate::output::print_note(
            "external and free orders that a backup lacks cannot be found this way, nor can later uses and \
             revocations of access codes, cancellations of sales, returns, or other changes; repeat them from \
             the shop's records (docs/operate/recovery.md#review-and-resume)",
        );
    }

    match result.is_clean() {
        true => Ok(()),
        false => Err(Error::ReconcileDifferences {
            count: result.differences.len() as u64 + result.unlisted_difference_count,
        }),
    }
}

/// Asks the provider for the currency of each payment that has no order, and adds it to `currency_by_intent`.
/// Stops at the first failed call. Amounts whose currency stays unknown are printed in minor units.
async fn add_currencies(
    provider: &Provider,
    differences: &[Difference],
    currency_by_intent: &mut HashMap<String, String>,
) {
    for difference in differences {
        if let Difference::CaptureWithoutOrder { account, intent, .. }
        | Difference::AuthorizationWithoutOrder { account, intent, .. } = difference
            && !currency_by_intent.contains_key(intent)
            && let Ok(id) = intent.parse()
        {
            let outcome =
                provider.call(&ProviderCall::get_intent(account, &id), None, &CancellationToken::new()).await;
            let CallOutcome::Success(ProviderObject::Intent(payment)) = outcome else { return };
            currency_by_intent.extend(payment.currency.map(|currency| (intent.clone(), currency)));
        }
    }
}
