//! The settings that must be equal on all nodes, in a form that the nodes can compare.

use node::cluster::health::upkeep::SettingDigests;
use serde_json::Value as Json;

use super::check::is_cluster_wide;
use super::schema::{SECTION_LISTS, SETTINGS, SettingSpec, SettingType};
use super::untyped_settings::RawSettings;

/// They matter only until the cluster exists, and the guides change them without a restart.
const FOUNDING_KEYS: [&str; 2] = ["cluster.bootstrap", "cluster.replicas"];
/// Paths whose content belongs to one machine, or is reloaded. Only their presence counts.
const LOCAL_PATH_KEYS: [&str; 7] = [
    "auth.jwt.keys",
    "auth.jwt.ca",
    "mail.outbox",
    "mail.ca",
    "sink.*.ca",
    "sink.*.certificate",
    "sink.*.key",
];
const DIRECTORY_KEYS: [&str; 3] = ["shop.messages", "shop.waiting_templates", "mail.templates"];

pub(super) fn digest(settings: &RawSettings) -> SettingDigests {
    let mut digests = SettingDigests::default();
    let is_shared =
        |setting: &&SettingSpec| is_cluster_wide(setting.key) && !FOUNDING_KEYS.contains(&setting.key);

    for setting in SETTINGS.iter().filter(is_shared) {
        let mut keys = vec![setting.key.to_owned()];
        if let Some(list) = SECTION_LISTS.iter().find(|list| list.split_key(setting.key).is_some()) {
            let names = settings.item_names(list);
            names.iter().for_each(|name| digests.add_section(list.item_key(name)));
            keys = names.iter().map(|name| setting.key.replace('*', name)).collect();
        }

        for key in keys {
            let value = comparable_value(settings, setting, &key);
            digests.add_value(key, &value);
        }
    }
    digests
}

/// Returns what the node runs with, wherever that came from. Releases compare the results, so these must not change.
///
/// Errors count as no value: whatever uses the setting has already reported them.
fn comparable_value(settings: &RawSettings, setting: &SettingSpec, key: &str) -> Vec<u8> {
    if LOCAL_PATH_KEYS.contains(&setting.key) {
        return vec![settings.is_set(key).into()];
    }
    if DIRECTORY_KEYS.contains(&setting.key) {
        let files = settings.list_dir(key).unwrap_or_default().into_iter();
        return engine::codec::encode(&Vec::from_iter(
            files.map(|(name, path)| (name, std::fs::read(path).ok())),
        ));
    }
    if key == "draw.chain_file" {
        return settings.resolve_path(key).ok().and_then(|path| std::fs::read(path).ok()).unwrap_or_default();
    }

    let text = match (setting.kind, settings.resolve(key).unwrap_or_default()) {
        (_, Json::Array(mut items)) => {
            items.sort_by_cached_key(Json::to_string);
            Json::Array(items).to_string()
        }
        (SettingType::Text, Json::String(text)) => {
            api_model::parse_duration(&text).map_or(text, |duration| format!("{} ns", duration.as_nanos()))
        }
        (_, value) => value.to_string(),
    };
    text.into_bytes()
}
