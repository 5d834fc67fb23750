//! Tests that this build still has every public name of the latest release: flags, JSON fields, settings,
//! metrics and error codes. The ignored `record` test saves the released binary's names as a fixture.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

use cluster::invariants::wait_until_caught_up;
use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::recorded_call::{json_array, json_str, record_get};
use super::release::{RELEASES, Release};
use super::sample_sale::{
    self, WebhookReceiver, incidents, index_by_id, poll_events, rules_2, rules_3, rules_4,
};
use super::{cli_runner, declared_names, openapi};

/// A removal that a program can notice has its upgrade step in the changelog.
const REMOVED_NAMES: [&str; 2] = [".api_version", "/v1/shop-ids 200 application/json.data[]: \"null\""];

#[tokio::test]
async fn released_names_still_exist() {
    let [.., latest] = RELEASES;
    let (names, openapi_document) = collect_public_names(latest, Path::new(env!("CARGO_MANIFEST_DIR"))).await;
    let released = latest.read("names.txt");
    let removed =
        released.lines().filter(|name| !names.0.contains(*name)).map(|name| format!("removed: {name}"));
    let mut breaking_changes =
        Vec::from_iter(removed.chain(openapi::breaking_changes(latest, &openapi_document)));
    breaking_changes.retain(|change| !REMOVED_NAMES.iter().any(|name| change.contains(name)));
    assert!(breaking_changes.is_empty(), "{breaking_changes:#?}");
}

#[tokio::test]
#[ignore = "writes fixtures; run `.ci/extended record`"]
async fn record() {
    let release = Release::from_env();
    let source = std::env::var("FLASHSALE_RELEASED_SOURCE").expect("FLASHSALE_RELEASED_SOURCE is set");
    let (names, openapi_document) = collect_public_names(release, Path::new(&source)).await;
    if RELEASES.last().is_some_and(|latest| latest.commit == release.commit) {
        release.write("names.txt", names.0.into_iter().map(|name| name + "\n").collect::<String>());
    }
    release.write("openapi.json", format!("{openapi_document}\n"));
}

/// Uses the features of `release` on the flashsale binary, which was built from `source`. Returns its public
/// names and its OpenAPI document.
async fn collect_public_names(release: Release, source: &Path) -> (PublicNames, Value) {
    // Some metrics exist only after a sale, or only with TLS, a payment provider and a webhook configured.
    let webhook_receiver = WebhookReceiver::start().await;
    let mut cluster = release.prepare_cluster(ClusterSettings {
        has_tls: true,
        webhook_url: Some(webhook_receiver.url.clone()),
        ..ClusterSettings::with_payment_provider()
    });
    if release.rules >= 3 {
        rules_3::configure_credentials(&cluster);
        rules_3::configure_backups(&cluster, "1m");
    }
    let _payment_simulator = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    let mut cursor = sample_sale::await_subscription(&cluster, &webhook_receiver).await;
    sample_sale::run(release, &cluster.api, 1, "sale").await;
    wait_until_caught_up(&cluster).await;
    let events = index_by_id(&poll_events(&cluster.api, 1, &mut cursor).await);
    webhook_receiver.await_events(&events).await;

    let mut names = PublicNames(declared_names::collect(release, source));
    webhook_receiver.deliveries().iter().for_each(|delivery| names.add_json_fields("webhook ", delivery));
    names.add_cli_names(&cluster).await;
    names.add_json_output(&cluster).await;
    if release.rules >= 3 {
        // A later step clears the waitlist.
        names.add_command_output(&cluster, "waitlist list", "sale-waitlist.item").await;
    }
    if release.rules >= 2 {
        names.add_rules_2_output(&cluster).await;
        verify_sink_settings(&cluster).await;
    }
    if release.rules >= 3 {
        names.add_rules_3_output(&cluster).await;
    }
    if release.rules >= 4 {
        names.add_rules_4_output(&cluster).await;
    }
    if release.rules >= 5 {
        names.add_rules_5_output(&cluster).await;
    }
    if release.rules >= 6 {
        names.add_rules_6_output(&cluster).await;
    }
    if release.rules >= 7 {
        names.add_rules_7_output(&cluster).await;
    }
    names.add_exit_codes(&cluster).await;
    for node in NODE_IDS {
        names.add_metrics(&get_text(&cluster, node, "/metrics").await);
    }
    for link in get_text(&cluster, 1, "/problems").await.split('"') {
        names.0.extend(link.strip_prefix("/problems/").map(|code| format!("problem {code}")));
    }
    let openapi_document = record_get(&cluster.api, 1, "/openapi.json").await.response;
    cluster.kill(&NODE_IDS);
    names.add_ready_line_fields(&cluster, "simulator", "--port 0 --virtual-clock").await;
    // `--port` is a hidden alias in `up`, so `add_cli_names` cannot find it in the help. Using it here checks
    // that it still exists.
    names.add_ready_line_fields(&cluster, "up", "--port 0").await;
    (names, openapi_document)
}

