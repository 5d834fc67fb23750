//! `flashsale gate config`: the configuration that puts gates in front of a site.

use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use api_model::{GateJson, GateListJson};
use clap::ValueEnum;
use futures_util::future::try_join_all;
use gateway::GATES_PER_CHECK_MAX;
use minijinja::Environment;
use minijinja::value::Serde;
use reqwest::Url;
use serde::Serialize;
use serde_json::json;

use crate::admin_client::{ApiClient, ApiRequest, ConnectionArgs, Error};
use crate::output;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints the configuration of a proxy that asks one or several gates about each request to the site.
#[derive(Debug, clap::Args)]
pub struct Args {
    proxy: Proxy,
    /// The gate's name, or the names of all gates that share the site's host [default: the only gate].
    #[arg(value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
    /// Where the proxy reaches the site.
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:8000", value_parser = Address::parse)]
    site: Address,
    /// Where the proxy reaches the nodes' public listeners, separated by commas [default: --url].
    #[arg(long, visible_alias = "node", value_name = "URLS", value_delimiter = ',')]
    nodes: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Proxy {
    Nginx,
    Caddy,
    Traefik,
}

#[derive(Clone, Debug, Serialize)]
struct Address {
    url: String,
    scheme: String,
    host: String,
    port: u16,
}

impl Address {
    /// Accepts no character that means anything in a proxy's configuration.
    fn parse(text: &str) -> Result<Address, String> {
        let text = text.trim();
        let url = Url::parse(&if text.contains("://") { text.to_owned() } else { format!("http://{text}") });
        let address = url.ok().filter(|url| matches!(url.scheme(), "http" | "https")).and_then(|url| {
            let origin = url.origin().ascii_serialization();
            let is_plain = url.as_str().strip_suffix('/') == Some(&origin)
                && origin.chars().all(|c| c.is_ascii_alphanumeric() || ":/.-_[]".contains(c));
            is_plain.then_some(Address {
                url: origin,
                scheme: url.scheme().to_owned(),
                host: url.host_str()?.to_owned(),
                port: url.port_or_known_default()?,
            })
        });
        address.ok_or_else(|| format!("{text:?} is not a URL without a path, such as http://127.0.0.1:8000"))
    }

