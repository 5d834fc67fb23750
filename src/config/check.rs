//! `flashsale config check`: validates a configuration and prints its effective settings.

use std::path::Path;

use serde::Serialize;
use serde_json::Value as Json;

use super::auth::BuyerAuthConfig;
use super::error::Error;
use super::event_sink::{self, SinkKind};
use super::nodes::NodeSection;
use super::schema::{
    ACCOUNT_SECTIONS, DefaultValue, NODE_SECTIONS, SETTINGS, SINK_SECTIONS, SettingSpec, WEBHOOK_SECTIONS,
};
use super::untyped_settings::{RawSettings, format_for_display, mask_secrets};
use super::validated_config::Config;
use super::{file_and_env, warnings};
use crate::tls_files::inspect::{self, CertificateSummary};

/// Key prefixes of the settings that must be the same on all nodes.
const CLUSTER_WIDE_KEY_PREFIXES: [&str; 10] = [
    "cluster.",
    "history.",
    "backup.",
    "auth.",
    "shop.",
    "mail.",
    "draw.chain_file",
    "payment.",
    "webhook.",
    "sink.",
];

pub(super) fn is_cluster_wide(key: &str) -> bool {
    CLUSTER_WIDE_KEY_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Output of `flashsale config check`.
#[derive(Debug, Serialize)]
pub struct ConfigReport {
    /// False only if a live check failed: an invalid configuration is reported as an error.
    pub ok: bool,
    pub path: String,
    /// Valid but risky choices.
    pub warnings: Vec<String>,
    settings: Vec<SettingRow>,
    /// Node certificates found on this machine.
    certificates: Vec<CertificateSummary>,
}

/// Effective value of a setting and its origin.
#[derive(Debug, Serialize)]
struct SettingRow {
    key: String,
    /// Null if the setting is unset and has no default. Secrets are masked.
    value: Json,
    /// The value as printed in the table.
    #[serde(skip)]
    display_value: String,
    /// Where the value was set: `path:line`, the name of an environment variable, or `default`.
    from: String,
    /// `node` if nodes may differ in this setting, `cluster` if they must agree.
    scope: &'static str,
    /// Description of the accepted values.
    takes: &'static str,
}

/// Validates the configuration at `path` and reports its settings. If `node_id` is given, the report omits
/// the other nodes.
pub fn build_report(path: &Path, node_id: Option<u64>) -> Result<ConfigReport, Error> {
    let settings = file_and_env::read_settings(path)?;
    let config = Config::from_settings(&settings)?;
    let nodes: Vec<&NodeSection> = match node_id {
        Some(id) => vec![config.node(id)?],
        None => config.nodes.iter().collect(),
    };

    let (certificates, certificate_warnings) =
        inspect::summarize_certificates(&config, &nodes, node_id.is_some())?;
    let mut warnings = warnings::collect_warnings(&config, &nodes);
    warnings.extend(certificate_warnings);

    let non_repeated_settings = SETTINGS.iter().filter(|setting| !setting.key.contains('*'));
    let mut rows: Vec<_> =
        non_repeated_settings.map(|setting| build_row(setting, "", &config, &settings)).collect();
    let named_sections = [&ACCOUNT_SECTIONS, &WEBHOOK_SECTIONS, &SINK_SECTIONS]
        .into_iter()
        .flat_map(|list| settings.item_names(list).iter().map(move |name| (list, name.clone())));
    for (list, name) in named_sections.chain(nodes.iter().map(|node| (&NODE_SECTIONS, node.id.to_string()))) {
        let section_settings = SETTINGS.iter().filter(|setting| list.split_key(setting.key).is_some());
        rows.extend(section_settings.map(|setting| build_row(setting, &name, &config, &settings)));
    }
    rows.retain(|row| !event_sink::is_for_other_sink_type(&settings, &row.key));

    Ok(ConfigReport { ok: true, path: path.display().to_string(), warnings, settings: rows, certificates })
}

/// Returns the row of `setting`. If the setting is in a repeated section such as `[[node]]`, `section_name`
/// is that section's name or id.
fn build_row(
    setting: &SettingSpec,
    section_name: &str,
    config: &Config,
    settings: &RawSettings,
) -> SettingRow {
    let key = setting.key.replace('*', section_name);
    let (value, from) = match settings.explicit_settings.get(&key) {
        Some((value, origin)) => (mask_secrets(setting.kind, value), origin.to_string()),
        None => {
            let derived = derived_default(setting, section_name, config);
            (derived.unwrap_or_else(|| setting.default_value()), "default".to_owned())
        }
    };

    let value = setting.kind.normalize(value);
    let display_value = match (&value, setting.default) {
        (Json::Null, DefaultValue::Derived(description)) => description.to_owned(),
        (Json::Null, _) => String::new(),
        _ => format_for_display(&value),
    };

    let scope = if is_cluster_wide(&key) { "cluster" } else { "node" };
    SettingRow { key, value, display_value, from, scope, takes: setting.accepted_values }
}

/// Computes the default of a setting from other settings. `section_name` is as in [`build_row`].
fn derived_default(setting: &SettingSpec, section_name: &str, config: &Config) -> Option<Json> {
    let node = || config.node(section_name.parse().ok()?).ok();
    Some(match setting.key {
        "cluster.replicas" => config.replica_count().into(),
        "node.*.data" => node()?.data_dir.display().to_string().into(),
        "node.*.http.advertise" => node()?.http.advertise.as_str().into(),
        "node.*.peer.advertise" => node()?.peer.as_ref()?.advertise.as_str().into(),
        "node.*.admin.advertise" => node()?.admin.as_ref()?.advertise.as_str().into(),
        "auth.jwt.issuers" => {
            let BuyerAuthConfig::Jwt(jwt) = &config.auth.buyers else { return None };
            jwt.claims_policy.issuers.clone().into()
        }
        "draw.beacon_urls" => config.draw.beacon_urls.iter().map(ToString::to_string).collect(),
        "events.retention" if !config.cluster.keep_events => "0s".into(),
        "sink.*.tls" => {
            let sink = config.event_sinks.iter().find(|sink| sink.name == section_name)?;
            matches!(&sink.kind, SinkKind::Kafka(options) if options.tls.is_some()).into()
        }
        "limits.connections" => config.limits.connections.into(),
        "limits.idle_timeout" => format!("{}s", config.limits.idle_timeout.as_secs_f64()).into(),
        "limits.verifier.min_score" => config.limits.captcha.as_ref()?.min_score?.into(),
        "payment.account.*.requests_per_second" => {
            // Convert the rate through text, so that a whole number is printed as `100`, not `100.0`.
            setting.kind.parse(
                &config.payment.as_ref()?.accounts.get(section_name)?.rate_limits.per_account.to_string(),
            )?
        }
        _ => return None,
    })
}

/// Formats the report as a table with each setting's scope in the first column.
impl std::fmt::Display for ConfigReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let column_width = |text: fn(&SettingRow) -> &str| {
            self.settings.iter().map(|row| text(row).chars().count()).max().unwrap_or(0)
        };
        let key_width = column_width(|row| &row.key);
        let value_width = column_width(|row| &row.display_value);
        for row in &self.settings {
            let SettingRow { key, display_value, from, scope, .. } = row;
            writeln!(f, "{scope:<7}  {key:<key_width$}  {display_value:<value_width$}  {from}")?;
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