/// Checks that every setting of a sink is accepted. A build without Kafka support cannot list them, but
/// validates them before it refuses the sink.
async fn verify_sink_settings(cluster: &Cluster) {
    let sinks = r#"
        [[sink]]
        name = "reports"
        type = "postgres"
        url = "postgres://shop@127.0.0.1/shop"
        [[sink]]
        name = "stream"
        type = "kafka"
        brokers = ["127.0.0.1:9092"]
        topics = { order = "orders", inventory-reserved = "reserved" }
        tls = true
        ca = "tls/ca.crt"
        certificate = "tls/node-1.crt"
        key = "tls/node-1.key"
        sasl_mechanism = "SCRAM-SHA-512"
        sasl_username = "shop"
        sasl_password = "password"
    "#;
    let config = std::fs::read_to_string(cluster.config_path()).expect("readable") + sinks;
    std::fs::write(cluster.file_path("sinks.toml"), config).expect("writable");
    let output = cluster.run_cli(&[], "config check --config sinks.toml").await;
    assert!(output.status == 0 || output.stderr.contains("no Kafka support"), "{output:?}");
}

async fn get_text(cluster: &Cluster, node: u64, path: &str) -> String {
    cluster
        .api
        .client
        .send_for_text(node, &ApiRequest::get(path).with_admin_token())
        .await
        .expect("a response")
}

struct PublicNames(BTreeSet<String>);

