//! The payment provider simulator. It runs in the test process, so it survives node faults and the test can
//! read its ledger.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::future::ready;
use std::time::Duration;

use simulator::{Account, AuditedKey, IntentStatus, Options, Running, Script, Simulator, Webhooks};

use crate::intent::Intent;
use crate::local::Cluster;
use crate::settings::{Ports, WEBHOOKS};
use crate::wait::until;

/// Number of provider accounts.
const ACCOUNTS: u16 = 4;
/// Time allowed for authorizations and pending refunds to resolve. Retry backoff doubles up to one minute.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);
/// Maximum number of intents printed on failure.
const SHOWN_MAX: usize = 12;

/// A running provider simulator. If dropped during a panic, it prints its fault counts and unresolved
/// intents.
pub struct Bank {
    running: Running,
    secrets: BTreeMap<String, String>,
}

impl Bank {
    /// Starts the simulator with a fault script and the cluster's seed. Call this before starting any node.
    pub async fn open(cluster: &Cluster, faults: &str) -> Bank {
        let faults =
            Script::parse(&format!("seed = {}\n{faults}", cluster.seed)).expect("valid fault script");
        let options = Options {
            listen: cluster.ports.bank(),
            accounts: (1..=ACCOUNTS).map(Account::numbered).collect(),
            faults,
            // Retry quickly, so that a restarted node soon receives the webhooks it missed.
            webhooks: Webhooks { first_retry: Duration::from_secs(1), ..Webhooks::default() },
            ..Options::new(cluster.file("bank"))
        };
        let running = Simulator::start(options).await.expect("simulator port is free");
        let (members, mut secrets) = (cluster.api.door.members(), BTreeMap::new());
        for (number, account) in (1..).zip(running.accounts()) {
            let node = members[usize::from(number - 1) % members.len()];
            let url = format!("http://{}{WEBHOOKS}", cluster.ports.http(node));
            let secret = running.subscribe(account, url).expect("account belongs to the simulator");
            std::fs::write(cluster.file(&secret_file(number)), &secret).expect("file is written");
            secrets.insert(account.id.clone(), secret);
        }
        Bank { running, secrets }
    }

    /// Returns the intents of all accounts.
    pub fn ledger(&self) -> Vec<Intent> {
        self.running.audit().accounts.iter().flat_map(Intent::of).collect()
    }

    /// Returns the webhook signing secret of an account.
    pub fn secret(&self, account: &str) -> &str {
        &self.secrets[account]
    }

    /// Returns the violations found by the simulator's own audit.
    pub fn violations(&self) -> Vec<String> {
        self.running.audit().accounts.into_iter().flat_map(|account| account.totals.violations).collect()
    }

    /// Returns how many times each rule of the fault script has fired.
    pub fn faults_struck(&self) -> Vec<u64> {
        self.running.faults_struck()
    }

    /// Waits until no authorization is uncaptured and no refund is pending.
    pub async fn settles(&self) {
        until("no uncaptured authorizations or pending refunds remain", SETTLED_WITHIN, || {
            let open = |intent: &Intent| intent.holds_money() || intent.refunding > 0;
            ready(!self.ledger().iter().any(open))
        })
        .await;
    }

    /// Formats the ledger entries of the reservations mentioned in `violations`.
    pub fn about(&self, violations: &[String]) -> String {
        let named = |reservation: &String| violations.iter().any(|what| what.contains(reservation));
        self.dossier(|intent| intent.metadata.get("reservation").is_some_and(named))
    }

    fn dossier(&self, is_shown: impl Fn(&simulator::AuditedIntent) -> bool) -> String {
        let mut text = String::new();
        let accounts = self.running.audit().accounts;
        let intents =
            accounts.iter().flat_map(|account| account.intents.iter().map(move |intent| (account, intent)));
        let shown = intents.filter(|(_, intent)| is_shown(intent));
        for (account, intent) in shown.clone().take(SHOWN_MAX) {
            writeln!(text, "{}: {intent:?}", account.account).expect("writing to a String cannot fail");
            let is_about =
                |key: &&AuditedKey| intent.metadata.get("reservation").is_some_and(|id| key.key.contains(id));
            for key in account.keys.iter().filter(is_about) {
                writeln!(text, "    {key:?}").expect("writing to a String cannot fail");
            }
        }
        let count = shown.count();
        if count > SHOWN_MAX {
            writeln!(text, "and {} more", count - SHOWN_MAX).expect("writing to a String cannot fail");
        }
        text
    }
}

impl Drop for Bank {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        eprintln!("--- provider simulator; fault counts {:?}; unresolved intents:", self.faults_struck());
        eprintln!("{}", self.dossier(|intent| is_open(intent.status)));
    }
}

/// Returns whether an intent is still expected to change. Unconfirmed intents are excluded: if the response
/// to the create call was lost, no node knows their id.
fn is_open(status: IntentStatus) -> bool {
    !matches!(status, IntentStatus::Succeeded | IntentStatus::Canceled | IntentStatus::RequiresConfirmation)
}

/// Returns the `[payment]` configuration section that points the nodes at the simulator.
pub(super) fn section(ports: Ports, recheck: Option<&str>) -> String {
    let mut text = format!("\n[payment]\nbase_url = \"http://{}\"\n", ports.bank());
    text.extend(recheck.map(|every| format!("refund_recheck = \"{every}\"\n")));
    for number in 1..=ACCOUNTS {
        let account = Account::numbered(number);
        let (secret, public, file) = (account.secret_key, account.publishable_key, secret_file(number));
        write!(
            text,
            "\n[[payment.account]]\nname = \"account-{number}\"\nsecret_key = \"{secret}\"\n\
             publishable_key = \"{public}\"\nwebhook_secrets = [\"file:{file}\"]\n"
        )
        .expect("writing to a String cannot fail");
    }
    text
}

fn secret_file(account: u16) -> String {
    format!("webhook-{account}.secret")
}
