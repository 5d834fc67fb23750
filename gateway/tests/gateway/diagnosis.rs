//! Tests which problems a status of the cluster has.

use std::time::{Duration, SystemTime};

use api_model::diagnosis::diagnose;
use api_model::{ApiEnum, ClusterProblem, ClusterProblemCode, Severity};
use serde_json::{Value, json};

const NOON: &str = "2030-01-10T12:00:00.000Z";
const MINUTE: Duration = Duration::from_secs(60);

/// Returns a cluster with one shard, in which node N has the Nth of the `roles`.
fn status_with_roles(roles: &[&str], running: &[u64]) -> Value {
    let ids = || (1_u64..).zip(roles);
    let nodes =
        ids().map(|(id, _)| json!({ "id": id, "http": "", "peer": "", "reachable": running.contains(&id) }));
    let members = ids().map(|(id, role)| json!({ "node": id, "role": role }));
    let replicas = running.iter().map(|id| json!({ "node": id, "applied_index": 9, "lag": 0 }));

    let shard = json!({
        "id": 0, "leader": (running.len() > 1).then_some(1), "term": 1,
        "members": Vec::from_iter(members), "replicas": Vec::from_iter(replicas),
    });
    json!({ "name": "shop", "answered_by": 1, "nodes": Vec::from_iter(nodes), "shards": [shard], "problems": [] })
}

fn status(running: &[u64]) -> Value {
    status_with_roles(&["voter"; 3], running)
}

fn problems_after(status: &Value, since_noon: Duration) -> Vec<ClusterProblem> {
    let noon = SystemTime::UNIX_EPOCH + Duration::from_secs(1_894_276_800);
    diagnose(&serde_json::from_value(status.clone()).expect("a valid status"), noon + since_noon)
}

fn codes(status: &Value) -> Vec<String> {
    problems_after(status, Duration::ZERO).iter().map(|problem| problem.code.to_string()).collect()
}

fn text(status: &Value) -> String {
    Vec::from_iter(problems_after(status, Duration::ZERO).iter().map(ToString::to_string)).join("\n")
}

fn severity_after(status: &Value, since_noon: Duration) -> Option<Severity> {
    problems_after(status, since_noon).first()?.severity.known()
}

#[test]
fn joint_consensus_needs_a_majority_of_the_old_voters_and_of_the_new() {
    let has_quorum = |running: &[u64]| {
        !codes(&status_with_roles(&["voter", "voter", "leaving", "joining"], running))
            .contains(&"no_quorum".to_owned())
    };

    assert!(has_quorum(&[1, 2]) && has_quorum(&[1, 3, 4]));
    assert!(!has_quorum(&[1, 3]) && !has_quorum(&[1, 4]) && !has_quorum(&[3, 4]));
    assert_eq!(codes(&status_with_roles(&["voter", "voter", "learner"], &[1, 3]))[0], "no_quorum");
}

#[test]
fn outage_comes_first_and_says_that_the_node_may_be_cut_off() {
    assert_eq!(codes(&status(&[1, 2, 3])), [""; 0]);
    assert_eq!(codes(&status(&[1, 2])), ["node_unreachable"]);
    assert_eq!(codes(&status(&[1])), ["no_quorum", "cut_off", "node_unreachable", "node_unreachable"]);

    assert_eq!(codes(&status_with_roles(&["voter", "voter", "voter", "learner"], &[1, 4]))[1], "cut_off");

    let mut electing = status(&[1, 2, 3]);
    electing["shards"][0]["leader"] = Value::Null;
    assert_eq!(codes(&electing), ["no_leader"]);
}

#[test]
fn nobody_is_told_to_start_a_node_that_waits_to_rejoin() {
    let mut status = status(&[1]);
    status["shards"][0]["awaited_voters"] = json!([2]);
    status["nodes"][1]["waiting_to_rejoin"] = true.into();
    assert!(
        text(&status).contains("start node 3 and mount the data directory of node 2"),
        "{}",
        text(&status)
    );

    status["nodes"][2]["waiting_to_rejoin"] = true.into();
    status["nodes"][2]["evacuated"] = true.into();
    assert_eq!(codes(&status), ["no_quorum", "awaiting_voter", "waiting_to_rejoin", "waiting_to_rejoin"]);
    assert!(!text(&status).contains("start"), "{}", text(&status));
}

