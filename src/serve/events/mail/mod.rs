//! Sends mail. Each shard's leader mails its events, and the leader of the sign-in shard mails the codes.

mod compose;
mod deferred;
mod mailer;
mod notices;
mod pacer;
mod shard_reader;
mod sign_ins;

use std::sync::Arc;
use std::time::Duration;

use config::{Config, JwtConfig};
use engine::UnixMillis;
use mailer::{Channel, Mailer};
use node::jobs::delivery::{Consumer, ConsumerKind, DeliveryTiming};
use notices::{NoticeDestination, Notifier};
use prometheus_client::registry::Registry;

use super::{EventDeliveryTasks, SINK_BACKOFF_MAX};

/// Shorter than for a sink, because a failover repeats the mail that was sent since the last acknowledgement.
const ACKNOWLEDGE_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn start(config: &Config, tasks: &mut EventDeliveryTasks, registry: &mut Registry) {
    let Some(mail) = &config.mail else { return };
    let composer = Arc::new(compose::Composer::new(config, mail));
    let mailer = Arc::new(Mailer::new(mail, Arc::downgrade(&tasks.node), registry));
    let notifiers = [deferred::Recipient::Buyer, deferred::Recipient::Seller].map(|recipient| {
        Arc::new(Notifier {
            recipient,
            node: Arc::downgrade(&tasks.node),
            composer: Arc::clone(&composer),
            mailer: Arc::clone(&mailer),
            deferred: deferred::Deferred::load(
                tasks.node.cluster_view.disk(),
                &tasks.node.config.data_dir,
                recipient,
            ),
            told_buyers: Default::default(),
        })
    });

    for (name, channel) in
        config::MAIL_CONSUMERS.into_iter().zip([Channel::Urgent, Channel::Orders, Channel::Bulk])
    {
        let destination = NoticeDestination::new(channel, notifiers.clone(), mail.connections);
        let consumer = Consumer { name: name.to_owned(), kind: ConsumerKind::Mail, host: None };
        let timing = DeliveryTiming {
            backoff_max: SINK_BACKOFF_MAX,
            acknowledge_interval: ACKNOWLEDGE_INTERVAL,
            ..DeliveryTiming::default()
        };
        tasks.spawn_delivery(consumer, destination, timing);
    }

    tasks.spawn(Arc::clone(&mailer).watch_server());
    if let Some(email) = &config.auth.email {
        let node = Arc::clone(&tasks.node);
        let tokens = email.tokens.clone();
        let has_identity_provider = config.auth.buyers.jwt().is_some_and(JwtConfig::has_keys);
        tasks.spawn(async move {
            if has_identity_provider {
                sign_ins::wait_for_equal_buyer_ids(&node).await;
            }
            sign_ins::follow_revocations(node, tokens).await;
        });
        tasks.spawn(sign_ins::send_codes(Arc::clone(&tasks.node), composer, mailer));
    }
    for notifier in notifiers {
        tasks.spawn(notifier.retry_deferred());
    }
}

fn now() -> UnixMillis {
    UnixMillis(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX))
}
