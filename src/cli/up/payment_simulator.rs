//! Starts the payment provider simulator for a local cluster, and generates the node configuration that
//! points to it.

use std::path::PathBuf;

use payment::preflight::WEBHOOK_EVENTS;
use simulator::{Account, ApiRateLimits, FaultScript, Options, RunningSimulator, Simulator};

use super::{ClusterDir, ClusterPorts, Error};

const ACCOUNT_COUNT: u16 = 4;

/// The simulator's faults and rate limits.
#[derive(Clone, Debug)]
pub struct PaymentSimulatorOptions {
    pub faults: FaultScript,
    /// Requests per second per account.
    pub account_rate_limit: u32,
    /// Requests per second per account and endpoint.
    pub endpoint_rate_limit: u32,
}

impl Default for PaymentSimulatorOptions {
    /// Injects no faults, and uses Stripe's rate limits.
    fn default() -> PaymentSimulatorOptions {
        PaymentSimulatorOptions {
            faults: FaultScript::default(),
            account_rate_limit: 100,
            endpoint_rate_limit: 25,
        }
    }
}

/// Starts the simulator with its data in `directory`, and subscribes the nodes to its webhooks. Webhooks use
/// HTTPS if `ca_file` is set.
pub(super) async fn start(
    directory: &ClusterDir,
    ports: ClusterPorts,
    provider_options: &PaymentSimulatorOptions,
    ca_file: Option<PathBuf>,
) -> Result<RunningSimulator, Error> {
    let scheme = if ca_file.is_some() { "https" } else { "http" };
    let options = Options {
        listen: ports.payment_simulator_address(),
        faults: provider_options.faults.clone(),
        rate_limits: ApiRateLimits {
            per_account: Some(provider_options.account_rate_limit),
            per_endpoint: Some(provider_options.endpoint_rate_limit),
        },
        accounts: (1..=ACCOUNT_COUNT).map(Account::numbered).collect(),
        ca_file,
        ..Options::new(directory.file_path("provider"))
    };
    let running_simulator =
        Simulator::start(options).await.map_err(|source| Error::PaymentSimulatorStart { source })?;

    for (number, account) in (1..).zip(running_simulator.accounts()) {
        let node = u64::from(number - 1) % ports.node_count + 1;
        let url = format!("{scheme}://{}/v1/webhooks/stripe", ports.http_address(node));
        let secret = running_simulator
            .set_webhook_endpoint(account, url, WEBHOOK_EVENTS)
            .expect("the account belongs to this simulator");
        directory.write(&webhook_secret_file_name(number), &format!("{secret}\n"))?;
    }
    Ok(running_simulator)
}

/// Returns the `[payment]` section of the nodes' configuration.
pub(super) fn config_section(ports: ClusterPorts, provider_options: &PaymentSimulatorOptions) -> String {
    let PaymentSimulatorOptions { account_rate_limit, endpoint_rate_limit, .. } = provider_options;
    // Poll for events often, so that a lost webhook is noticed in seconds. That is affordable because, unlike
    // Stripe, the simulator has no monthly limit on reads.
    let mut text = format!(
        "\n[payment]\nbase_url = \"http://{}\"\nevent_poll = \"5s\"\n",
        ports.payment_simulator_address()
    );

    for number in 1..=ACCOUNT_COUNT {
        let account = Account::numbered(number);
        let secret = account.secret_key;
        let publishable = account.publishable_key;
        let file = webhook_secret_file_name(number);
        text += &format!(
            "\n[[payment.account]]\nname = \"account-{number}\"\nsecret_key = \"{secret}\"\n\
             publishable_key = \"{publishable}\"\nwebhook_secrets = [\"file:{file}\"]\n\
             requests_per_second = {account_rate_limit}\nrequests_per_second_per_endpoint = {endpoint_rate_limit}\n"
        );
    }
    text
}

/// Returns the name of the file that holds an account's webhook signing secret.
fn webhook_secret_file_name(account_number: u16) -> String {
    format!("webhook-{account_number}.secret")
}

#[cfg(test)]
mod tests {
    /// The simulator shares no code with the payment client, so only this test keeps their Stripe API
    /// versions equal. If they differed, webhook events and fetched objects would use different versions.
    #[test]
    fn client_and_simulator_api_versions_match() {
        assert_eq!(payment::client::API_VERSION, simulator::DEFAULT_API_VERSION_NAME);
    }

    #[test]
    fn webhook_events_are_those_of_the_manual() {
        let manual = include_str!("../../../docs/sell/go-live.md");
        let section = manual.split("\n## ").find(|section| section.starts_with("Webhook events"));
        let rows = section.expect("the section exists").lines().filter(|line| line.starts_with("| `"));
        let events: Vec<&str> = rows.flat_map(|row| row.split('`').skip(1).step_by(2)).collect();
        assert_eq!(events, super::WEBHOOK_EVENTS);
    }
}
