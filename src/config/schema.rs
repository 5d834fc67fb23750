//! Schema of all settings: key, type, default and accepted values.

use super::tls;

/// Definition of one setting.
#[derive(Debug)]
pub(super) struct Setting {
    /// Dotted path in the file. `*` stands for the name of a [`SectionList`] item.
    pub(super) key: &'static str,
    pub(super) kind: ValueKind,
    pub(super) default: DefaultValue,
    /// Description of the accepted values, for error messages.
    pub(super) expected: &'static str,
}

/// Type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueKind {
    Text,
    Integer,
    Flag,
    /// List of non-secret strings.
    Texts,
    /// A secret string.
    Secret,
    /// List of secret strings.
    Secrets,
}

impl ValueKind {
    /// Returns whether the value must be masked in output.
    pub(super) fn is_secret(self) -> bool {
        matches!(self, ValueKind::Secret | ValueKind::Secrets)
    }
}

/// Default of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DefaultValue {
    /// No default.
    Required,
    /// A string, such as a duration or a rate.
    Text(&'static str),
    Integer(i64),
    Flag(bool),
    /// An empty list.
    EmptyList,
    /// Derived from other settings, as the string describes.
    Derived(&'static str),
}

/// Whether a setting may differ between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// May differ between nodes.
    Node,
    /// Must be identical on all nodes.
    Cluster,
}

impl Setting {
    /// Returns `Cluster` for settings where a difference would make nodes behave inconsistently.
    pub(super) fn scope(&self) -> Scope {
        let shared =
            ["cluster.", "auth.", "payment.", "webhook."].iter().any(|section| self.key.starts_with(section));
        if shared { Scope::Cluster } else { Scope::Node }
    }
}

/// TOML array of tables whose items are identified by one of their settings.
#[derive(Debug)]
pub(super) struct SectionList {
    /// Dotted path in the file.
    pub(super) path: &'static str,
    /// The setting that identifies an item.
    pub(super) name: &'static str,
    pub(super) expected: &'static str,
}

pub(super) const LISTS: &[SectionList] = &[NODES, ACCOUNTS, WEBHOOKS];
pub(super) const NODES: SectionList =
    SectionList { path: "node", name: "id", expected: "[[node]] sections, one for each node" };
/// Payment provider accounts.
pub(super) const ACCOUNTS: SectionList = SectionList {
    path: "payment.account",
    name: "name",
    expected: "[[payment.account]] sections, one for each account",
};

/// Outbound webhook endpoints.
pub(super) const WEBHOOKS: SectionList =
    SectionList { path: "webhook", name: "name", expected: "[[webhook]] sections, one for each URL" };

impl SectionList {
    /// Returns the section key of the item `name`.
    pub(super) fn item(&self, name: &str) -> String {
        format!("{}.{name}", self.path)
    }

    /// Splits `key` into the item name and the remainder, if it belongs to this list.
    pub(super) fn split<'k>(&self, key: &'k str) -> Option<(&'k str, &'k str)> {
        let rest = key.strip_prefix(self.path)?.strip_prefix('.')?;
        Some(rest.split_once('.').unwrap_or((rest, "")))
    }
}

const LISTEN: &str = "an IP address and a port from 1 to 65535, like \"127.0.0.1:8080\"";
const ADVERTISE: &str = "a host and a port from 1 to 65535, like \"node-1.example.net:8080\"";
const AS_LISTEN: &str = "same as `listen`, unless that is a wildcard";
const PEM_FILE: &str = "a PEM file, relative to `tls.directory`; {node} is replaced with the node id";
const SECRET: &str = "a secret: plain, \"file:PATH\" or \"env:NAME\"";
const PROVIDER_WEBHOOK_SECRETS: &str =
    "a list of webhook signing secrets (whsec_..., no API keys), each plain, \"file:PATH\" or \"env:NAME\"";
const WEBHOOK_SECRETS: &str = "a list of signing secrets (`whsec_` followed by 24 to 64 bytes in base64), each plain, \"file:PATH\" \
     or \"env:NAME\"";
const TOKENS: &str = "a list of secrets, each plain, \"file:PATH\" or \"env:NAME\"";

const RATE: &str =
    "a rate like \"10/s\", \"100/m\" or \"10/s burst 20\", each number from 1 to 1000000, or \"off\"";
const NETWORKS: &str = "a list of IP addresses or networks like \"10.0.0.0/8\"";

const fn setting(
    key: &'static str,
    kind: ValueKind,
    default: DefaultValue,
    expected: &'static str,
) -> Setting {
    Setting { key, kind, default, expected }
}

