//! `flashsale config check`: validates a configuration and prints its effective settings.

use std::path::Path;

use serde::Serialize;
use serde_json::{Value as Json, json};

use super::model::Config;
use super::schema::{ACCOUNTS, Fallback, LISTS, List, NODES, SETTINGS, Scope, Setting, WEBHOOKS};
use super::settings::Settings;
use super::{Error, Node, warnings};
use crate::tls::survey::{self, Found};

/// Output of `flashsale config check`.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    /// Always `true`: an invalid configuration is reported as an error.
    pub(crate) ok: bool,
    /// Path of the configuration file.
    pub(crate) path: String,
    /// Valid but risky choices.
    pub(crate) warnings: Vec<String>,
    pub(crate) settings: Vec<Line>,
    /// Node certificates found on this machine.
    pub(crate) certificates: Vec<Found>,
}

/// Effective value of a setting and its origin.
#[derive(Debug, Serialize)]
pub(crate) struct Line {
    pub(crate) key: String,
    /// Null if unset and not derivable. Secrets are masked.
    pub(crate) value: Json,
    /// The value as printed in the table.
    #[serde(skip)]
    pub(crate) shown: String,
    /// `path:line`, an environment variable name or `default`.
    pub(crate) from: String,
    /// `node` if nodes may differ in this setting, `cluster` if they must agree.
    pub(crate) scope: &'static str,
    pub(crate) takes: &'static str,
}

/// Validates the configuration at `path` and reports its settings, restricted to `node` if given.
pub(crate) fn report(path: &Path, node: Option<u64>) -> Result<Report, Error> {
    let settings = Settings::load(path, std::env::vars_os())?;
    let config = Config::of(&settings)?;
    let nodes: Vec<&Node> = match node {
        Some(id) => vec![config.node(id)?],
        None => config.nodes.iter().collect(),
    };
    let (certificates, of_certificates) = survey::look(&config, &nodes, node.is_some())?;
    let mut warnings = warnings::of(&config, &nodes);
    warnings.extend(of_certificates);
    let lines = SETTINGS.iter().filter(|setting| LISTS.iter().all(|list| list.split(setting.key).is_none()));
    let mut lines: Vec<Line> =
        lines.map(|setting| line(setting, setting.key.to_owned(), None, &settings)).collect();
    for list in [&ACCOUNTS, &WEBHOOKS] {
        lines.extend(settings.items(list).iter().flat_map(|name| item(list, name, None, &settings)));
    }
    for node in nodes {
        lines.extend(item(&NODES, &node.id.to_string(), Some(node), &settings));
    }
    Ok(Report { ok: true, path: path.display().to_string(), warnings, settings: lines, certificates })
}

/// Returns the rows for one item of a list.
fn item(list: &List, name: &str, node: Option<&Node>, settings: &Settings) -> impl Iterator<Item = Line> {
    let own = SETTINGS.iter().filter(|setting| list.split(setting.key).is_some());
    own.map(move |setting| line(setting, setting.key.replace('*', name), node, settings))
}

fn line(setting: &'static Setting, key: String, node: Option<&Node>, settings: &Settings) -> Line {
    let (value, from) = match settings.get(&key) {
        Some(entry) => (entry.value.to_json(), entry.origin.to_string()),
        None => (default(setting, node), "default".to_owned()),
    };
    let shown = shown(&value, setting);
    let scope = match setting.scope() {
        Scope::Node => "node",
        Scope::Cluster => "cluster",
    };
    Line { key, value, shown, from, scope, takes: setting.takes }
}

fn default(setting: &Setting, node: Option<&Node>) -> Json {
    match setting.fallback {
        Fallback::Text(text) => json!(text),
        Fallback::Integer(number) => json!(number),
        Fallback::Flag(flag) => json!(flag),
        Fallback::Nothing => json!([]),
        Fallback::Derived(_) => json!(node.and_then(|node| derived(setting, node))),
        Fallback::Required => Json::Null,
    }
}

/// Formats a value for the table. An unset derived value is shown as a description of its default.
fn shown(value: &Json, setting: &Setting) -> String {
    match (value, setting.fallback) {
        (Json::Null, Fallback::Derived(how)) => how.to_owned(),
        (Json::Null, _) => String::new(),
        (Json::Array(items), _) => {
            let items: Vec<&str> = items.iter().filter_map(Json::as_str).collect();
            format!("[{}]", items.join(", "))
        }
        (other, _) => other.to_string(),
    }
}

/// Returns the value of a derived setting for `node`.
fn derived(setting: &Setting, node: &Node) -> Option<String> {
    let endpoint = match setting.key {
        "node.*.data" => return Some(node.data.display().to_string()),
        "node.*.http.advertise" => &node.http,
        "node.*.peer.advertise" => node.peer.as_ref()?,
        "node.*.admin.advertise" => node.admin.as_ref()?,
        _ => return None,
    };
    Some(endpoint.advertise.clone())
}

/// Formats the report as a table with each setting's scope in the first column.
impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let widest = |text: fn(&Line) -> &str| {
            self.settings.iter().map(|line| text(line).chars().count()).max().unwrap_or(0)
        };
        let (key_width, value_width) = (widest(|line| &line.key), widest(|line| &line.shown));
        for line in &self.settings {
            let Line { key, shown, from, scope, .. } = line;
            writeln!(f, "{scope:<7}  {key:<key_width$}  {shown:<value_width$}  {from}")?;
        }
        for certificate in &self.certificates {
            writeln!(f, "{certificate}")?;
        }
        for warning in &self.warnings {
            writeln!(f, "warning: {warning}")?;
        }
        write!(f, "{} is a valid configuration", self.path)
    }
}
