//! Runs every client command against the layout of `docs/operate/install.md`: TLS, authenticated buyers,
//! a payment provider, and `FLASHSALE_URL` on the `admin` listeners, which lack the buyers' routes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterPorts, ClusterSettings, NODE_IDS, PaymentProviderSimulator,
    TestRandomnessBeacon, run_certs_command, wait_until,
};

use crate::cli::cli_runner::run_flashsale;
use crate::e2e::sign_in::with_sign_in_by_email;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Node `n` serves buyers on the port that the harness reserves for node `n + BUYER_PORT_OFFSET`.
const BUYER_PORT_OFFSET: u64 = 6;

struct Operator {
    cluster: Cluster,
    settings: ClusterSettings,
    command_lines: RefCell<Vec<String>>,
}

impl Operator {
    async fn run(&self, command_line: &str, expected: &str) -> String {
        self.command_lines.borrow_mut().push(format!("{command_line} "));
        let output = self.cluster.run_cli(&NODE_IDS, command_line).await;
        assert!(output.status == 0 && output.stdout.contains(expected), "`{command_line}`: {output:?}");
        output.stdout
    }

    async fn run_refused(&self, command_line: &str, expected: &str) {
        self.command_lines.borrow_mut().push(format!("{command_line} "));
        self.cluster.run_cli(&NODE_IDS, command_line).await.assert_fails(1, expected);
    }

    async fn wait_for(&self, command_line: &str, expected: &str) {
        let has_output = || async { self.run(command_line, "").await.contains(expected) };
        wait_until(&format!("`{command_line}` prints {expected}"), TIMEOUT, has_output).await;
    }

    /// Starts a spare node, and returns its peer address.
    async fn start_spare(&mut self, node: u64, members: &[u64]) -> String {
        let path = self.cluster.file_path(&format!("with-{node}.toml"));
        fs::write(&path, production_config(&self.settings, self.cluster.ports, members))
            .expect("file is written");
        run_certs_command(&path, &[]);
        self.cluster.start_node_with_config(node, &path);
        let health = ApiRequest::get("/healthz");
        let responds = || async { self.cluster.api.try_fetch_json(node, &health).await.is_some() };
        wait_until("the spare responds", TIMEOUT, responds).await;
        self.cluster.ports.peer_address(node).to_string()
    }
}

/// The harness calls the operator routes, so the `admin` listener gets a node's usual port.
fn production_config(settings: &ClusterSettings, ports: ClusterPorts, nodes: &[u64]) -> String {
    let text = with_sign_in_by_email(&settings.to_toml_with_nodes(ports, nodes));
    let with_admin_listener = |text: String, &node: &u64| {
        let [admin, http] = [node, node + BUYER_PORT_OFFSET].map(|port| ports.http_address(port));
        let listeners = format!("admin = {{ listen = \"{admin}\" }}\nhttp = {{ listen = \"{http}\" }}");
        text.replace(&format!("http = {{ listen = \"{admin}\" }}"), &listeners)
    };
    nodes.iter().fold(text, with_admin_listener)
}

