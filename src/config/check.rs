//! `flashsale config check`: validates a configuration and prints its effective settings.

use std::path::Path;

use serde::Serialize;
use serde_json::{Value as Json, json};

use super::model::Config;
use super::schema::{ACCOUNTS, DefaultValue, LISTS, NODES, SETTINGS, Scope, SectionList, Setting, WEBHOOKS};
use super::settings::Settings;
use super::{Error, NodeSection, warnings};
use crate::tls::inspect::{self, CertificateSummary};

/// Output of `flashsale config check`.
#[derive(Debug, Serialize)]
pub(crate) struct ConfigReport {
    /// Always `true`: an invalid configuration is reported as an error.
    pub(crate) ok: bool,
    /// Path of the configuration file.
    pub(crate) path: String,
    /// Valid but risky choices.
    pub(crate) warnings: Vec<String>,
    pub(crate) settings: Vec<SettingRow>,
    /// Node certificates found on this machine.
    pub(crate) certificates: Vec<CertificateSummary>,
}

/// Effective value of a setting and its origin.
#[derive(Debug, Serialize)]
pub(crate) struct SettingRow {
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
pub(crate) fn report(path: &Path, node: Option<u64>) -> Result<ConfigReport, Error> {
    let settings = Settings::load(path, std::env::vars_os())?;
    let config = Config::from_settings(&settings)?;
    let nodes: Vec<&NodeSection> = match node {
        Some(id) => vec![config.node(id)?],
        None => config.nodes.iter().collect(),
    };
    let (certificates, certificate_warnings) = inspect::certificates(&config, &nodes, node.is_some())?;
    let mut warnings = warnings::collect(&config, &nodes);
    warnings.extend(certificate_warnings);
    let rows = SETTINGS.iter().filter(|setting| LISTS.iter().all(|list| list.split(setting.key).is_none()));
    let mut rows: Vec<SettingRow> =
        rows.map(|setting| row(setting, setting.key.to_owned(), None, &settings)).collect();
    for list in [&ACCOUNTS, &WEBHOOKS] {
        rows.extend(settings.items(list).iter().flat_map(|name| item_rows(list, name, None, &settings)));
    }
    for node in nodes {
        rows.extend(item_rows(&NODES, &node.id.to_string(), Some(node), &settings));
    }
    Ok(ConfigReport { ok: true, path: path.display().to_string(), warnings, settings: rows, certificates })
}

/// Returns the rows for one item of a list.
fn item_rows(
    list: &SectionList,
    name: &str,
    node: Option<&NodeSection>,
    settings: &Settings,
) -> impl Iterator<Item = SettingRow> {
    let item_settings = SETTINGS.iter().filter(|setting| list.split(setting.key).is_some());
    item_settings.map(move |setting| row(setting, setting.key.replace('*', name), node, settings))
}

fn row(
    setting: &'static Setting,
    key: String,
    node: Option<&NodeSection>,
    settings: &Settings,
) -> SettingRow {
    let (value, from) = match settings.get(&key) {
        Some(entry) => (entry.value.to_json(), entry.origin.to_string()),
        None => (default(setting, node), "default".to_owned()),
    };
    let shown = format_value(&value, setting);
    let scope = match setting.scope() {
        Scope::Node => "node",
        Scope::Cluster => "cluster",
    };
    SettingRow { key, value, shown, from, scope, takes: setting.expected }
}

fn default(setting: &Setting, node: Option<&NodeSection>) -> Json {
    match setting.default {
        DefaultValue::Text(text) => json!(text),
        DefaultValue::Integer(number) => json!(number),
        DefaultValue::Flag(flag) => json!(flag),
        DefaultValue::EmptyList => json!([]),
        DefaultValue::Derived(_) => json!(node.and_then(|node| derived(setting, node))),
        DefaultValue::Required => Json::Null,
    }
}

/// Formats a value for the table. An unset derived value is shown as a description of its default.
fn format_value(value: &Json, setting: &Setting) -> String {
    match (value, setting.default) {
        (Json::Null, DefaultValue::Derived(description)) => description.to_owned(),
        (Json::Null, _) => String::new(),
        (Json::Array(items), _) => {
            let items: Vec<&str> = items.iter().filter_map(Json::as_str).collect();
            format!("[{}]", items.join(", "))
        }
        (other, _) => other.to_string(),
    }
}

/// Returns the value of a derived setting for `node`.
fn derived(setting: &Setting, node: &NodeSection) -> Option<String> {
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
impl std::fmt::Display for ConfigReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let widest = |text: fn(&SettingRow) -> &str| {
            self.settings.iter().map(|row| text(row).chars().count()).max().unwrap_or(0)
        };
        let (key_width, value_width) = (widest(|row| &row.key), widest(|row| &row.shown));
        for row in &self.settings {
            let SettingRow { key, shown, from, scope, .. } = row;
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