impl PublicNames {
    /// Adds subcommands, flags, their environment variables and their possible values.
    async fn add_cli_names(&mut self, cluster: &Cluster) {
        let mut unvisited_commands = vec![String::new()];
        while let Some(command) = unvisited_commands.pop() {
            let help = cli_runner::run_cli(cluster, &format!("{command} -h")).await;
            let subcommands = cluster::subcommands_in(&help);
            unvisited_commands.extend(subcommands.iter().map(|name| format!("{command} {name}")));
            for line in help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --")) {
                let flags = line.split([' ', ',', '[']).filter(|word| !word.is_empty());
                self.0.extend(
                    flags.take_while(|word| word.starts_with('-')).map(|flag| format!("cli{command} {flag}")),
                );
            }
            let unwrapped = help.split_whitespace().collect::<Vec<_>>().join(" ");
            for (kind, opening) in [("env", "[env: "), ("value", "[possible values: ")] {
                let lists = unwrapped.split(opening).skip(1).filter_map(|rest| rest.split(['=', ']']).next());
                self.0.extend(
                    lists.flat_map(|list| list.split(", ")).map(|name| format!("cli{command} {kind} {name}")),
                );
            }
        }
    }

    /// Adds the fields of `--json` output, and the configuration keys that `config check` lists.
    async fn add_json_output(&mut self, cluster: &Cluster) {
        let orders = record_get(&cluster.api, 1, "/v1/orders?status=confirmed").await.response;
        let order =
            json_array(&orders["data"]).iter().find(|order| order["buyer_id"] == "keeps").expect("an order");
        cluster.write_other_cluster_config("restored", &NODE_IDS, false);
        // A single node causes a warning.
        cluster.write_other_cluster_config("single", &[1], false);
        for (command, args) in [
            ("product put", "cap --name Cap --price 900 --currency usd --stock 50"),
            ("product show", "cap"),
            ("product list", "--limit 100"),
            ("product adjust", "cap --delta -1 --reason damaged"),
            ("product pause", "cap"),
            ("product resume", "cap"),
            // The `demo` command needs no entry, because it prints the same JSON report as `rehearse`, the
            // load test for a product.
            ("rehearse", "--product cap --rate 10 --duration 1"),
            ("product archive", "cap"),
            ("order list", &format!("--product {}", json_str(&order["product_id"]))),
            ("order refund", &format!("{} --amount 1", json_str(&order["id"]))),
            ("audit", ""),
            ("reconcile", "--config cluster.toml"),
            ("cluster status", ""),
            ("backup", "--out backup"),
            ("restore", "--from backup --config restored.toml"),
            ("certs", "--config cluster.toml --out more-certificates"),
            ("config check", "--config cluster.toml"),
            ("config check", "--config single.toml"),
        ] {
            let output = self.add_command_output(cluster, command, args).await;
            self.0.extend(
                json_array(&output["settings"])
                    .iter()
                    .map(|setting| format!("config {}", json_str(&setting["key"]))),
            );
        }
    }

    /// Adds the output of the commands that 0.2.0 introduced, and the fields of its event types.
    async fn add_rules_2_output(&mut self, cluster: &Cluster) {
        let api = &cluster.api;
        let events = self.add_event_fields(cluster, rules_2::OPT_IN_EVENTS).await;
        let field = |kind: &str, name: &str| {
            let is_cart = |event: &Value| {
                matches!(event["data"]["product_id"].as_str(), Some("sale-gig.child" | "sale-stream.vip"))
            };
            let event = events.iter().find(|event| event["type"] == kind && !is_cart(event));
            json_str(&event.expect("an event")["data"][name])
        };
        let (order, ticket) = (field("return", "order_id"), field("draw_win", "ticket"));
        let signature = rules_2::sign_round(api, "sale-drawn").await;
        std::fs::write(cluster.file_path("hats.csv"), "id,name,price,stock\nhat.s,Hat,9.00,50\n")
            .expect("writable");
        for (command, args) in [
            ("product import", "hats.csv --currency usd --payment external"),
            ("product update", "hat.s --price 800"),
            ("product pause --group", "hat"),
            ("product resume --group", "hat"),
            ("product schedule", "hat.s --closes-at 2200-01-01T00:00Z"),
            ("rehearse --copy", "--product hat.s --batch --rate 10 --duration 1"),
            ("access draw", "hat --closes-at 2199-01-01T00:00Z"),
            ("access queue", "hat --max-active 1"),
            ("queue set", "hat --max-active 2"),
            ("queue pause", "hat"),
            ("queue message", "hat Soon"),
            ("queue resume", "hat"),
            ("queue admit", "hat ann"),
            ("queue remove", "hat ann"),
            ("access open", "hat --force"),
            ("access show", "sale-queue"),
            ("queue status", "sale-scheduled"),
            ("waitlist clear", "sale-waitlist.item"),
            ("draw status", "sale-drawn"),
            ("draw beacon", &format!("sale-drawn {signature}")),
            ("draw proof", "sale-drawn"),
            ("draw proof --out", "proof.json sale-drawn"),
            ("draw verify", &format!("proof.json --chain beacon.json --ticket {ticket}")),
            ("order show", order),
            ("order export", "--product sale-edited.item"),
            ("order return", &format!("{order} --quantity 1")),
            ("order sync", field("dispute", "order_id")),
            ("buyer erase", "unknown"),
            ("sink status", ""),
            ("sink replay", "shop --from now"),
            ("cluster rebalance", "--dry-run"),
        ] {
            self.add_command_output(cluster, command, args).await;
        }
        self.add_csv_columns(cluster, "order export", "--product sale-edited.item").await;
    }

    /// Adds the output of the commands that 0.3.0 introduced, and the fields of its event types.
    async fn add_rules_3_output(&mut self, cluster: &Cluster) {
        let events = self.add_event_fields(cluster, rules_3::OPT_IN_EVENTS).await;
        let withdrawal = events.iter().find(|event| event["type"] == "withdrawal").expect("an event");
        let cart = json_str(&withdrawal["data"]["id"]);
        rules_3::await_backups(cluster, 1).await;
        rules_3::finish_sign_in(&cluster.api, rules_3::start_sign_in(cluster, "in@example.org").await).await;
        for (command, args) in [
            ("group set", "sale-gig --description Loud"),
            ("group show", "sale-gig"),
            ("quota set", "sale-gig balcony --capacity 9 --products sale-gig.adult"),
            ("quota list", "sale-gig"),
            ("quota delete", "sale-gig balcony"),
            ("code create", "sale-gig fans --count 1 --skip-queue"),
            ("code import", "sale-gig radio RADIO-ONE-2030 --skip-queue"),
            ("code list", "sale-gig"),
            ("code check", &format!("sale-gig {}", rules_3::SPARE_CODE)),
            ("code revoke", "sale-gig RADIO-ONE-2030"),
            ("queue list", "sale-queue"),
            ("draw list", "sale-entering"),
            ("order edit", &format!("{cart} --set city=Bonn")),
            ("order show", cart),
            ("order export", "--group sale-gig"),
            ("order withdrawals", ""),
            ("sale report", "sale-gig"),
            ("sale cancel", "sale-workshop --yes"),
            ("activity", ""),
            ("token revoke", "former"),
            ("token list", ""),
            ("buyer sign-out-all", ""),
            ("backup list", "--config cluster.toml"),
            ("backup verify", "--from backup"),
            ("cluster compact", ""),
        ] {
            self.add_command_output(cluster, command, args).await;
        }
        for (command, args) in [
            ("order export --per-line", "--group sale-gig"),
            ("order export --preset packing-list", "--group sale-gig"),
            ("queue export", "sale-queue"),
            ("waitlist export", "sale-waitlist.item"),
            ("draw export", "sale-entering"),
        ] {
            self.add_csv_columns(cluster, command, args).await;
        }
    }

    /// Adds the output of the commands that 0.4.0 introduced.
    async fn add_rules_4_output(&mut self, cluster: &Cluster) {
        let order = rules_4::find_order(&cluster.api, "sale", "fan").await;
        let order_with_email = rules_4::find_order(&cluster.api, "sale", "collector").await;
        std::fs::write(cluster.file_path("photo.png"), rules_4::PNG).expect("writable");

        for (command, args) in [
            ("gate set", "blog --origins https://blog.example --max-active 5"),
            ("gate pause", "blog"),
            ("gate resume", "blog"),
            ("gate delete", "blog"),
            ("gate show", "sale-site"),
            ("gate list", ""),
            ("photo add", "sale-merch.item photo.png"),
            ("photo set", "sale-merch.item photo.png"),
            ("photo clear", "sale-merch.item"),
            ("photo list", ""),
            ("brand", "--logo photo.png"),
            ("token create", "Desk --role viewer"),
            ("group show", "sale-stream"),
            ("order note", &format!("{order} Called")),
            ("order refund --line", &format!("sale-stream.live=1 {order}")),
            ("order show", &order),
            ("order resend", &order_with_email),
            ("product pause --cancel-holds", "sale-gig.adult"),
        ] {
            self.add_command_output(cluster, command, args).await;
        }
    }

    /// Adds the output of the commands that 0.5.0 introduced.
    async fn add_rules_5_output(&mut self, cluster: &Cluster) {
        for (command, args) in [
            ("gate show", "sale-options"),
            ("gate evict", "sale-options 203.0.113.7"),
            ("draw clusters", "sale-screened"),
            ("draw exclude", "sale-screened email:ben@example.org"),
            ("draw status", "sale-screened"),
            (
                "product adjust --on-hand",
                "0 sale-counted.item --expected-sold 0 --deduct-sales --allow-shortfall --reason count",
            ),
            ("token create", "Warehouse --role stock"),
        ] {
            self.add_command_output(cluster, command, args).await;
        }
    }

    /// Adds the output of the commands that 0.6.0 introduced.
    async fn add_rules_6_output(&mut self, cluster: &Cluster) {
        let order = rules_4::find_order(&cluster.api, "sale", "shares").await;
        std::fs::write(cluster.file_path("count.csv"), "id,stock\nsale-exact.item,7\n").expect("writable");

        for (command, args) in [
            ("gate show", "sale-turns"),
            ("gate preview", "--config cluster.toml"),
            ("draw exclude --domain", "bot.example sale-mailboxes"),
            ("draw clusters", "sale-mailboxes"),
            ("order refund --restock-line", &format!("sale-shared.item=1 --line sale-shared.item=1 {order}")),
            ("product import --only-stock", "count.csv --stock-is on-hand"),
            (
                "product adjust --protect-payments",
                "sale-protected.item --on-hand 2 --expected-sold 0 --allow-shortfall --reason count",
            ),
            ("sale report", "sale-protected"),
            ("cluster can-stop", "1 --within 1m"),
            ("cluster rejoin", "2 --dry-run"),
            ("cluster accept-loss", "--yes"),
            ("cluster advance-time", "--yes"),
        ] {
            self.add_command_output(cluster, command, args).await;
        }
    }

    /// Adds the output of the commands that 0.7.0 introduced.
    async fn add_rules_7_output(&mut self, cluster: &Cluster) {
        let (order, refund) = incidents::make_unknown_refund(cluster, "names").await;

        for (command, args) in [
            ("sale create", "caps --title Caps --sizes S=1,M=2 --price 900 --currency eur"),
            ("group show", "sale-whole"),
            ("product schedule --draw-closes-at", "2092-01-01T00:00Z --group sale-postponed"),
            ("order show", &order),
            ("order abandon-refund", &format!("{order} {refund}")),
        ] {
            self.add_command_output(cluster, command, args).await;
        }
    }

    async fn add_event_fields(&mut self, cluster: &Cluster, filter: &str) -> Vec<Value> {
        let page = record_get(&cluster.api, 1, &format!("/v1/events?limit=100{filter}")).await.response;
        for event in json_array(&page["data"]) {
            self.add_json_fields(&format!("event {} ", json_str(&event["type"])), event);
        }
        json_array(&page["data"]).to_vec()
    }

    async fn add_csv_columns(&mut self, cluster: &Cluster, command: &str, args: &str) {
        let csv = cli_runner::run_cli(cluster, &format!("{command} {args}")).await;
        let columns = csv.lines().next().expect("a header").split(',');
        self.0.extend(columns.map(|column| format!("csv {command} {column}")));
    }

    async fn add_command_output(&mut self, cluster: &Cluster, command: &str, args: &str) -> Value {
        let output = cli_runner::run_cli(cluster, &format!("{command} {args} --json")).await;
        let output = serde_json::from_str(&output).expect("one JSON value");
        self.add_json_fields(&format!("json {command} "), &output);
        output
    }

    async fn add_exit_codes(&mut self, cluster: &Cluster) {
        for args in ["product show missing", "product show a/b", "product", "config check --config missing"] {
            let output = cli_runner::cli_command(cluster, args).output().await.expect("the binary runs");
            self.0.insert(format!("exit {args}: {}", output.status.code().expect("an exit code")));
        }
    }

    /// Adds the fields of the JSON line that a long-running command prints once it is ready.
    async fn add_ready_line_fields(&mut self, cluster: &Cluster, name: &str, args: &str) {
        let mut command = cli_runner::cli_command(cluster, &format!("{name} {args} --json"));
        command.env("FLASHSALE__STORAGE__SEGMENT_BYTES", "1048576").stdout(Stdio::piped());
        let mut child = command.spawn().expect("the binary runs");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let line = lines.next_line().await.expect("UTF-8").expect("the command starts");
        self.add_json_fields(&format!("json {name} "), &serde_json::from_str(&line).expect("valid JSON"));
        let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("a process id");
        kill_process(pid, Signal::TERM).expect("the command is running");
        child.wait().await.expect("the command exits");
    }

    /// Adds the path and type of every JSON value.
    fn add_json_fields(&mut self, path: &str, value: &Value) {
        let kind = match value {
            Value::Object(members) => {
                members
                    .iter()
                    .for_each(|(name, member)| self.add_json_fields(&format!("{path}.{name}"), member));
                "object"
            }
            Value::Array(items) => {
                items.iter().for_each(|item| self.add_json_fields(&format!("{path}[]"), item));
                "array"
            }
            Value::String(_) => "string",
            Value::Number(_) => "number",
            Value::Bool(_) => "boolean",
            Value::Null => "null",
        };
        self.0.insert(format!("{path}: {kind}"));
    }

    /// Adds metric names, types and label names.
    fn add_metrics(&mut self, exposition: &str) {
        let mut family = "";
        for line in exposition.lines() {
            if let Some(declared) = line.strip_prefix("# TYPE ") {
                family = declared;
                self.0.insert(format!("metric {family}"));
            } else if let Some((_, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
                let labels = labels.split("\",").filter_map(|label| label.split_once('='));
                self.0.extend(labels.map(|(label, _)| format!("metric {family} {label}")));
            }
        }
    }
}
