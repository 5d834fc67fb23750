//! Mails the codes of sign-ins, and keeps this node's verifier of their tokens current.
//!
//! Sign-ins are not events, because the journal would keep the addresses of people who never bought.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use engine::limits::SIGN_IN_LIFETIME;
use engine::sign_in::{SIGN_IN_SHARD, SignInCommand, SignInMail, SignInOutcome};
use engine::{Command, Query, ShardResponse, SignInId};
use gateway::SignInTokens;
use node::Node;
use node::replica::shard::request::ShardOp;
use sinks::mail::{Kind, SLOW_REPLIES_MAX, SendError};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::compose::Composer;
use super::mailer::Mailer;
use super::now;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The delays after refusals that may concern only the address, such as a 451.
const REFUSAL_DELAYS_SECS: [u64; 5] = [2, 10, 60, 120, 240];
const REFUSED_MAX: usize = 1_000;
const REVOCATION_POLL_INTERVAL: Duration = Duration::from_millis(500);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until no node knows buyers by their `sub`, because a person who signs in by email here would be a second buyer
/// there. A node that was just started must first reach its peers.
pub(super) async fn wait_for_equal_buyer_ids(node: &Node) {
    loop {
        let upkeep = node.health.fetch_upkeep().await;
        let has_majority = 2 * upkeep.reports.len() > node.cluster_view.nodes().len();
        if has_majority && !upkeep.differing_settings.contains_key("auth.jwt.buyer_id") {
            return;
        }
        sleep(REVOCATION_POLL_INTERVAL).await;
    }
}

pub(super) async fn follow_revocations(node: Arc<Node>, tokens: SignInTokens) {
    let mut interval = POLL_INTERVAL;
    loop {
        if let Some(Ok(ShardResponse::SignIn(outcome))) =
            node.remote_cache.local_query(SIGN_IN_SHARD, Query::SignInRevocation).await
            && let SignInOutcome::Revoked { until } = *outcome
            && let Some(key) = token_key(&node).await
        {
            tokens.update(&key, until);
            interval = REVOCATION_POLL_INTERVAL;
        }
        sleep(interval).await;
    }
}

/// Returns the key of buyers' tokens. It changes when log time is set back: a token with a later time than the log's
/// would outlive its lifetime, and any sign-out.
async fn token_key(node: &Node) -> Option<[u8; 32]> {
    let Ok(ShardResponse::Recovery(recovery)) =
        node.remote_cache.local_query(SIGN_IN_SHARD, Query::Recovery).await?
    else {
        return None;
    };

    let suffix = recovery.extension.rewound_from.map(|time| format!("/{}", time.0)).unwrap_or_default();
    node.product_cache.derive_key(SIGN_IN_SHARD, &format!("sign-in tokens{suffix}"))
}

pub(super) async fn send_codes(node: Arc<Node>, composer: Arc<Composer>, mailer: Arc<Mailer>) {
    let mut progress = Progress::default();
    // Each mail has its own task, so that one slow reply delays no other code.
    let mut sends = JoinSet::new();
    loop {
        let is_leader =
            node.replicas.watch_leader_info(SIGN_IN_SHARD).is_some_and(|info| info.borrow().is_some());
        if !is_leader {
            progress.mailed.clear();
        } else if progress.record_mailed(&node).await {
            for mail in progress.take_due(&node, 4 * mailer.connections + SLOW_REPLIES_MAX).await {
                sends.spawn(send_code(Arc::clone(&node), Arc::clone(&composer), Arc::clone(&mailer), mail));
            }
        }

        let mut finished = tokio::select! {
            Some(finished) = sends.join_next() => Some(finished),
            () = sleep(POLL_INTERVAL) => None,
        };
        while let Some(Ok((id, result))) = finished {
            progress.finish(id, result, &mailer);
            finished = sends.try_join_next();
        }
    }
}

/// The sign-ins that the shard still lists as waiting for their mail.
#[derive(Default)]
struct Progress {
    sending: HashSet<SignInId>,
    mailed: Vec<SignInId>,
    /// The number of refusals, and the time of the next try.
    refused: HashMap<SignInId, (usize, Instant)>,
    /// Set during an outage.
    retry_at: Option<Instant>,
}

impl Progress {
    /// Returns whether the shard knows of every mail that was sent.
    async fn record_mailed(&mut self, node: &Node) -> bool {
        if !self.mailed.is_empty() {
            let command = Command::SignIn(Box::new(SignInCommand::Mailed(self.mailed.clone())));
            let deadline = Instant::now() + COMMIT_TIMEOUT;
            if node.router.request(SIGN_IN_SHARD, ShardOp::Command(command, None), deadline).await.is_ok() {
                self.mailed.clear();
            }
        }
        self.mailed.is_empty()
    }

    async fn take_due(&mut self, node: &Node, sending_max: usize) -> Vec<SignInMail> {
        if self.retry_at.is_some_and(|time| Instant::now() < time) {
            return Vec::new();
        }
        self.refused.retain(|_, (_, due_at)| due_at.elapsed().as_millis() < SIGN_IN_LIFETIME.0.into());
        let limit = sending_max + self.refused.len();
        let pending = node
            .replicas
            .inspect_shard(SIGN_IN_SHARD, move |shard| shard.unmailed_sign_ins(now(), limit))
            .await;
        let mut pending = pending.unwrap_or_default();
        pending.retain(|mail| {
            let id = mail.request.id;
            let is_due = self.refused.get(&id).is_none_or(|&(_, due_at)| due_at <= Instant::now());
            is_due && self.sending.len() < sending_max && self.sending.insert(id)
        });
        pending
    }

    fn finish(&mut self, id: SignInId, result: Result<(), SendError>, mailer: &Mailer) {
        self.sending.remove(&id);
        let refusals = self.refused.remove(&id).map_or(0, |(count, _)| count);
        match (result, REFUSAL_DELAYS_SECS.get(refusals).filter(|_| self.refused.len() < REFUSED_MAX)) {
            (Ok(()), _) => {
                self.mailed.push(id);
                self.retry_at = None;
            }
            (Err(SendError::Outage(cause)), _) => {
                if self.retry_at.replace(Instant::now() + RETRY_DELAY).is_none() {
                    warn!(cause, "cannot send sign-in mail; retrying");
                }
            }
            (Err(_), Some(&secs)) => {
                _ = self.refused.insert(id, (refusals + 1, Instant::now() + Duration::from_secs(secs)))
            }
            (Err(error), None) => {
                mailer.give_up(Kind::SignIn, None, &error.to_string());
                self.mailed.push(id);
            }
        }
    }
}

async fn send_code(
    node: Arc<Node>,
    composer: Arc<Composer>,
    mailer: Arc<Mailer>,
    mail: SignInMail,
) -> (SignInId, Result<(), SendError>) {
    let letter = composer.sign_in(&node, &mail).await;
    match letter {
        Some(letter) => (mail.request.id, mailer.send(&letter, || ()).await),
        None => (mail.request.id, Ok(())),
    }
}
