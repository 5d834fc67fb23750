//! `flashsale gate config`: the configuration that puts a gate in front of a site.

use std::slice;
use std::time::Duration;

use api_model::{GateJson, GateListJson};
use clap::ValueEnum;
use futures_util::future::try_join_all;
use minijinja::Environment;
use minijinja::value::Serde;
use reqwest::Url;
use serde::Serialize;
use serde_json::json;

use crate::admin_client::{ApiClient, ApiRequest, ConnectionArgs, Error};
use crate::output;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints the configuration of a proxy that asks a gate about each request to the site.
#[derive(Debug, clap::Args)]
pub struct Args {
    proxy: Proxy,
    /// The gate's name [default: the only gate].
    name: Option<String>,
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

pub(super) async fn run(Args { proxy, name, site, nodes, connection }: Args) -> Result<(), Error> {
    let api = connection.api_client()?;
    let gate: GateJson = match name {
        Some(name) => api.call(ApiRequest::get(super::path(&name))).await?.json()?,
        None => only_gate(api.call(ApiRequest::get("/v1/gates")).await?.json()?)?,
    };

    let nodes = Address::parse_all(&if nodes.is_empty() { connection.urls() } else { nodes })?;
    if nodes.iter().any(|node| node.scheme != nodes[0].scheme) {
        return Err(Error::Usage("--nodes mixes http and https; use one for all nodes".to_owned()));
    }
    if gate.origins.contains(&site.url) {
        return Err(Error::Usage(
            "--site is an origin of the gate; pass the site's address behind the proxy".to_owned(),
        ));
    }
    try_join_all(nodes.iter().map(|node| probe(node, &gate.name, &connection))).await?;

    let context = json!({
        "gate": gate.name,
        "fail_open": gate.fail_open,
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
async fn probe(node: &Address, gate: &str, connection: &ConnectionArgs) -> Result<(), Error> {
    let url = &node.url;
    let api = ApiClient::new(slice::from_ref(url), None, connection.ca.as_deref())?;
    match tokio::time::timeout(PROBE_TIMEOUT, api.call(ApiRequest::get(super::path(gate) + "/check"))).await {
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

fn only_gate(GateListJson { mut data }: GateListJson) -> Result<GateJson, Error> {
    match data.len() {
        1 => Ok(data.remove(0)),
        0 => Err(Error::Usage("there is no gate; create one with `gate set`".to_owned())),
        _ => Err(Error::Usage("there are several gates; add the name of one from `gate list`".to_owned())),
    }
}
