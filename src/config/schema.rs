//! The table of all settings, with their keys, defaults and accepted values. The table is needed because
//! serde cannot list this information.

use serde_json::Value as Json;

use self::DefaultValue::{Derived, Fixed, Required};
use self::SettingType::{
    AddressList, Boolean, ByteSize, Decimal, Integer, KeyValueList, PublicKey, Secret, SecretList,
    SecretText, Text, TextList, TokenList, Url,
};
use super::deserializers::parse_size;

pub(super) struct SettingSpec {
    /// Dotted path in the file. `*` stands for the name of a repeated section, such as a node's id.
    pub(super) key: &'static str,
    pub(super) kind: SettingType,
    pub(super) default: DefaultValue,
    /// Description of the accepted values, for error messages.
    pub(super) accepted_values: &'static str,
}

impl SettingSpec {
    /// Returns the default, or null if the setting has no fixed default.
    pub(super) fn default_value(&self) -> Json {
        let Fixed(text) = self.default else { return Json::Null };
        self.kind.parse(text).expect("a default has its setting's type")
    }
}

/// Type of a setting's value.
#[derive(Clone, Copy)]
pub(super) enum SettingType {
    Text,
    /// Text that is not printed if it contains credentials.
    Url,
    /// Text that is not printed if it is invalid, because it may be a secret pasted by mistake.
    PublicKey,
    Integer,
    Decimal,
    /// A number of bytes, or text with a unit.
    ByteSize,
    Boolean,
    TextList,
    /// A list, or one comma-separated text.
    AddressList,
    /// A list of `KEY=VALUE`, which the file may give as a table.
    KeyValueList,
    Secret,
    /// A secret that may be any line of text, such as a password or a connection string.
    SecretText,
    SecretList,
    /// A list of secrets, each of which may be a table with a `name` and a `token`.
    TokenList,
}

impl SettingType {
    /// Returns whether a value from the file has this type.
    pub(super) fn accepts(self, value: &Json) -> bool {
        match self {
            Text | Url | PublicKey | Secret | SecretText => value.is_string(),
            Integer => value.is_i64(),
            Decimal => value.is_number(),
            ByteSize => value.is_i64() || value.is_string(),
            Boolean => value.is_boolean(),
            AddressList => TextList.accepts(value) || value.is_string(),
            TextList | KeyValueList | SecretList => {
                value.as_array().is_some_and(|items| items.iter().all(Json::is_string))
            }
            TokenList => value.is_array(),
        }
    }

    /// Parses the value of an environment variable. Lists are comma-separated.
    pub(super) fn parse(self, text: &str) -> Option<Json> {
        Some(match self {
            Text | Url | PublicKey => text.into(),
            Secret | SecretText => text.trim().into(),
            ByteSize => text.trim().parse::<i64>().map_or_else(|_| text.into(), Json::from),
            Integer => text.trim().parse::<i64>().ok()?.into(),
            Decimal => text.trim().parse::<f64>().ok().filter(|number| number.is_finite())?.into(),
            Boolean => text.trim().parse::<bool>().ok()?.into(),
            TextList | AddressList | KeyValueList | SecretList | TokenList => {
                text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
            }
        })
    }