/// Returns `command` and its subcommands, if they have a `--url` option.
fn client_commands(command: &[&str]) -> BTreeSet<String> {
    let help = run_flashsale(&[command, &["-h"]].concat(), &[]).stdout;
    let names = cluster::subcommands_in(&help).into_iter();
    let subcommands = names.flat_map(|name| client_commands(&[command, &[name]].concat()));
    subcommands.chain(help.contains("--url <URL>").then(|| command.join(" "))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_client_command_works_against_the_admin_listeners() {
    let (beacon, receiver) =
        (TestRandomnessBeacon::start(), TcpListener::bind("127.0.0.1:0").expect("a port"));
    beacon.set_relay_available(false);
    let settings = ClusterSettings {
        has_tls: true,
        spare_nodes: &[4, 5],
        randomness_beacon: Some(beacon.clone()),
        webhook_url: Some(format!("http://{}/", receiver.local_addr().expect("an address"))),
        ..ClusterSettings::with_payment_provider()
    };
    let mut cluster = Cluster::prepare(settings.clone());
    fs::write(cluster.config_path(), production_config(&settings, cluster.ports, &NODE_IDS))
        .expect("file is written");
    let catalog = "id,name,price,stock\nshoe,Shoe,10,2\ncap,Cap,5,1\n";
    let tickets = "sku,name,price,stock,requires_code\nADULT,Adult,10,5,\nVIP,VIP,50,5,true\n";
    for (name, text) in [
        ("catalog.csv", catalog),
        ("tickets.csv", tickets),
        ("codes.csv", "Code\nFan Club 24\n"),
        ("a.webp", "RIFF\x04\0\0\0WEBP"),
    ] {
        fs::write(cluster.file_path(name), text).expect("file is written");
    }
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    let buyers_url = format!("https://{}", cluster.ports.http_address(1 + BUYER_PORT_OFFSET));
    let mut operator = Operator { cluster, settings, command_lines: RefCell::default() };

    let rehearse = format!("rehearse --product shoe --rate 20 --duration 1 --pay --buyers-url {buyers_url}");
    for (command_line, expected) in [
        ("product import catalog.csv --currency usd --json", r#""created":2"#),
        ("product put hat --name Hat --price 900 --currency usd --stock 1", "hat"),
        ("product update hat --name Beret", "Beret"),
        ("product adjust hat --delta 2 --reason count", "+2 units"),
        ("product pause hat", "paused"),
        ("product resume hat", "open"),
        ("product schedule hat --opens-at 2090-01-01T00:00Z", "2090"),
        ("product show shoe", "provider"),
        ("group set hat --title Hats --shipping DE=490 --tax de=7,7 --tax-included", "7.7% included: DE"),
        ("group show hat", "4.90 USD: DE"),
        ("group price hat --price 2500 --currency USD", ""),
        ("product import tickets.csv --group gig --currency usd --json", r#""created":2"#),
        ("group set gig --carts", "must read their `lines`"),
        ("quota set gig room --capacity 3 --products gig.ADULT,gig.VIP", "gig.VIP"),
        ("quota set gig room --capacity 7", "gig.VIP"),
        ("quota list gig --json", r#""capacity":7"#),
        ("gate set site --origin https://shop.example --max-active 5 --bypass /a,/b --group gig", "/a, /b"),
        ("gate set site --fail-open --idle-seconds 2m --group=", "newcomers pass"),
        ("gate pause site", "paused"),
        ("gate resume site", "admitting"),
        ("gate show site", "idle after 120 s"),
        ("gate set site --keep-place-seconds 20m --challenge-percent off", "kept for 1200 s"),
        ("gate evict site 2001:db8::/48", "admitting"),
        ("gate list", "https://shop.example"),
        ("quota delete gig room", "deleted"),
        ("code create gig fans --count 2 --unlock gig.VIP", "-"),
        ("code import gig fans --file codes.csv", "1 of 1 added"),
        ("code revoke gig FANCLUB24", "1 of 1 revoked"),
        ("code check gig fanclub-24", "revoked"),
        ("code list gig --json", r#"{"codes":3,"revoked":1,"uses":0}"#),
        ("code revoke gig --set fans", "deleted"),
        ("order withdrawals", ""),
        ("buyer sign-out-all", ""),
        ("access queue hat --max-active 5 --opens-at now", "queue"),
        ("queue set hat --max-active 7", "7"),
        ("queue pause hat", "paused"),
        ("queue resume hat --json", r#""paused":false"#),
        ("queue message hat Soon", "Soon"),
        ("queue status hat", "queue"),
        ("queue list hat", ""),
        ("queue export hat", "buyer_id"),
        ("queue admit hat ann", "admitted 1 buyer"),
        ("queue remove hat ann --json", r#""removed":true"#),
        ("access open hat", "open"),
        ("access show hat", "open"),
        ("waitlist list hat", ""),
        ("waitlist export hat", "buyer_id"),
        ("waitlist clear hat --json", r#""cleared":true"#),
        ("product archive hat", "archived"),
        ("sale cancel hat --yes", "finished"),
        ("sale create drop --title Drop --sizes S=1,M=2 --price 900 --currency usd", "Drop"),
        ("product list", "shoe"),
        (&rehearse, "audit      passed"),
        ("order export", "shoe"),
        ("sale report shoe", "units sold"),
        ("activity --object hat", "Cancel a sale"),
        ("token list", "admin"),
        ("token create Desk --role support", "staff_"),
        ("photo set shoe a.webp", ".webp"),
        ("photo add cap a.webp", ".webp"),
        ("photo clear cap --json", r#""photos":[]"#),
        ("photo list", "1 of 128 MiB"),
        ("brand --logo a.webp --color 0a7", "#00aa77"),
        ("group set shoe --no-delivery --tax DE=7 --tax-included --tax-country DE", "taxed in"),
        ("sink status", "shop"),
        ("sink replay shop --from oldest", "shop"),
        ("buyer erase ann", "erased"),
        ("audit", ""),
        ("reconcile --config cluster.toml", "no differences"),
        ("backup --out backup", ""),
        ("cluster status", "shard"),
        ("cluster resume", ""),
        ("cluster compact", ""),
        ("cluster accept-loss --yes", "no shard waits"),
        ("cluster advance-time --yes", "not behind"),
        ("cluster rebalance", ""),
        ("cluster abort", ""),
    ] {
        operator.run(command_line, expected).await;
    }

    operator.run("code import gig late FIRSTCODE --skip-queue", "added").await;
    let output = operator.cluster.run_cli(&NODE_IDS, "code import gig late SECONDCODE --max-uses 50").await;
    output.assert_fails(2, "late has other terms (max_uses)");
    let output =
        operator.cluster.run_cli(&NODE_IDS, "code create gig late --count 0 --unlock gig.ADULT").await;
    output.assert_last_stderr_line(0, &["anyone can buy gig.ADULT"]);
    for (list, note) in [
        ("Promo Codes\nLATE-0001", "skipped as a header"),
        ("Code,Expires\nLATE-0002,2020-01-01", "--valid-until"),
    ] {
        fs::write(operator.cluster.file_path("late.csv"), list).expect("file is written");
        let output = operator.cluster.run_cli(&NODE_IDS, "code import gig late --file late.csv").await;
        output.assert_last_stderr_line(0, &[note]);
    }
    operator.cluster.run_cli(&NODE_IDS, "gate config nginx").await.assert_fails(2, "--nodes");
    let node = operator.cluster.ports.http_address(1 + BUYER_PORT_OFFSET);
    for proxy in ["nginx --site 127.0.0.1:81", "caddy site", "traefik --json"] {
        operator.run(&format!("gate config {proxy} --nodes https://{node}"), "/v1/gates/site/").await;
    }
    operator.run("gate delete site", "deleted").await;
    operator.run("group set gig --shipping DE=490,EU=990", "4.90 USD: DE").await;
    let output = operator.cluster.run_cli(&NODE_IDS, "group set gig --shipping EU=1090").await;
    output.assert_last_stderr_line(0, &["warning: EU replaced", "DE 4.90 USD"]);

    let orders: serde_json::Value = operator.run("order list --json", "").await.parse().expect("JSON");
    let order = orders["data"][0]["id"].as_str().expect("an order");
    operator.run(&format!("order sync {order}"), "sync requested").await;
    operator.run_refused(&format!("order abandon-refund {order} {order}"), "has no refund").await;
    let check = "config check --config cluster.toml --node 1 --live --sale none";
    operator.run_refused(check, "no product that is paid through Stripe").await;
    let number = orders["data"][0]["number"].as_str().expect("a number").to_lowercase();
    operator.run(&format!("order edit #{number} --set email=zoe@example.org"), order).await;
    operator.run(&format!("order clear {order} --reason refund_failed"), order).await;
    operator.run(&format!("order resend {order}"), "sent again").await;
    operator.run(&format!("order note {order} Fragile"), "").await;
    operator.run(&format!("order show {order}"), "Fragile").await;
    let buyer = orders["data"][0]["buyer_id"].as_str().expect("a buyer");
    let output = operator.cluster.run_cli(&NODE_IDS, "buyer erase zoe@example.org").await;
    output.assert_last_stderr_line(0, &["still have this address", buyer]);
    operator.command_lines.borrow_mut().push("token revoke ".to_owned());
    operator
        .cluster
        .run_cli(&NODE_IDS, "token revoke nobody")
        .await
        .assert_fails(1, "no token with that name");
    operator
        .run("product put shoe.big --name Big --price 1 --currency usd --stock 1 --payment none", "")
        .await;
    operator.run_refused(&format!("order exchange {order} --to shoe.big"), "another price").await;
    operator.run("order export-refunds --since 2020-01-01T00:00Z", "tax_amount").await;
    operator.run(&format!("order return {order} --quantity 1"), "1 back on sale").await;
    operator.run(&format!("order refund {order} --amount 100"), "").await;
    operator.wait_for(&format!("order show {order}"), "succeeded").await;

    operator.run("access draw cap --closes-at 2090-01-01T00:00Z", "open").await;
    operator.run("draw exclude cap nobody", "open").await;
    let closes_at = jiff::Timestamp::now() + Duration::from_secs(6);
    let command_line = format!("access draw cap --closes-at {closes_at:.0} --draw-delay-seconds 3 --json");
    let access: serde_json::Value = operator.run(&command_line, "").await.parse().expect("JSON");
    operator.wait_for("draw status cap", "committed").await;
    let signature = beacon.sign(access["draw"]["round"].as_u64().expect("a round"));
    operator.run(&format!("draw beacon cap {}", hex::encode(signature)), "").await;
    operator.wait_for("draw status cap", "done").await;
    operator.run("draw clusters cap", "entries").await;
    operator.run("draw proof cap", "commitment").await;
    operator.run("draw list cap", "").await;
    operator.run("draw export cap", "buyer_id").await;

    operator.run("cluster can-stop 1 --within 1m", "can be stopped").await;
    operator.run("cluster rejoin 1", "nothing to do").await;

    let peer = operator.start_spare(4, &[1, 2, 3, 4]).await;
    operator.run(&format!("cluster add-node 4={peer}"), "").await;
    operator.run(&format!("cluster set-address 4={peer}"), "").await;
    let peer = operator.start_spare(5, &[1, 2, 3, 5]).await;
    operator.run(&format!("cluster replace --old 4 --new 5 --peer {peer}"), "").await;
    operator.run("cluster remove-node 5", "").await;

    let (commands, command_lines) = (client_commands(&[]), operator.command_lines.take());
    assert!(commands.contains("queue admit"), "{commands:?}");
    let was_run =
        |command: &&String| command_lines.iter().any(|line| line.starts_with(&format!("{command} ")));
    assert_eq!(Vec::from_iter(commands.iter().filter(|command| !was_run(command))), Vec::<&String>::new());
}
