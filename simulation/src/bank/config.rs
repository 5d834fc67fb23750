//! The nodes' payment provider configuration.

use std::time::Duration;

use payment::config::{Account, Accounts, BaseUrl, Config, Rates, Secret, Timeouts};

/// Number of the merchant's accounts at the provider.
const ACCOUNTS: u16 = 2;

/// Returns the accounts in the simulator's format.
pub(super) fn accounts() -> Vec<simulator::Account> {
    (1..=ACCOUNTS).map(simulator::Account::numbered).collect()
}

/// Returns a node's payment configuration. With short timeouts, calls can time out while the provider is
/// still processing them.
pub(super) fn config(base: &str, short: bool) -> Config {
    let seconds = Duration::from_secs;
    let timeouts = if short {
        Timeouts {
            connect: seconds(1),
            read: seconds(1),
            create: seconds(1),
            confirm: seconds(2),
            settle: seconds(2),
        }
    } else {
        Timeouts::default()
    };
    Config {
        base_url: BaseUrl::new(base, false).expect("the base URL is a loopback address"),
        accounts: Accounts::new(accounts().into_iter().map(account).collect()).expect("accounts are unique"),
        webhook_secrets: Vec::new(),
        timeouts,
        refund_recheck: seconds(24 * 60 * 60),
    }
}

fn account(theirs: simulator::Account) -> Account {
    Account {
        name: theirs.id.parse().expect("valid account name"),
        secret_key: Secret::new(&theirs.secret_key).expect("valid secret key"),
        publishable_key: theirs.publishable_key,
        rates: Rates::default(),
        retired: false,
    }
}
