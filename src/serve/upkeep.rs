//! Reports this node's settings, backups and certificates to its peers, and exports what the comparison finds.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use config::Config;
use config::tls_files::{Expiries, NodeCertificates};
use node::Node;
use node::cluster::health::Health;
use node::cluster::health::upkeep::Upkeep;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::time::sleep;

use super::cluster_status::unix_millis;
use super::scheduled_backups::ScheduledBackups;

const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// As in the alert `FlashsaleBackupOverdue`.
const BACKUP_DELAY_MAX: Duration = Duration::from_secs(900);
/// The error can quote a storage service.
const ERROR_CHARS_MAX: usize = 1_000;

pub(super) struct UpkeepMonitor {
    health: Health,
    node: u64,
    differing_settings: Gauge,
    is_backup_failing: Gauge,
}

impl UpkeepMonitor {
    pub(super) fn new(
        config: &Config,
        node: &Arc<Node>,
        backups: &ScheduledBackups,
        certificates: Option<&NodeCertificates>,
        registry: &mut Registry,
    ) -> UpkeepMonitor {
        let started_at = Instant::now();
        let record = backups.record();
        let weak_node = Arc::downgrade(node);
        let age_seconds = backups.age_seconds();
        let interval = config.backup.as_ref().map(|backup| backup.interval);
        let expiries = certificates.map(NodeCertificates::expiries);
        node.health.report_upkeep(config.shared_settings.clone(), move || {
            let record = record.borrow().clone();
            let is_leader = weak_node.upgrade().is_some_and(|node| node.backups.backup_term().is_some());
            let age = Duration::from_secs(age_seconds.get().unsigned_abs());
            let error = record.error.or_else(|| describe_delay(age, interval?)).filter(|_| is_leader);
            let last_backup = record
                .last_good
                .map(|(id, time)| (unix_millis(time.duration_since(UNIX_EPOCH).unwrap_or_default()), id));

            Upkeep {
                uptime: started_at.elapsed(),
                last_backup,
                backup_error: error.map(|error| error.chars().take(ERROR_CHARS_MAX).collect()),
                certificate_expires_at: expiries
                    .as_ref()
                    .and_then(Expiries::of_certificates)
                    .map(unix_millis),
                ca_expires_at: expiries.as_ref().and_then(Expiries::of_authorities).map(unix_millis),
            }
        });

        let (differing_settings, is_backup_failing): (Gauge, Gauge) = Default::default();
        let help = "Settings that must be equal, and differ between this node and those that it reaches";
        registry.register("flashsale_differing_settings", help, differing_settings.clone());
        let help = "1 while this node leads shard 0, and its last scheduled backup has failed";
        registry.register("flashsale_backup_failing", help, is_backup_failing.clone());

        UpkeepMonitor {
            health: node.health.clone(),
            node: node.config.node,
            differing_settings,
            is_backup_failing,
        }
    }

    pub(super) async fn run(self) -> Infallible {
        loop {
            sleep(POLL_INTERVAL).await;
            let upkeep = self.health.fetch_upkeep().await;

            let has_failed = upkeep.reports.get(&self.node).is_some_and(|own| own.backup_error.is_some());
            self.is_backup_failing.set(has_failed.into());
            self.differing_settings.set(i64::try_from(upkeep.differing_settings.len()).unwrap_or(i64::MAX));
        }
    }
}

/// A backup that hangs on its storage never reports an error.
fn describe_delay(age: Duration, interval: Duration) -> Option<String> {
    (age > interval + BACKUP_DELAY_MAX)
        .then(|| format!("none has finished for {} minutes", age.as_secs() / 60))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_that_hangs_counts_as_failed() {
        let after_minutes =
            |minutes: u64| describe_delay(Duration::from_secs(minutes * 60), Duration::from_secs(3_600));

        assert_eq!(after_minutes(70), None);
        assert_eq!(after_minutes(80).as_deref(), Some("none has finished for 80 minutes"));
    }
}