/// All settings, in the order in which `config check` prints them.
#[rustfmt::skip]
pub(super) const SETTINGS: &[Setting] = &[
    setting("cluster.name", ValueKind::Text, DefaultValue::Required, "1 to 64 characters of A-Z a-z 0-9 _ . -"),
    setting("cluster.shards", ValueKind::Integer, DefaultValue::Integer(3), "a number from 1 to 4096, fixed at cluster creation"),
    setting("cluster.heartbeat", ValueKind::Text, DefaultValue::Text("100ms"), "a duration from \"5ms\" to \"10s\""),
    setting("cluster.election_timeout_min", ValueKind::Text, DefaultValue::Text("300ms"), "a duration from \"20ms\" to \"60s\""),
    setting("cluster.election_timeout_max", ValueKind::Text, DefaultValue::Text("600ms"), "a duration from \"20ms\" to \"60s\""),
    setting("cluster.insecure", ValueKind::Flag, DefaultValue::Flag(false), "true or false"),
    setting("cluster.keep_events", ValueKind::Flag, DefaultValue::Flag(true), "true or false"),
    setting("node.*.id", ValueKind::Integer, DefaultValue::Required, "a number from 1 to 4294967295"),
    setting("node.*.http.listen", ValueKind::Text, DefaultValue::Required, LISTEN),
    setting("node.*.http.advertise", ValueKind::Text, DefaultValue::Derived(AS_LISTEN), ADVERTISE),
    setting("node.*.peer.listen", ValueKind::Text, DefaultValue::Required, LISTEN),
    setting("node.*.peer.advertise", ValueKind::Text, DefaultValue::Derived(AS_LISTEN), ADVERTISE),
    setting("node.*.admin.listen", ValueKind::Text, DefaultValue::Derived("none: operator routes use `http.listen`"), LISTEN),
    setting("node.*.admin.advertise", ValueKind::Text, DefaultValue::Derived(AS_LISTEN), ADVERTISE),
    setting("node.*.data", ValueKind::Text, DefaultValue::Derived("node-ID in `storage.data`"), "a directory"),
    setting("storage.data", ValueKind::Text, DefaultValue::Required, "a directory, relative to the configuration file"),
    setting("storage.segment_bytes", ValueKind::Integer, DefaultValue::Integer(64 << 20), "a multiple of 4096 bytes from 1048576 to 1073741824"),
    setting("storage.cache_bytes", ValueKind::Integer, DefaultValue::Integer(64 << 20), "a number of bytes from 1048576 to 68719476736"),
    setting("storage.snapshot_log_bytes", ValueKind::Integer, DefaultValue::Integer(64 << 20), "a number of bytes from 1048576 to 68719476736"),
    setting("storage.prefault_bytes", ValueKind::Integer, DefaultValue::Integer(0), "a number of bytes from 0 to 68719476736"),
    setting("auth.buyers", ValueKind::Text, DefaultValue::Text("service"), "\"service\", \"jwt\" or \"open\""),
    setting("tls.directory", ValueKind::Text, DefaultValue::Derived("none: TLS is disabled"), "a directory, relative to the configuration file"),
    setting("tls.ca", ValueKind::Text, DefaultValue::Text(tls::CA), PEM_FILE),
    setting("tls.certificate", ValueKind::Text, DefaultValue::Text(tls::CERTIFICATE), PEM_FILE),
    setting("tls.key", ValueKind::Text, DefaultValue::Text(tls::KEY), PEM_FILE),
    setting("tls.http", ValueKind::Flag, DefaultValue::Flag(true), "true or false"),
    setting("tls.http_certificate", ValueKind::Text, DefaultValue::Derived("same as `tls.certificate`"), PEM_FILE),
    setting("tls.http_key", ValueKind::Text, DefaultValue::Derived("same as `tls.key`"), PEM_FILE),
    setting("auth.tokens.viewer", ValueKind::Secrets, DefaultValue::EmptyList, TOKENS),
    setting("auth.tokens.service", ValueKind::Secrets, DefaultValue::EmptyList, TOKENS),
    setting("auth.tokens.admin", ValueKind::Secrets, DefaultValue::EmptyList, TOKENS),
    setting("auth.jwt.keys", ValueKind::Text, DefaultValue::Derived("none"), "a JWKS or PEM file of public keys, relative to the configuration file"),
    setting("auth.jwt.secrets", ValueKind::Secrets, DefaultValue::EmptyList, "a list of secrets of 32 characters or more, each plain, \"file:PATH\" or \"env:NAME\""),
    setting("auth.jwt.issuers", ValueKind::Texts, DefaultValue::EmptyList, "a list of accepted `iss` values"),
    setting("auth.jwt.audiences", ValueKind::Texts, DefaultValue::EmptyList, "a list of accepted `aud` values"),
    setting("auth.jwt.leeway", ValueKind::Text, DefaultValue::Text("30s"), "a duration from \"0s\" to \"5m\""),
    setting("cors.origins", ValueKind::Texts, DefaultValue::EmptyList, "a list of origins like \"https://shop.example\", or \"*\" for all"),
    setting("limits.body_bytes", ValueKind::Integer, DefaultValue::Integer(16 << 10), "a number of bytes from 1024 to 1048576"),
    setting("limits.in_flight", ValueKind::Integer, DefaultValue::Integer(20_000), "a number from 1 to 1000000"),
    setting("limits.request_timeout", ValueKind::Text, DefaultValue::Text("5s"), "a duration from \"100ms\" to \"60s\""),
    setting("limits.connections", ValueKind::Integer, DefaultValue::Integer(20_000), "a number from 1 to 1000000"),
    setting("limits.streams", ValueKind::Integer, DefaultValue::Integer(10_000), "a number from 0 to 1000000"),
    setting("limits.threads", ValueKind::Integer, DefaultValue::Integer(0), "a number from 1 to 1024, or 0 for one per CPU"),
    setting("limits.drain_notice", ValueKind::Text, DefaultValue::Text("0s"), "a duration from \"0s\" to \"5m\""),
    setting("limits.client_timeout", ValueKind::Text, DefaultValue::Text("30s"), "a duration from \"1s\" to \"10m\""),
    setting("limits.per_ip", ValueKind::Text, DefaultValue::Text("10/s burst 20"), RATE),
    setting("limits.per_buyer", ValueKind::Text, DefaultValue::Text("5/s burst 10"), RATE),
    setting("limits.global", ValueKind::Text, DefaultValue::Text("off"), RATE),
    setting("limits.connections_per_ip", ValueKind::Integer, DefaultValue::Integer(256), "a number from 1 to 1000000"),
    setting("limits.queue_delay", ValueKind::Text, DefaultValue::Text("500ms"), "a duration from \"10ms\" to \"60s\""),
    setting("limits.suspicious", ValueKind::Text, DefaultValue::Text("100/m"), RATE),
    setting("limits.challenge_always", ValueKind::Texts, DefaultValue::EmptyList, "a list of product ids or group names"),
    setting("limits.verifier.url", ValueKind::Text, DefaultValue::Derived("none: browsers solve a proof of work"), "the https:// URL of a `siteverify` endpoint"),
    setting("limits.verifier.site_key", ValueKind::Text, DefaultValue::Required, "1 to 256 visible ASCII characters"),
    setting("limits.verifier.secret", ValueKind::Secret, DefaultValue::Required, SECRET),
    setting("limits.unlimited", ValueKind::Texts, DefaultValue::EmptyList, NETWORKS),
    setting("limits.trusted_proxies", ValueKind::Texts, DefaultValue::EmptyList, NETWORKS),
    setting("limits.forwarded_by", ValueKind::Text, DefaultValue::Text("x-forwarded-for"), "\"x-forwarded-for\" or \"forwarded\""),
    setting("traces.collector", ValueKind::Text, DefaultValue::Derived("none: tracing is disabled"), "http://HOST:PORT of an OTLP/HTTP collector"),
    setting("traces.one_in", ValueKind::Integer, DefaultValue::Integer(1_000), "a number from 1 to 1000000000"),
    setting("payment.base_url", ValueKind::Text, DefaultValue::Text("https://api.stripe.com"), "https://HOST, or http:// on loopback, with an optional port"),
    setting("payment.webhook_secrets", ValueKind::Secrets, DefaultValue::EmptyList, PROVIDER_WEBHOOK_SECRETS),
    setting("payment.refund_recheck", ValueKind::Text, DefaultValue::Text("24h"), "a duration from \"1s\" to \"7d\""),
    setting("payment.account.*.name", ValueKind::Text, DefaultValue::Required, "1 to 64 characters of a-z 0-9 _ -"),
    setting("payment.account.*.secret_key", ValueKind::Secret, DefaultValue::Required, SECRET),
    setting("payment.account.*.publishable_key", ValueKind::Text, DefaultValue::Required, "1 to 256 visible ASCII characters"),
    setting("payment.account.*.webhook_secrets", ValueKind::Secrets, DefaultValue::EmptyList, PROVIDER_WEBHOOK_SECRETS),
    setting("payment.account.*.requests_per_second", ValueKind::Integer, DefaultValue::Integer(100), "a number from 1 to 100000"),
    setting("payment.account.*.requests_per_second_per_endpoint", ValueKind::Integer, DefaultValue::Integer(25), "a number from 1 to 100000"),
    setting("payment.account.*.retired", ValueKind::Flag, DefaultValue::Flag(false), "true or false"),
    setting("webhook.*.name", ValueKind::Text, DefaultValue::Required, "1 to 48 characters of a-z 0-9 _ -"),
    setting("webhook.*.url", ValueKind::Text, DefaultValue::Required, "an https:// or http:// URL"),
    setting("webhook.*.secrets", ValueKind::Secrets, DefaultValue::Required, WEBHOOK_SECRETS),
    setting("webhook.*.events", ValueKind::Texts, DefaultValue::EmptyList, "a list of \"product\", \"adjustment\", \"reservation\", \"order\" and \"refund\"; empty means all"),
];

