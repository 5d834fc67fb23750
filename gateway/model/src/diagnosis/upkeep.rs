//! The problems that leave the shards running: settings, releases, backups, certificates and outside services.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::{age_of, list};
use crate::{ClusterProblem, ClusterProblemCode as Code, ClusterStatus, NodeStatus, Severity};

/// A rolling restart may still be in progress for this long after a node has started.
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(600);
const NAMED_SETTINGS_MAX: usize = 10;
const CERTIFICATE_NOTICE: Duration = Duration::from_secs(7 * 86_400);
/// A new CA must also reach every client, which takes longer than a renewal.
const CA_NOTICE: Duration = Duration::from_secs(30 * 86_400);

pub(super) fn find(cluster: &ClusterStatus, now: SystemTime) -> Vec<ClusterProblem> {
    let mut problems = differing_settings(cluster, now);
    problems.extend(outdated_release(cluster));
    problems.extend(failing_backups(cluster));
    problems.extend(open_buyers(cluster));

    problems.extend(find_error(cluster, |node| &node.identity_provider_error).map(|(nodes, error)| {
        let cause = format!("{} cannot fetch the identity provider's keys: {error}", list("node", &nodes));
        let remedy =
            "check the provider, `[auth.jwt]` and `[outbound]`, because tokens with a new key get 503";
        ClusterProblem::warning(Code::IdentityProviderFailing, cause, remedy).on_nodes(nodes)
    }));
    problems.extend(find_error(cluster, |node| &node.mail_error).map(|(nodes, error)| {
        let cause = format!("{} cannot send mail: {error}", list("node", &nodes));
        let remedy =
            "repair the mail server or `[mail]`, because buyers get no codes and no notice of their turn";
        ClusterProblem::warning(Code::MailFailing, cause, remedy).on_nodes(nodes)
    }));

    let certificate = find_expiry(cluster, now, CERTIFICATE_NOTICE, |node| &node.certificate_expires_at);
    problems.extend(certificate.map(|(nodes, when)| {
        let cause = format!("a certificate of {} {when}", list("node", &nodes));
        ClusterProblem::warning(Code::CertificateExpires, cause, "renew it").on_nodes(nodes)
    }));

    let ca = find_expiry(cluster, now, CA_NOTICE, |node| &node.ca_expires_at);
    problems.extend(ca.map(|(nodes, when)| {
        let cause = format!("the CA of {} {when}", list("node", &nodes));
        let remedy = "rotate it, starting with `flashsale certs --new-ca`";
        ClusterProblem::warning(Code::CaExpires, cause, remedy).on_nodes(nodes)
    }));
    problems
}

/// Returns one problem for each way in which the settings divide the nodes.
fn differing_settings(cluster: &ClusterStatus, now: SystemTime) -> Vec<ClusterProblem> {
    let mut names_by_groups: BTreeMap<&[Vec<u64>], Vec<String>> = BTreeMap::new();
    for setting in &cluster.differing_settings {
        names_by_groups.entry(&setting.nodes).or_default().push(format!("`{}`", setting.name));
    }

    let mut uptimes = cluster.nodes.iter().filter_map(|node| age_of(node.started_at.as_ref()?, now));
    let (severity, remedy) = match uptimes.any(|uptime| uptime < RESTART_PAUSE_MAX) {
        true => (Severity::Info, "finish the rolling restart, with the same settings on every node"),
        false => (Severity::Warning, "make them equal, and restart each node that you change"),
    };

    let problems = names_by_groups.into_iter().map(|(groups, mut names)| {
        let omitted_count = names.len().saturating_sub(NAMED_SETTINGS_MAX);
        names.truncate(NAMED_SETTINGS_MAX);
        names.extend((omitted_count > 0).then(|| format!("and {omitted_count} more")));

        let sides = Vec::from_iter(groups.iter().map(|nodes| list("node", nodes)));
        let cause = format!("settings differ between {}: {}", sides.join(" and "), names.join(", "));
        ClusterProblem::warning(Code::SettingsDiffer, cause, remedy)
            .with_severity(severity)
            .on_nodes(groups.concat())
    });
    problems.collect()
}

fn outdated_release(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let nodes = &cluster.rules.as_ref()?.outdated_nodes;

    (!nodes.is_empty()).then(|| {
        let cause = format!("the active rules are too new for {}", list("node", nodes));
        let remedy = "send no clients there, and install the newer release";
        ClusterProblem::warning(Code::OutdatedRelease, cause, remedy).on_nodes(nodes.iter().copied())
    })
}

fn failing_backups(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let backups = cluster.backups.as_ref()?;
    let error = backups.error.as_ref()?;
    let last_good = match backups.last_good.as_ref().zip(backups.last_good_at.as_ref()) {
        Some((id, time)) => format!("the last good one is {id}, from {time}"),
        None => "no running node knows a good one".to_owned(),
    };

    let leader = cluster.shards.iter().find(|shard| shard.id == 0).and_then(|shard| shard.leader);
    let cause = format!("scheduled backups are failing: {error}; {last_good}");
    let remedy = "repair the storage at `backup.url`, and the next attempt follows by itself";
    Some(ClusterProblem::warning(Code::BackupFailing, cause, remedy).on_nodes(leader))
}

fn open_buyers(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    cluster.open_buyers_exposed.then(|| {
        let cause = "anyone who can reach the cluster can read any buyer's name and address";
        ClusterProblem::warning(Code::OpenBuyers, cause, "set `auth.buyers` to \"jwt\" or \"service\"")
            .on_nodes([cluster.answered_by])
    })
}

/// Returns the nodes that report an `error`, and the first one's.
fn find_error(
    cluster: &ClusterStatus,
    error: fn(&NodeStatus) -> &Option<String>,
) -> Option<(Vec<u64>, &String)> {
    let failing = cluster.nodes.iter().filter(|node| error(node).is_some());
    Some((failing.map(|node| node.id).collect(), cluster.nodes.iter().find_map(|node| error(node).as_ref())?))
}

/// Returns the nodes whose `expiry` is less than `notice` away, and a phrase for the earliest one.
fn find_expiry(
    cluster: &ClusterStatus,
    now: SystemTime,
    notice: Duration,
    expiry: fn(&NodeStatus) -> &Option<String>,
) -> Option<(Vec<u64>, String)> {
    let expiries = cluster.nodes.iter().filter_map(|node| {
        let text = expiry(node).as_ref()?;
        Some((crate::parse_system_time(text)?, text, node.id))
    });
    let due = Vec::from_iter(expiries.filter(|&(time, ..)| time < now + notice));

    let &(time, text, _) = due.iter().min()?;
    let verb = if time <= now { "expired" } else { "expires" };
    Some((due.iter().map(|&(.., node)| node).collect(), format!("{verb} at {text}")))
}