    fn parse_all(texts: &[String]) -> Result<Vec<Address>, Error> {
        texts.iter().map(|text| Address::parse(text).map_err(Error::Usage)).collect()
    }
}

pub(super) async fn run(Args { proxy, names, site, nodes, connection }: Args) -> Result<(), Error> {
    let api = connection.api_client()?;
    let gates = read_gates(&api, &names).await?;
    check_can_share(&gates)?;
    let gate = &gates[0];
    let names = Vec::from_iter(gates.iter().map(|gate| &*gate.name));
    let check_path = format!("/v1/gates/{}/check", names.join(","));

    let nodes = Address::parse_all(&if nodes.is_empty() { connection.urls() } else { nodes })?;
    if nodes.iter().any(|node| node.scheme != nodes[0].scheme) {
        return Err(Error::Usage("--nodes mixes http and https; use one for all nodes".to_owned()));
    }
    if gate.origins.contains(&site.url) {
        return Err(Error::Usage(
            "--site is an origin of the gate; pass the site's address behind the proxy".to_owned(),
        ));
    }
    try_join_all(nodes.iter().map(|node| probe(node, &check_path, &connection))).await?;

    warn_of_side_effects(&gates);
    // The list needs every shard, and the configuration does not.
    match list_gates(&api).await {
        Ok(all) => warn_of_collisions(proxy, &gates, &all),
        Err(error) => {
            output::print_note(format_args!("warning: cannot look for other gates of this host: {error}"))
        }
    }

    let context = json!({
        "gate": gate.name,
        "names": names,
        "is_shared": names.len() > 1,
        "title": format!("{} {}", if names.len() > 1 { "gates" } else { "gate" }, names.join(", ")),
        "check_path": check_path,
        // The proxy cannot tell whose path a request is for, so one strict gate keeps the whole host closed.
        "fail_open": gates.iter().all(|gate| gate.fail_open),
        "origins": Address::parse_all(&gate.origins)?,
        "site": site,
        "nodes": nodes,
        "ca": connection.ca.and_then(|path| path.canonicalize().ok()).map(|path| path.display().to_string()),
    });
    let template = match proxy {
        Proxy::Nginx => include_str!("nginx.conf.jinja"),
        Proxy::Caddy => include_str!("Caddyfile.jinja"),
        Proxy::Traefik => include_str!("traefik.yml.jinja"),
    };
    let config = Environment::new().render_str(template, Serde(&context)).expect("the templates are tested");

    if connection.json {
        output::print_json(&json!({ "config": config }));
    } else {
        output::print_line(config);
    }
    Ok(())
}

/// A proxy that fails open would hide a wrong address. No answer is no error, because the proxy can be on another
/// network.
async fn probe(node: &Address, check_path: &str, connection: &ConnectionArgs) -> Result<(), Error> {
    let url = &node.url;
    let api = ApiClient::new(slice::from_ref(url), None, connection.ca.as_deref())?;
    match tokio::time::timeout(PROBE_TIMEOUT, api.call(ApiRequest::get(check_path.to_owned()))).await {
        Ok(Err(Error::Refused { status: 400, .. })) => {}
        Ok(Err(Error::Refused { status: 404, .. })) => {
            return Err(Error::Usage(format!(
                "{url} does not serve the gate; pass the nodes' `http` listeners in --nodes"
            )));
        }
        _ => output::print_note(format_args!("warning: {url} does not answer as a node from here")),
    }
    Ok(())
}

async fn list_gates(api: &ApiClient) -> Result<Vec<GateJson>, Error> {
    let list: GateListJson = api.call(ApiRequest::get("/v1/gates")).await?.json()?;
    Ok(list.data)
}

/// Returns at least one gate, and none twice.
async fn read_gates(api: &ApiClient, names: &[String]) -> Result<Vec<GateJson>, Error> {
    if names.is_empty() {
        let gates = list_gates(api).await?;
        let mistake = match gates.len() {
            1 => return Ok(gates),
            0 => "there is no gate; create one with `gate set`",
            _ => "there are several gates; add the name of one from `gate list`, or of all that share a host",
        };
        return Err(Error::Usage(mistake.to_owned()));
    }

    let mut gates: Vec<GateJson> = Vec::new();
    for name in names.iter().map(|name| name.trim()) {
        if gates.iter().all(|gate| gate.name != name) {
            gates.push(api.call(ApiRequest::get(super::path(name))).await?.json()?);
        }
    }
    Ok(gates)
}

fn check_can_share(gates: &[GateJson]) -> Result<(), Error> {
    if gates.len() > GATES_PER_CHECK_MAX {
        return Err(Error::Usage(format!("a host can have at most {GATES_PER_CHECK_MAX} gates; name fewer")));
    }

    // Each gate is asked about every origin, and would send a visitor of one that it lacks to another.
    let origins = |gate: &GateJson| BTreeSet::from_iter(gate.origins.clone());
    match gates.iter().find(|gate| origins(gate) != origins(&gates[0])) {
        None => Ok(()),
        Some(other) => Err(Error::Usage(format!(
            "{} and {} have different origins; give gates of one host the same --origins, and print those of \
             other hosts separately",
            gates[0].name, other.name
        ))),
    }
}

fn warn_of_side_effects(gates: &[GateJson]) {
    if let Some(strict) = gates.iter().find(|gate| !gate.fail_open)
        && gates.iter().any(|gate| gate.fail_open)
    {
        output::print_note(format_args!(
            "warning: while no node answers, the whole host is closed, because {} does not fail open",
            strict.name
        ));
    }

    for outer in gates {
        for inner in gates.iter().filter(|inner| inner.name != outer.name) {
            let is_double = |path: &&String| covers(&outer.protect, path) && !covers(&outer.bypass, path);
            if let Some(path) = inner.protect.iter().filter(|path| !path.contains('?')).find(is_double) {
                output::print_note(format_args!(
                    "warning: visitors of {path} need a turn at both {0} and {1}; to leave it to {1}, change the \
                     --bypass or --protect of {0}",
                    outer.name, inner.name
                ));
            }
        }
    }
}

/// Returns whether one of `patterns` is `path` or a folder above it. It finds the usual overlaps, not all of them.
fn covers(patterns: &[String], path: &str) -> bool {
    let folder = |path: &str| format!("{}/", path.trim_end_matches(['/', '*']));
    patterns.iter().any(|pattern| folder(path).starts_with(&folder(pattern)))
}

fn warn_of_collisions(proxy: Proxy, printed: &[GateJson], all: &[GateJson]) {
    let own = proxy.listeners(&printed[0]);
    let is_printed = |gate: &GateJson| printed.iter().any(|it| it.name == gate.name);
    let others = Vec::from_iter(
        all.iter().filter(|gate| !is_printed(gate) && !proxy.listeners(gate).is_disjoint(&own)),
    );
    if others.is_empty() {
        return;
    }

    let names =
        |gates: &[&GateJson], separator| Vec::from_iter(gates.iter().map(|it| &*it.name)).join(separator);
    output::print_note(format_args!(
        "warning: this configuration does not ask {}, of the same host, and a proxy cannot use two for one host; \
         name all gates in one command: {} {}",
        names(&others, " or "),
        names(&Vec::from_iter(printed), " "),
        names(&others, " "),
    ));
}

impl Proxy {
    /// Returns the hosts and ports that a gate's configuration takes for itself.
    fn listeners(self, gate: &GateJson) -> BTreeSet<(String, u16)> {
        let origins = Vec::from_iter(gate.origins.iter().filter_map(|origin| Address::parse(origin).ok()));
        let mut listeners = BTreeSet::new();
        for origin in &origins {
            listeners.insert((origin.host.clone(), origin.port));
            // One server block has all the names on all the ports.
            if matches!(self, Proxy::Nginx) {
                listeners.extend(origins.iter().map(|other| (origin.host.clone(), other.port)));
            }
        }
        listeners
    }
}
