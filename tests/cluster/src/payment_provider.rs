//! Runs the payment provider simulator for cluster tests. The simulator runs in the test process, so it
//! survives node faults and the test can read its ledger of payment intents.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::future::ready;
use std::time::Duration;

use simulator::{
    Account, AuditedKey, FaultScript, IntentStatus, Options, RunningSimulator, Simulator, WebhookOptions,
};

use crate::failure_report;
use crate::ledger_intent::LedgerIntent;
use crate::local_cluster::Cluster;
use crate::settings::{PAYMENT_ACCOUNT_COUNT, PROVIDER_WEBHOOK_PATH, webhook_secret_file_name};
use crate::stripe_mock::StripeMock;
use crate::wait::wait_until;

/// Time allowed for authorizations and pending refunds to resolve. It matches the longest delay between a
/// node's retries of a provider call.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of intents printed on failure.
const PRINTED_INTENTS_MAX: usize = 12;

/// A running provider simulator. If dropped during a panic, it prints its fault counts and unresolved
/// intents.
pub struct PaymentProviderSimulator {
    simulator: RunningSimulator,
    webhook_secrets: BTreeMap<String, String>,
    stripe_mock: Option<StripeMock>,
}

impl PaymentProviderSimulator {
    /// Starts the simulator with the fault script `faults` and the cluster's random seed. Call this before
    /// starting any node.
    pub async fn start(cluster: &Cluster, faults: &str) -> PaymentProviderSimulator {
        let faults =
            FaultScript::parse(&format!("seed = {}\n{faults}", cluster.seed)).expect("valid fault script");
        let live_accounts =
            [Account::live(1), Account::live(2), Account { is_activated: false, ..Account::live(3) }];
        let (stripe_mock, request_copies) = StripeMock::from_env().unzip();
        let options = Options {
            listen: cluster.ports.payment_provider_address(),
            accounts: (1..=PAYMENT_ACCOUNT_COUNT).map(Account::numbered).chain(live_accounts).collect(),
            faults,
            request_copies,
            // Retry quickly, so that a restarted node soon receives the webhooks it missed.
            webhooks: WebhookOptions {
                first_retry_delay: Duration::from_secs(1),
                ..WebhookOptions::default()
            },
            ..Options::new(cluster.file_path("bank"))
        };
        let simulator = Simulator::start(options).await.expect("simulator port is free");
        let (node_ids, mut webhook_secrets) = (cluster.api.client.members(), BTreeMap::new());
        for (number, account) in (1..).zip(simulator.accounts().iter().filter(|account| !account.is_live())) {
            let node = node_ids[usize::from(number - 1) % node_ids.len()];
            let url = format!("http://{}{PROVIDER_WEBHOOK_PATH}", cluster.ports.http_address(node));
            let secret = simulator
                .set_webhook_endpoint(account, url, &["*"])
                .expect("account belongs to the simulator");
            std::fs::write(cluster.file_path(&webhook_secret_file_name(number)), &secret)
                .expect("file is written");
            webhook_secrets.insert(account.id.clone(), secret);
        }
        PaymentProviderSimulator { simulator, webhook_secrets, stripe_mock }
    }

    /// Returns the payment intents of all of the simulator's accounts.
    pub fn ledger(&self) -> Vec<LedgerIntent> {
        self.simulator.audit().accounts.iter().flat_map(LedgerIntent::from_account).collect()
    }

    pub fn intent(&self, id: &str) -> LedgerIntent {
        self.ledger().into_iter().find(|intent| intent.id == id).expect("the intent is in the ledger")
    }

    pub fn webhook_secret(&self, account: &str) -> &str {
        &self.webhook_secrets[account]
    }

    /// Returns the violations that the simulator finds when it audits its own ledger.
    pub fn violations(&self) -> Vec<String> {
        self.simulator.audit().accounts.into_iter().flat_map(|account| account.totals.violations).collect()
    }

    /// Returns how many times each rule of the fault script has fired.
    pub fn fault_counts(&self) -> Vec<u64> {
        self.simulator.fault_counts()
    }

    /// Waits until no authorization is uncaptured and no refund is pending.
    pub async fn wait_until_settled(&self) {
        wait_until("no uncaptured authorizations or pending refunds remain", SETTLE_TIMEOUT, || {
            let is_pending =
                |intent: &LedgerIntent| intent.is_uncaptured() || intent.pending_refund_amount > 0;
            ready(!self.ledger().iter().any(is_pending))
        })
        .await;
    }

    /// Panics unless `violations` is empty. First prints the ledger entries of the reservations that the
    /// violations mention.
    #[track_caller]
    pub fn assert_no_violations(&self, violations: &[String]) {
        if !violations.is_empty() {
            let is_mentioned = |id: &String| violations.iter().any(|violation| violation.contains(id));
            let entries =
                self.format_intents(|intent| intent.metadata.get("reservation").is_some_and(is_mentioned));
            eprintln!("--- provider ledger entries for the violations:\n{entries}");
        }
        failure_report::assert_no_violations(violations);
    }

    fn format_intents(&self, is_shown: impl Fn(&simulator::AuditedIntent) -> bool) -> String {
        let mut text = String::new();
        let accounts = self.simulator.audit().accounts;
        let intents =
            accounts.iter().flat_map(|account| account.intents.iter().map(move |intent| (account, intent)));
        let shown = intents.filter(|(_, intent)| is_shown(intent));
        for (account, intent) in shown.clone().take(PRINTED_INTENTS_MAX) {
            writeln!(text, "{}: {intent:?}", account.account).expect("writing to a String cannot fail");
            let is_related = |idempotency_key: &&AuditedKey| {
                intent.metadata.get("reservation").is_some_and(|id| idempotency_key.key.contains(id))
            };
            for key in account.keys.iter().filter(is_related) {
                writeln!(text, "    {key:?}").expect("writing to a String cannot fail");
            }
        }
        let count = shown.count();
        if count > PRINTED_INTENTS_MAX {
            writeln!(text, "and {} more", count - PRINTED_INTENTS_MAX)
                .expect("writing to a String cannot fail");
        }
        text
    }
}

impl Drop for PaymentProviderSimulator {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            if let Some(stripe_mock) = &self.stripe_mock {
                stripe_mock.assert_accepts_requests();
            }
            return;
        }
        eprintln!("--- provider simulator; fault counts {:?}; unresolved intents:", self.fault_counts());
        eprintln!("{}", self.format_intents(|intent| is_unresolved(intent.status)));
    }
}

/// Returns whether an intent is still expected to change. An unconfirmed intent may never change: if the
/// response to its creation was lost, no node knows its id.
fn is_unresolved(status: IntentStatus) -> bool {
    !matches!(status, IntentStatus::Succeeded | IntentStatus::Canceled | IntentStatus::RequiresConfirmation)
}