/// Returns the setting for a concrete key like `node.1.http.listen`.
pub(super) fn find(key: &str) -> Option<&'static Setting> {
    let pattern = pattern(key);
    SETTINGS.iter().find(|setting| setting.key == pattern)
}

/// Returns the list whose path is `key`.
pub(super) fn list(key: &str) -> Option<&'static SectionList> {
    LISTS.iter().find(|list| list.path == key)
}

/// Returns whether `key` is a section that contains settings.
pub(super) fn is_section(key: &str) -> bool {
    let prefix = format!("{}.", pattern(key));
    SETTINGS.iter().any(|setting| setting.key.starts_with(&prefix))
}

/// Returns whether `key` is a secret setting or a section that contains one. Errors must not echo the value
/// of such a key, whatever its type.
pub(super) fn may_hold_secrets(key: &str) -> bool {
    let pattern = pattern(key);
    let within = |setting: &Setting| {
        setting.key.strip_prefix(&pattern).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    SETTINGS.iter().any(|setting| setting.kind.is_secret() && within(setting))
}

/// Returns the known section or setting with the smallest edit distance to `key`.
pub(super) fn nearest(key: &str) -> String {
    let wanted = pattern(key);
    let depth = wanted.split('.').count();
    let candidates = SETTINGS.iter().flat_map(|setting| prefixes(setting.key));
    let distance = |known: &str| {
        let same_depth = known.split('.').count() == depth;
        (strsim::damerau_levenshtein(known, &wanted), usize::from(!same_depth))
    };
    let is_item = |known: &str| LISTS.iter().any(|list| list.item("*") == known);
    let best =
        candidates.filter(|known| !is_item(known)).min_by_key(|known| distance(known)).unwrap_or_default();
    match LISTS.iter().find_map(|list| list.split(key)) {
        Some((name, _)) => best.replace('*', name),
        None => best.to_owned(),
    }
}

/// Returns all parent sections of `key`, followed by `key`.
fn prefixes(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('.').map(|(dot, _)| &key[..dot]).chain([key])
}

/// Replaces the list item name in `key` with `*`.
fn pattern(key: &str) -> String {
    let Some((list, (_, rest))) = LISTS.iter().find_map(|list| Some((list, list.split(key)?))) else {
        return key.to_owned();
    };
    if rest.is_empty() { list.item("*") } else { format!("{}.{rest}", list.item("*")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_corrects_typos() {
        assert_eq!(nearest("cluster.shrads"), "cluster.shards");
        assert_eq!(nearest("node.2.htp"), "node.2.http");
        assert_eq!(nearest("node.2.http.lissten"), "node.2.http.listen");
        assert_eq!(nearest("storag"), "storage");
        assert_eq!(nearest("auth.token"), "auth.tokens");
        assert_eq!(nearest("payment.account.eu.secretkey"), "payment.account.eu.secret_key");
        assert_eq!(nearest("payment.base"), "payment.base_url");
    }

    #[test]
    fn every_setting_is_found_by_its_own_key() {
        for setting in SETTINGS {
            let key = setting.key.replace('*', "7");
            assert_eq!(find(&key).map(|found| found.key), Some(setting.key));
            assert!(!is_section(&key), "{key}");
        }
        assert!(is_section("node.7.http"));
        assert!(find("node.7.http").is_none());
    }

    /// The values in `cluster.toml`, including commented-out ones, must match the defaults.
    #[test]
    fn example_config_matches_defaults() {
        let (mut section, mut checked) = (String::new(), 0);
        for line in include_str!("../../cluster.toml").lines() {
            let line = line.trim_start_matches("# ");
            let Ok(table) = line.parse::<toml::Table>() else { continue };
            let (key, value) = table.into_iter().next().unwrap_or_else(|| (String::new(), false.into()));
            if line.starts_with('[') {
                let name = line.trim_matches(['[', ']']);
                let is_list = LISTS.iter().any(|list| list.path == name);
                section = if is_list { format!("{name}.x") } else { name.to_owned() };
                continue;
            }
            let Some(setting) = find(&format!("{section}.{key}")) else { continue };
            let default: toml::Value = match setting.default {
                DefaultValue::Text(text) => text.into(),
                DefaultValue::Integer(number) => number.into(),
                DefaultValue::Flag(flag) => flag.into(),
                DefaultValue::Required | DefaultValue::EmptyList | DefaultValue::Derived(_) => continue,
            };
            assert_eq!(value, default, "{section}.{key}");
            checked += 1;
        }
        assert!(checked > 30, "only {checked} defaults are documented");
    }
}
