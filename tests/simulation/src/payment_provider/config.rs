//! Builds the configuration with which nodes call the simulated payment provider.

use std::time::Duration;

use payment::config::{Account, AccountRateLimits, Accounts, BaseUrl, Config, Secret, Timeouts};

use super::PaymentProviderPlan;

/// Number of the merchant's accounts at the provider.
const ACCOUNT_COUNT: u16 = 2;

/// Returns the merchant's accounts in the payment simulator's format.
pub(super) fn simulator_accounts() -> Vec<simulator::Account> {
    (1..=ACCOUNT_COUNT).map(simulator::Account::numbered).collect()
}

/// Returns a node's payment configuration.
pub(super) fn node_payment_config(base_url: &str, plan: &PaymentProviderPlan) -> Config {
    let seconds = Duration::from_secs;
    let timeouts = if plan.has_short_timeouts {
        Timeouts {
            connect: seconds(1),
            read: seconds(1),
            create_intent: seconds(1),
            confirm_intent: seconds(2),
            settlement: seconds(2),
        }
    } else {
        Timeouts::default()
    };
    Config {
        base_url: BaseUrl::new(base_url, false).expect("the base URL is a loopback address"),
        accounts: Accounts::new(simulator_accounts().into_iter().map(to_node_account).collect())
            .expect("accounts are unique"),
        webhook_secrets: Vec::new(),
        timeouts,
        refund_recheck_interval: seconds(24 * 60 * 60),
        payment_window: seconds(plan.payment_window_secs),
        redirect_window: seconds(plan.payment_window_secs),
        event_poll_interval: seconds(3),
    }
}

fn to_node_account(account: simulator::Account) -> Account {
    Account {
        name: account.id.parse().expect("valid account name"),
        secret_key: Secret::new(&account.secret_key).expect("valid secret key"),
        publishable_key: account.publishable_key,
        rate_limits: AccountRateLimits::default(),
        is_retired: false,
    }
}