    /// Converts a size with a unit to bytes, and comma-separated addresses to a list. Returns any other
    /// value, including an invalid one, unchanged.
    pub(super) fn normalize(self, value: Json) -> Json {
        let normalized = match (self, value.as_str()) {
            (ByteSize, Some(text)) => parse_size(text).map(Json::from),
            (AddressList, Some(text)) => self.parse(text),
            _ => None,
        };
        normalized.unwrap_or(value)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DefaultValue {
    /// No default.
    Required,
    /// A fixed default, written as in an environment variable.
    Fixed(&'static str),
    /// The setting is optional or derived from other settings. The string describes what applies if it is
    /// unset.
    Derived(&'static str),
}

const EMPTY_LIST: DefaultValue = Fixed("");
pub(super) const DEFAULT_CA_FILE: &str = "ca.crt";
pub(super) const DEFAULT_CERTIFICATE_FILE: &str = "node-{node}.crt";
pub(super) const DEFAULT_KEY_FILE: &str = "node-{node}.key";

/// A TOML array of tables, such as `[[node]]`. One setting in each table identifies that item.
pub(super) struct SectionList {
    /// Dotted path in the file.
    pub(super) path: &'static str,
    /// The key of the setting that identifies an item.
    pub(super) name_key: &'static str,
    pub(super) accepted_values: &'static str,
}

pub(super) const SECTION_LISTS: &[SectionList] =
    &[NODE_SECTIONS, ACCOUNT_SECTIONS, WEBHOOK_SECTIONS, SINK_SECTIONS];
pub(super) const NODE_SECTIONS: SectionList =
    SectionList { path: "node", name_key: "id", accepted_values: "[[node]] sections, one for each node" };
/// Payment provider accounts.
pub(super) const ACCOUNT_SECTIONS: SectionList = SectionList {
    path: "payment.account",
    name_key: "name",
    accepted_values: "[[payment.account]] sections, one for each account",
};

/// Outbound webhook endpoints.
pub(super) const WEBHOOK_SECTIONS: SectionList = SectionList {
    path: "webhook",
    name_key: "name",
    accepted_values: "[[webhook]] sections, one for each URL",
};
pub(super) const SINK_SECTIONS: SectionList = SectionList {
    path: "sink",
    name_key: "name",
    accepted_values: "[[sink]] sections, one for each destination",
};

impl SectionList {
    /// Returns the dotted key of the item `name`, such as `node.1`.
    pub(super) fn item_key(&self, name: &str) -> String {
        format!("{}.{name}", self.path)
    }

    /// Splits `key` into the item name and the remainder, if it belongs to this list.
    pub(super) fn split_key<'k>(&self, key: &'k str) -> Option<(&'k str, &'k str)> {
        let rest = key.strip_prefix(self.path)?.strip_prefix('.')?;
        Some(rest.split_once('.').unwrap_or((rest, "")))
    }
}

const EXPECTED_LISTEN_ADDRESS: &str = "an IP address and a port from 1 to 65535, like \"127.0.0.1:8080\"";
const EXPECTED_ADVERTISED_ADDRESS: &str =
    "a host and a port from 1 to 65535, like \"node-1.example.net:8080\"";
const SAME_AS_LISTEN: &str = "same as `listen`, unless that is a wildcard";
const EXPECTED_PEM_FILE: &str =
    "a PEM file, relative to `tls.directory`; {node} is replaced with the node id";
const EXPECTED_SINK_PEM_FILE: &str = "a PEM file, relative to the configuration file";
const EXPECTED_SECRET: &str = "a secret: plain, \"file:PATH\" or \"env:NAME\"";
const EXPECTED_PROVIDER_SECRETS: &str =
    "a list of webhook signing secrets (whsec_..., no API keys), each plain, \"file:PATH\" or \"env:NAME\"";
const EXPECTED_WEBHOOK_SECRETS: &str = "a list of signing secrets (`whsec_` followed by 24 to 64 bytes in base64), each plain, \"file:PATH\" \
     or \"env:NAME\"";
const EXPECTED_TOKENS: &str = "a list of secrets, each plain, \"file:PATH\" or \"env:NAME\", or with a name of up to 100 \
     characters as { name = \"Ann\", token = \"env:ANN_TOKEN\" }";

const EXPECTED_RATE: &str =
    "a rate like \"10/s\", \"100/m\" or \"10/s burst 20\", each number from 1 to 1000000, or \"off\"";
const EXPECTED_WEB_URL: &str = "a full https:// or http:// URL without credentials";
const EXPECTED_NETWORKS: &str = "a list of IP addresses or networks like \"10.0.0.0/8\"";

const fn setting(
    key: &'static str,
    kind: SettingType,
    default: DefaultValue,
    accepted_values: &'static str,
) -> SettingSpec {
    SettingSpec { key, kind, default, accepted_values }
}

/// All settings, in the order in which `config check` prints them.
#[rustfmt::skip]
pub(super) const SETTINGS: &[SettingSpec] = &[
    setting("cluster.name", Text, Required, "1 to 64 characters of A-Z a-z 0-9 _ . -"),
    setting("cluster.shards", Integer, Fixed("3"), "a number from 1 to 4096, fixed at cluster creation"),
    setting("cluster.replicas", Integer, Derived("the number of storage nodes if that is 1, 3, 5 or 7, otherwise 3"), "1, 3, 5 or 7"),
    setting("cluster.heartbeat", Text, Fixed("100ms"), "a duration from \"5ms\" to \"10s\""),
    setting("cluster.election_timeout_min", Text, Fixed("300ms"), "a duration from \"20ms\" to \"60s\""),
    setting("cluster.election_timeout_max", Text, Fixed("600ms"), "a duration from \"20ms\" to \"60s\""),
    setting("cluster.insecure", Boolean, Fixed("false"), "true or false"),
    setting("cluster.keep_events", Boolean, Fixed("true"), "true or false"),
    setting("cluster.bootstrap", Boolean, Fixed("true"), "true or false"),
    setting("cluster.auto_heal", Boolean, Fixed("false"), "true or false"),
    setting("cluster.auto_heal_after", Text, Fixed("10m"), "a duration from \"10s\" to \"30d\""),
    setting("node.*.id", Integer, Required, "a number from 1 to 4294967295"),
    setting("node.*.role", Text, Fixed("storage"), "\"storage\" or \"gateway\""),
    setting("node.*.zone", Text, Derived("none"), "a name of 1 to 64 bytes on one line, like \"eu-west-1a\""),
    setting("node.*.http.listen", Text, Required, EXPECTED_LISTEN_ADDRESS),
    setting("node.*.http.advertise", Text, Derived(SAME_AS_LISTEN), EXPECTED_ADVERTISED_ADDRESS),
    setting("node.*.peer.listen", Text, Required, EXPECTED_LISTEN_ADDRESS),
    setting("node.*.peer.advertise", Text, Derived(SAME_AS_LISTEN), EXPECTED_ADVERTISED_ADDRESS),
    setting("node.*.admin.listen", Text, Derived("none: operator routes use `http.listen`"), EXPECTED_LISTEN_ADDRESS),
    setting("node.*.admin.advertise", Text, Derived(SAME_AS_LISTEN), EXPECTED_ADVERTISED_ADDRESS),
    setting("node.*.data", Text, Derived("node-ID in `storage.data`"), "a directory"),
    setting("storage.data", Text, Required, "a directory, relative to the configuration file"),
    setting("storage.require_mark", Boolean, Fixed("false"), "true or false"),
    setting("storage.segment_bytes", ByteSize, Fixed("67108864"), "a multiple of 4096 bytes from 1048576 to 1073741824"),
    setting("storage.cache_bytes", ByteSize, Fixed("67108864"), "a number of bytes from 1048576 to 68719476736"),
    setting("storage.snapshot_log_bytes", ByteSize, Fixed("67108864"), "a number of bytes from 1048576 to 68719476736"),
    setting("storage.prefault_bytes", ByteSize, Fixed("0"), "a number of bytes from 0 to 68719476736"),
    setting("events.retention", Text, Fixed("7d"), "a duration like \"7d\" or \"36h\", from \"0s\" to \"100y\""),
    setting("events.retention_bytes", ByteSize, Fixed("10GiB"), "a size like \"10GiB\" or a number of bytes, from 1 MiB to 1024 TiB"),
    setting("history.archive_after", Text, Fixed("30d"), "a duration like \"30d\", from \"0s\" to \"100y\", or \"off\""),
    setting("auth.buyers", Text, Fixed("service"), "\"service\", \"jwt\" or \"open\""),
    setting("tls.directory", Text, Derived("none: TLS is disabled"), "a directory, relative to the configuration file"),
    setting("tls.ca", Text, Fixed(DEFAULT_CA_FILE), EXPECTED_PEM_FILE),
    setting("tls.certificate", Text, Fixed(DEFAULT_CERTIFICATE_FILE), EXPECTED_PEM_FILE),
    setting("tls.key", Text, Fixed(DEFAULT_KEY_FILE), EXPECTED_PEM_FILE),
    setting("tls.http", Boolean, Fixed("true"), "true or false"),
    setting("tls.http_certificate", Text, Derived("same as `tls.certificate`"), EXPECTED_PEM_FILE),
    setting("tls.http_key", Text, Derived("same as `tls.key`"), EXPECTED_PEM_FILE),
    setting("auth.tokens.viewer", TokenList, EMPTY_LIST, EXPECTED_TOKENS),
    setting("auth.tokens.support", TokenList, EMPTY_LIST, EXPECTED_TOKENS),
    setting("auth.tokens.service", TokenList, EMPTY_LIST, EXPECTED_TOKENS),
    setting("auth.tokens.admin", TokenList, EMPTY_LIST, EXPECTED_TOKENS),
    setting("auth.jwt.keys", Text, Derived("none"), "a JWKS or PEM file of public keys or certificates, relative to the configuration file"),
    setting("auth.jwt.keys_url", Url, Derived("none"), "the https:// URL of a JWKS or of certificates, without credentials; http:// only on loopback"),
    setting("auth.jwt.discovery_url", Url, Derived("none"), "the https:// URL of an OpenID Connect issuer or of its discovery document, without credentials; http:// only on loopback; a JWKS belongs in `auth.jwt.keys_url`"),
    setting("auth.jwt.client_id", Text, Derived("none"), "the id of a public OpenID Connect client, without spaces"),
    setting("auth.jwt.buyer_id", Text, Fixed("sub"), "\"sub\" or \"email\""),
    setting("auth.jwt.ca", Text, Derived("none: the system's certificates"), EXPECTED_SINK_PEM_FILE),
    setting("auth.jwt.refresh", Text, Fixed("5m"), "a duration from \"1s\" to \"24h\""),
    setting("auth.jwt.secrets", SecretList, EMPTY_LIST, "a list of secrets of 32 characters or more, each plain, \"file:PATH\" or \"env:NAME\""),
    setting("auth.jwt.issuers", TextList, EMPTY_LIST, "a list of accepted `iss` values"),
    setting("auth.jwt.audiences", TextList, EMPTY_LIST, "a list of accepted `aud` values"),
    setting("auth.jwt.allow_anonymous", Boolean, Fixed("false"), "true or false"),
    setting("auth.jwt.required_claims", TextList, EMPTY_LIST, "a list of rules like \"is_anonymous != true\" or \"token_use == access\""),
    setting("auth.jwt.leeway", Text, Fixed("30s"), "a duration from \"0s\" to \"5m\""),
    setting("auth.jwt.defer_signatures", Boolean, Fixed("false"), "true or false"),
    setting("auth.email.enabled", Boolean, Fixed("false"), "true or false"),
    setting("auth.email.token_lifetime", Text, Fixed("30d"), "a duration from \"1h\" to \"365d\""),
    setting("auth.email.allowed_domains", TextList, EMPTY_LIST, "a list of domains like \"example.org\"; empty means all"),
    setting("auth.email.blocked_domains", TextList, EMPTY_LIST, "a list of domains like \"example.org\""),
    setting("auth.email.per_ip", Text, Fixed("20/h"), EXPECTED_RATE),
    setting("auth.email.pending", Integer, Fixed("100000"), "a number from 1 to 1000000"),
    setting("cors.origins", TextList, EMPTY_LIST, "a list of origins like \"https://shop.example\", or \"*\" for all"),
    setting("shop.enabled", Boolean, Fixed("false"), "true or false"),
    setting("shop.groups", TextList, Derived("all groups"), "a list of one or more groups like \"sneaker\" (the part of a product id before the first dot)"),
    setting("shop.name", Text, Derived("none"), "up to 200 characters on one line"),
    setting("shop.logo_url", Url, Derived("none"), EXPECTED_WEB_URL),
    setting("shop.color", Text, Derived("the page's own color"), "a color like \"#0a7d55\", \"#0a5\" or \"rgb(10, 125, 85)\""),
    setting("shop.login_url", Url, Derived("none"), EXPECTED_WEB_URL),
    setting("shop.checkout_url", Url, Derived("none"), EXPECTED_WEB_URL),
    setting("shop.contact", Text, Fixed("shipping"), "\"shipping\", \"email\" or \"none\""),
    setting("shop.stripe_receipts", Boolean, Fixed("false"), "true or false"),
    setting("shop.captcha", Text, Derived("the service at `limits.verifier.url`"), "\"turnstile\", \"hcaptcha\" or \"recaptcha\""),
    setting("shop.url", Url, Derived("none"), "the public address without a path, like \"https://shop.example\""),
    setting("shop.seller", Text, Derived("none"), "the seller's name and address, as up to 1000 characters of text"),
    setting("shop.terms_url", Url, Derived("none"), "a full https:// or http:// URL of up to 500 characters, without credentials"),
    setting("shop.privacy_url", Url, Derived("none"), EXPECTED_WEB_URL),
    setting("shop.withdrawal_url", Url, Derived("none"), EXPECTED_WEB_URL),
    setting("shop.language", Text, Fixed("en"), "\"en\", \"de\" or a language with a file in `shop.messages`"),
    setting("shop.messages", Text, Derived("none: the built-in texts"), "a directory of files like fr.json, relative to the configuration file"),
    setting("shop.waiting_languages", TextList, EMPTY_LIST, "a list of \"en\", \"de\" and the languages with a file in `shop.messages`"),
    setting("shop.waiting_templates", Text, Derived("none: the built-in page"), "a directory of files like layout.html, relative to the configuration file"),
    setting("mail.url", SecretText, Derived("none: no mail"), "a URL like \"smtps://USER:PASSWORD@HOST\"; plain, \"file:PATH\" or \"env:NAME\""),
    setting("mail.outbox", Text, Derived("none"), "a directory that gets the mail instead of `mail.url`, relative to the configuration file"),
    setting("mail.ca", Text, Derived("none: the system's certificates"), EXPECTED_SINK_PEM_FILE),
    setting("mail.from", Text, Required, "an address like \"Example Shop <shop@example.org>\""),
    setting("mail.reply_to", Text, Derived("none"), "an address like \"help@example.org\""),
    setting("mail.notify", Text, Derived("`mail.reply_to`, or else `mail.from`"), "an address like \"orders@example.org\""),
    setting("mail.rate", Text, Fixed("10/s"), "a rate like \"10/s\", \"100/m\" or \"500/h burst 20\", each number from 1 to 1000000"),
    setting("mail.connections", Integer, Fixed("2"), "a number from 1 to 32"),
    setting("mail.disabled", TextList, EMPTY_LIST, "a list of \"confirmation\", \"expired\", \"turn\", \"offer\", \"draw_win\", \"draw_loss\", \"exchange\", \"refund\", \"withdrawal\", \"withdrawal_notice\", \"order_cancellation\", \"sale_cancellation\" and \"wait_cancellation\""),
    setting("mail.also_send", TextList, EMPTY_LIST, "a list of kinds of mail, as in `mail.disabled`"),
    setting("mail.templates", Text, Derived("none: the built-in layouts"), "a directory of files like confirmation.html, relative to the configuration file"),
    setting("mail.timezone", Text, Fixed("UTC"), "a time zone like \"Europe/Berlin\""),
    setting("limits.body_bytes", ByteSize, Fixed("16384"), "a number of bytes from 1024 to 1048576"),
    setting("limits.in_flight", Integer, Fixed("20000"), "a number from 1 to 1000000"),
    setting("limits.request_timeout", Text, Fixed("5s"), "a duration from \"100ms\" to \"60s\""),
    setting("limits.connections", Integer, Derived("what fits in a quarter of the memory, and at least 20000"), "a number from 1 to 1000000"),
    setting("limits.streams", Integer, Fixed("10000"), "a number from 0 to 1000000"),
    setting("limits.threads", Integer, Fixed("0"), "a number from 1 to 1024, or 0 for one per CPU"),
    setting("limits.memory_bytes", ByteSize, Fixed("0"), "a size like \"4GiB\" or a number of bytes, from 1 MiB to 1024 TiB, or 0 to detect it"),
    setting("limits.drain_notice", Text, Fixed("0s"), "a duration from \"0s\" to \"5m\""),
    setting("limits.client_timeout", Text, Fixed("30s"), "a duration from \"1s\" to \"10m\""),
    setting("limits.idle_timeout", Text, Derived("75s, or `limits.client_timeout` if longer"), "a duration from \"1s\" to \"2h\""),
    setting("limits.per_ip", Text, Fixed("10/s burst 20"), EXPECTED_RATE),
    setting("limits.per_buyer", Text, Fixed("5/s burst 10"), EXPECTED_RATE),
    setting("limits.wrong_codes", Text, Fixed("10/h"), EXPECTED_RATE),
    setting("limits.declines", Text, Fixed("10/h"), EXPECTED_RATE),
    setting("limits.global", Text, Fixed("off"), EXPECTED_RATE),
    setting("limits.connections_per_ip", Integer, Fixed("256"), "a number from 1 to 1000000"),
    setting("limits.queue_delay", Text, Fixed("500ms"), "a duration from \"10ms\" to \"60s\""),
    setting("limits.suspicious", Text, Fixed("100/m"), EXPECTED_RATE),
    setting("limits.challenge_always", TextList, EMPTY_LIST, "a list of product ids or group names"),
    setting("limits.verifier.url", Url, Derived("none: browsers solve a proof of work"), "the https:// URL of a `siteverify` endpoint"),
    setting("limits.verifier.site_key", PublicKey, Required, "1 to 256 visible ASCII characters"),
    setting("limits.verifier.secret", Secret, Required, EXPECTED_SECRET),
    setting("limits.verifier.action", Text, Derived("none: not checked"), "the widget's action, of 1 to 256 visible ASCII characters"),
    setting("limits.verifier.hostnames", TextList, EMPTY_LIST, "a list of host names like \"shop.example\", without scheme, port or wildcard"),
    setting("limits.verifier.min_score", Decimal, Derived("0.5 for reCAPTCHA; not checked for Turnstile and hCaptcha"), "a number from 0.0 to 1.0"),
    setting("limits.unlimited", TextList, EMPTY_LIST, EXPECTED_NETWORKS),
    setting("limits.trusted_proxies", TextList, EMPTY_LIST, EXPECTED_NETWORKS),
    setting("limits.forwarded_by", Text, Fixed("x-forwarded-for"), "\"x-forwarded-for\" or \"forwarded\""),
    setting("limits.proxy_secrets", SecretList, EMPTY_LIST, "a list of secrets of 32 characters or more, each plain, \"file:PATH\" or \"env:NAME\""),
    setting("traces.collector", Url, Derived("none: tracing is disabled"), "http://HOST:PORT of an OTLP/HTTP collector"),
    setting("traces.one_in", Integer, Fixed("1000"), "a number from 1 to 1000000000"),
    setting("outbound.proxy", Secret, Derived("none: calls are direct"), "the http:// or https:// URL of a proxy, with a valid port, no path, and special characters in the password percent-encoded; plain, \"file:PATH\" or \"env:NAME\""),
    setting("outbound.no_proxy", TextList, EMPTY_LIST, "a list of hosts, domains or networks like \"10.0.0.0/8\", without ports or wildcards"),
    setting("backup.url", Url, Derived("none: no scheduled backups"), "a directory, relative to the configuration file, or s3://BUCKET/PREFIX"),
    setting("backup.interval", Text, Fixed("1m"), "a duration from 100ms to 7d"),
    setting("backup.keep", Text, Fixed("7d"), "a duration from 1s to 10 years"),
    setting("backup.keep_all", Text, Fixed("1h"), "a duration from 0s to 7d"),
    setting("backup.endpoint", Url, Derived("AWS_ENDPOINT_URL, or Amazon S3"), "the https:// or http:// URL of an S3 server"),
    setting("backup.region", Text, Derived("AWS_REGION, or us-east-1"), "the bucket's region"),
    setting("backup.access_key_id", SecretText, Derived("AWS_ACCESS_KEY_ID"), EXPECTED_SECRET),
    setting("backup.secret_access_key", SecretText, Derived("AWS_SECRET_ACCESS_KEY"), EXPECTED_SECRET),
    setting("draw.chain_file", Text, Derived("none: drand quicknet"), "a drand chain's /info document, relative to the configuration file"),
    setting("draw.beacon_urls", TextList, Derived("the public relays of quicknet"), "a list of up to 16 http:// or https:// URLs of drand relays, without credentials or a query; empty if an operator submits the signatures"),
    setting("payment.base_url", Url, Fixed("https://api.stripe.com"), "https://HOST, or http:// on loopback, with an optional port"),
    setting("payment.webhook_secrets", SecretList, EMPTY_LIST, EXPECTED_PROVIDER_SECRETS),
    setting("payment.refund_recheck", Text, Fixed("24h"), "a duration from \"1s\" to \"7d\""),
    setting("payment.window", Text, Fixed("2m"), "a duration from \"5s\" to \"14m\""),
    setting("payment.redirect_window", Text, Fixed("10m"), "a duration from \"5s\" to \"14m\""),
    setting("payment.event_poll", Text, Fixed("5m"), "a duration from \"100ms\" to \"24h\""),
    setting("payment.account.*.name", Text, Required, "1 to 64 characters of a-z 0-9 _ -"),
    setting("payment.account.*.secret_key", Secret, Required, EXPECTED_SECRET),
    setting("payment.account.*.publishable_key", PublicKey, Required, "1 to 256 visible ASCII characters"),
    setting("payment.account.*.webhook_secrets", SecretList, EMPTY_LIST, EXPECTED_PROVIDER_SECRETS),
    setting("payment.account.*.requests_per_second", Integer, Derived("100, or 25 with a test key"), "a number from 1 to 100000"),
    setting("payment.account.*.requests_per_second_per_endpoint", Integer, Fixed("25"), "a number from 1 to 100000"),
    setting("payment.account.*.retired", Boolean, Fixed("false"), "true or false"),
    setting("webhook.*.name", Text, Required, "1 to 48 characters of a-z 0-9 _ -"),
    setting("webhook.*.url", Url, Required, "an https:// or http:// URL"),
    setting("webhook.*.secrets", SecretList, Required, EXPECTED_WEBHOOK_SECRETS),
    setting("webhook.*.events", TextList, EMPTY_LIST, "a list of \"product\", \"adjustment\", \"reservation\", \"order\", \"refund\", \"dispute\", \"return\", \"admission\", \"offer\", \"draw_win\", \"draw_loss\", \"withdrawal\", \"order_correction\" and \"sale_cancellation\"; empty means the first five"),
    setting("webhook.*.batch_size", Integer, Fixed("100"), "a number from 1 to 10000"),
    setting("sink.*.name", Text, Required, "1 to 48 characters of a-z 0-9 _ -"),
    setting("sink.*.type", Text, Required, "\"postgres\" or \"kafka\""),
    setting("sink.*.url", SecretText, Required, "a URL like \"postgres://USER:PASSWORD@HOST/DATABASE\"; plain, \"file:PATH\" or \"env:NAME\""),
    setting("sink.*.brokers", AddressList, Required, "a list of addresses like \"kafka-1:9092\""),
    setting("sink.*.topics", KeyValueList, EMPTY_LIST, "a table of topics by event type like { order = \"orders\" }, or a list like [\"order=orders\"]; empty means every type that has a default topic"),
    setting("sink.*.compression", Text, Fixed("lz4"), "\"lz4\", \"snappy\" or \"none\""),
    setting("sink.*.tls", Boolean, Derived("true if a PEM file is set"), "true or false"),
    setting("sink.*.ca", Text, Derived("none: the system's certificates"), EXPECTED_SINK_PEM_FILE),
    setting("sink.*.certificate", Text, Derived("none"), EXPECTED_SINK_PEM_FILE),
    setting("sink.*.key", Text, Derived("none"), EXPECTED_SINK_PEM_FILE),
    setting("sink.*.sasl_mechanism", Text, Derived("none: SASL is disabled"), "\"PLAIN\", \"SCRAM-SHA-256\" or \"SCRAM-SHA-512\""),
    setting("sink.*.sasl_username", Text, Derived("none"), "a user name"),
    setting("sink.*.sasl_password", SecretText, Derived("none"), EXPECTED_SECRET),
];

/// Returns the setting for a concrete key like `node.1.http.listen`.
pub(super) fn find_setting(key: &str) -> Option<&'static SettingSpec> {
    let pattern = wildcard_key(key);
    SETTINGS.iter().find(|setting| setting.key == pattern)
}

/// Returns the description of the values that `key` accepts.
pub(super) fn accepted_values(key: &str) -> &'static str {
    find_setting(key).map_or("nothing", |setting| setting.accepted_values)
}

/// Returns the names of the settings that are directly in `section`.
pub(super) fn setting_names(section: &str) -> impl Iterator<Item = &'static str> {
    let prefix = format!("{}.", wildcard_key(section));
    SETTINGS
        .iter()
        .filter_map(move |setting| setting.key.strip_prefix(&prefix))
        .filter(|name| !name.contains('.'))
}