#[test]
fn holds_are_refused_only_if_no_quorum_has_memory() {
    let is_refusing = |running: &[u64], short: &[usize]| {
        let mut status = status(running);
        for node in short {
            status["nodes"][node - 1]["short_of_memory"] = true.into();
        }
        text(&status).contains("new holds are refused on shard 0")
    };

    assert!(!is_refusing(&[1, 2, 3], &[3]));
    assert!(is_refusing(&[1, 2, 3], &[2, 3]));
    assert!(is_refusing(&[1, 2], &[2]));
}

#[test]
fn each_fault_of_a_node_has_its_code() {
    for (field, value, code) in [
        ("degraded", json!("its log is stuck"), "node_degraded"),
        ("links_on_probation", json!(true), "links_on_probation"),
        ("round_trips", json!([{ "node": 1, "micros": 1 }]), "link_down"),
        ("cannot_heal", json!("it has diverged"), "cannot_heal"),
        ("evacuated", json!(true), "node_evacuated"),
        ("role", json!("gateway"), "gateway_holds_replicas"),
        ("certificate_expires_at", json!("2030-01-16T12:00:00.000Z"), "certificate_expires"),
        ("ca_expires_at", json!("2030-02-08T12:00:00.000Z"), "ca_expires"),
    ] {
        let mut status = status(&[1, 2, 3]);
        status["nodes"][2][field] = value;
        assert_eq!(codes(&status), [code]);
        assert!(problems_after(&status, Duration::ZERO)[0].nodes.contains(&3), "{code}");
    }
}

#[test]
fn unreachable_node_shows_an_overridden_address() {
    let mut status = status(&[1, 2]);
    status["nodes"][2]["peer"] = "c:1".into();
    status["nodes"][2]["recorded_peer"] = "c:2".into();

    let text = text(&status);
    assert!(text.contains("node 3 at c:1") && text.contains("has recorded c:2"), "{text}");
}

#[test]
fn shard_that_sells_beside_paused_ones_is_named() {
    let mut status = status(&[1, 2, 3]);
    status["paused"] = true.into();
    status["paused_shards"] = json!([0]);
    assert_eq!(codes(&status), ["paused"]);

    status["paused_shards"] = json!([1]);
    assert_eq!(codes(&status), ["paused", "partly_paused"]);
}

#[test]
fn zone_with_a_majority_is_named_if_there_are_several() {
    let text_for = |zones: [&str; 3]| {
        let mut status = status(&[1, 2, 3]);
        for (index, zone) in zones.into_iter().enumerate() {
            status["nodes"][index]["zone"] = zone.into();
        }
        text(&status)
    };

    assert_eq!([text_for(["a", "b", "c"]), text_for(["a", "a", "a"])], ["", ""]);
    assert!(text_for(["c", "b", "c"]).contains("zone c holds a majority"));
}

#[test]
fn differing_settings_need_attention_once_the_restarts_have_ended() {
    let mut status = status(&[1, 2, 3]);
    status["differing_settings"] = json!([{ "name": "backup.url", "nodes": [[1], [2, 3]] }]);
    status["nodes"][0]["started_at"] = "2030-01-01T00:00:00.000Z".into();
    status["nodes"][1]["started_at"] = NOON.into();

    assert_eq!(severity_after(&status, MINUTE * 9), Some(Severity::Info));
    assert_eq!(severity_after(&status, MINUTE * 11), Some(Severity::Warning));
}

#[test]
fn rejoin_needs_attention_for_an_hour_and_is_listed_for_a_day() {
    let mut status = status(&[1, 2, 3]);
    status["nodes"][1]["rejoined_at"] = NOON.into();

    let severities = [59, 61, 24 * 60 + 1].map(|minutes| severity_after(&status, MINUTE * minutes));
    assert_eq!(severities, [Some(Severity::Warning), Some(Severity::Info), None]);
}

#[test]
fn troubleshooting_page_leads_from_every_code_to_its_runbook() {
    let page = include_str!("../../../docs/operate/troubleshooting.md");
    let rows = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` |")));

    let listed = Vec::from_iter(rows.iter().map(|(code, _)| *code));
    assert_eq!(listed, Vec::from_iter(ClusterProblemCode::ALL.iter().map(|code| code.api_name())));
    for (code, (_, row)) in ClusterProblemCode::ALL.iter().zip(rows) {
        let link = code.runbook().replace("docs/operate/", "").replace("docs/", "../");
        assert!(row.contains(&format!("]({link})")), "{row} lacks {link}");
    }
}