/// Returns whether `key` is a section that contains settings.
pub(super) fn is_section(key: &str) -> bool {
    let prefix = format!("{}.", wildcard_key(key));
    SETTINGS.iter().any(|setting| setting.key.starts_with(&prefix))
}

/// Returns whether `key` is a secret setting or a section that contains one. Errors must not echo the value
/// of such a key, even if the value has the wrong type.
pub(super) fn may_hold_secrets(key: &str) -> bool {
    let pattern = wildcard_key(key);
    let is_within = |setting: &SettingSpec| {
        setting.key.strip_prefix(&pattern).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    SETTINGS.iter().any(|setting| {
        matches!(setting.kind, Secret | SecretText | SecretList | TokenList) && is_within(setting)
    })
}

/// Returns the known section or setting with the smallest edit distance to `key`.
pub(super) fn nearest_key(key: &str) -> String {
    // No known key is this long, and comparing a huge one would take seconds.
    let key_pattern: String = wildcard_key(key).chars().take(200).collect();
    let depth = key_pattern.split('.').count();
    let candidates = SETTINGS.iter().flat_map(|setting| key_prefixes(setting.key));
    let distance = |known: &str| {
        let same_depth = known.split('.').count() == depth;
        (strsim::damerau_levenshtein(known, &key_pattern), usize::from(!same_depth))
    };

    let is_list_item_section = |known: &str| SECTION_LISTS.iter().any(|list| list.item_key("*") == known);
    // For a key in a list such as `[[node]]`, suggest only settings of the same list.
    let list = SECTION_LISTS.iter().find(|list| list.split_key(key).is_some());
    let is_in_list = |known: &str| list.is_none_or(|list| known.starts_with(list.path));
    let closest = candidates
        .filter(|known| !is_list_item_section(known) && is_in_list(known))
        .min_by_key(|known| distance(known))
        .unwrap_or_default();

    match SECTION_LISTS.iter().find_map(|list| list.split_key(key)) {
        Some((name, _)) => closest.replace('*', name),
        None => closest.to_owned(),
    }
}

/// Returns all parent sections of `key`, followed by `key`.
fn key_prefixes(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('.').map(|(dot, _)| &key[..dot]).chain([key])
}

/// Replaces the list item name in `key` with `*`.
fn wildcard_key(key: &str) -> String {
    let Some((list, (_, rest))) = SECTION_LISTS.iter().find_map(|list| Some((list, list.split_key(key)?)))
    else {
        return key.to_owned();
    };
    if rest.is_empty() { list.item_key("*") } else { format!("{}.{rest}", list.item_key("*")) }
}

#[cfg(test)]
mod tests {
    use sinks::mail::Kind;

    use super::*;

    #[test]
    fn nearest_key_corrects_typos() {
        assert_eq!(nearest_key("cluster.shrads"), "cluster.shards");
        assert_eq!(nearest_key("node.2.htp"), "node.2.http");
        assert_eq!(nearest_key("node.2.http.lissten"), "node.2.http.listen");
        assert_eq!(nearest_key("storag"), "storage");
        assert_eq!(nearest_key("auth.token"), "auth.tokens");
        assert_eq!(nearest_key("payment.account.eu.secretkey"), "payment.account.eu.secret_key");
        assert_eq!(nearest_key("payment.base"), "payment.base_url");
    }

    #[test]
    fn every_setting_is_found_by_its_own_key() {
        for setting in SETTINGS {
            let key = setting.key.replace('*', "7");
            assert_eq!(find_setting(&key).map(|found| found.key), Some(setting.key));
            assert!(!is_section(&key), "{key}");
        }
        assert!(is_section("node.7.http"));
        assert!(find_setting("node.7.http").is_none());
    }

    #[test]
    fn errors_and_example_config_list_every_event_type_and_kind_of_mail() {
        let example = include_str!("../../cluster.toml");
        let event_types = gateway::EventType::ALL.map(gateway::EventType::as_str);
        let mail_kinds = Kind::ALL.into_iter().filter(|kind| *kind != Kind::SignIn).map(Kind::name);
        for (key, comment, names) in [
            ("webhook.shop.events", "# Event types to deliver", event_types.to_vec()),
            ("mail.disabled", "# Kinds not to send", mail_kinds.collect()),
        ] {
            let (_, rest) = example.split_once(comment).expect(comment);
            let (documented, _) = rest.split_once(" = ").expect("a setting");
            for name in names {
                let quoted = format!("{name:?}");
                assert!(accepted_values(key).contains(&quoted), "the error for {key} omits {name}");
                assert!(documented.contains(&quoted), "cluster.toml omits {name} from {key}");
            }
        }
    }

    /// The values in the example file `cluster.toml`, including commented-out values, must match the
    /// defaults.
    #[test]
    fn example_config_matches_defaults() {
        let (mut section, mut checked) = (String::new(), 0);
        for line in include_str!("../../cluster.toml").lines() {
            let line = line.trim_start_matches("# ");
            let Ok(table) = line.parse::<toml::Table>() else { continue };
            let (key, value) = table.into_iter().next().unwrap_or_else(|| (String::new(), false.into()));
            if line.starts_with('[') {
                let name = line.trim_matches(['[', ']']);
                let is_list = SECTION_LISTS.iter().any(|list| list.path == name);
                section = if is_list { format!("{name}.x") } else { name.to_owned() };
                continue;
            }
            let Some(setting) = find_setting(&format!("{section}.{key}")) else { continue };
            if matches!(setting.default, Required | EMPTY_LIST | Derived(_)) {
                continue;
            }
            assert_eq!(serde_json::json!(value), setting.default_value(), "{section}.{key}");
            checked += 1;
        }
        assert!(checked > 30, "only {checked} defaults are documented");
    }
}
