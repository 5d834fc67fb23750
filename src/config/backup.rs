//! The `[backup]` section, and the locations of backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::Url;
use serde::Deserialize;

use super::deserializers::{duration, is_host_name};
use super::outbound_connections::{OutboundConfig, read_outbound};
use super::untyped_settings::RawSettings;
use super::{Error, NodeSection, Secret, file_and_env};

const KEEP_ALL_KEY: &str = "backup.keep_all";
const URL_KEY: &str = "backup.url";
const DAY_MS: u64 = 86_400_000;

#[derive(Clone, Debug)]
pub struct BackupConfig {
    pub location: Location,
    pub interval: Duration,
    pub retention: Retention,
}

#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// The age up to which hourly and daily backups are kept.
    pub keep: Duration,
    /// The age up to which every backup is kept.
    pub keep_all: Duration,
}

#[derive(Clone, Debug)]
pub enum Location {
    Directory(PathBuf),
    S3(Box<S3Location>),
}

#[derive(Clone, Debug)]
pub struct S3Location {
    pub bucket: String,
    /// Empty, or ends with a slash.
    pub prefix: String,
    pub endpoint: Url,
    pub region: String,
    pub access_key_id: Secret,
    pub secret_access_key: Secret,
    pub session_token: Option<Secret>,
    pub outbound: OutboundConfig,
}

#[derive(Deserialize)]
struct BackupSection {
    url: Option<String>,
    #[serde(deserialize_with = "duration::<_, 100, { 7 * DAY_MS }>")]
    interval: Duration,
    #[serde(deserialize_with = "duration::<_, 1_000, { 3_660 * DAY_MS }>")]
    keep: Duration,
    #[serde(deserialize_with = "duration::<_, 0, { 7 * DAY_MS }>")]
    keep_all: Duration,
    endpoint: Option<String>,
    region: Option<String>,
    access_key_id: Option<Secret>,
    secret_access_key: Option<Secret>,
}

pub(super) fn read_section(
    settings: &RawSettings,
    nodes: &[NodeSection],
) -> Result<Option<BackupConfig>, Error> {
    if !settings.is_set("backup") {
        return Ok(None);
    }

    let section: BackupSection = settings.parse_section("backup")?;
    let url = section.url.as_deref().ok_or_else(|| settings.missing_key_error(URL_KEY, "backup"))?;
    let rejected = |reason: &str| settings.error_at(URL_KEY, format!("`{URL_KEY}`: {reason}"));
    let location = section.locate(url, settings.base_dir(), read_outbound(settings)?).map_err(rejected)?;
    if matches!(&location, Location::Directory(dir) if nodes.iter().any(|node| dir.starts_with(&node.data_dir)))
    {
        return Err(rejected(
            "backups inside a node's data directory would be lost with it; use another disk",
        ));
    }

    let BackupSection { interval, keep, keep_all, .. } = section;
    if keep_all > keep && settings.is_set(KEEP_ALL_KEY) {
        let reason = format!(
            "`{KEEP_ALL_KEY}` is longer than `backup.keep`, after which backups are deleted; raise that"
        );
        return Err(settings.error_at(KEEP_ALL_KEY, reason));
    }
    Ok(Some(BackupConfig { location, interval, retention: Retention { keep, keep_all } }))
}

impl Location {
    /// Resolves a command's `--from`, which defaults to the `backup.url` in `config_path`. That file also
    /// provides the access to S3. Its other secrets are not needed.
    pub fn from_args(from: Option<&Path>, config_path: Option<&Path>) -> Result<Location, String> {
        let read = || -> Result<_, Error> {
            let settings = config_path.map(file_and_env::read_settings).transpose()?.unwrap_or_default();
            Ok((settings.parse_section::<BackupSection>("backup")?, read_outbound(&settings)?, settings))
        };
        let (section, outbound, settings) = read().map_err(|error| error.to_string())?;
        let location = match (from, &section.url) {
            (Some(path), _) if path.exists() => Ok(Location::Directory(path.to_owned())),
            (Some(url), _) => section.locate(&url.to_string_lossy(), Path::new(""), outbound),
            (None, Some(url)) => section.locate(url, settings.base_dir(), outbound),
            (None, None) => Err("pass --from, or --config with a file that has a [backup] section"),
        };
        location.map_err(|reason| format!("cannot locate the backups: {reason}"))
    }
}

impl BackupSection {
    /// Parses a directory or URL. Errors do not quote it, because it may contain a misplaced secret.
    fn locate(
        &self,
        text: &str,
        base_dir: &Path,
        outbound: OutboundConfig,
    ) -> Result<Location, &'static str> {
        const EXPECTED: &str = "expected a directory or s3://BUCKET/PREFIX, without credentials; a server's address \
                                belongs in `backup.endpoint` or AWS_ENDPOINT_URL";
        let text = text.trim();
        let path = match text.split_once(":/") {
            None if !text.is_empty() => return Ok(Location::Directory(base_dir.join(text))),
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("file") => {
                let path = Url::parse(text).ok().and_then(|url| url.to_file_path().ok());
                return path.map(Location::Directory).ok_or(EXPECTED);
            }
            Some((scheme, path)) if scheme.eq_ignore_ascii_case("s3") && !path.contains(['?', '@']) => path,
            _ => return Err(EXPECTED),
        };

        let mut segments = path.split('/').filter(|segment| !segment.is_empty());
        if segments.clone().any(|segment| matches!(segment, "." | "..")) {
            return Err(EXPECTED);
        }
        let bucket = segments.next().filter(|bucket| is_host_name(bucket)).ok_or(EXPECTED)?.to_owned();

        let region = self.region.clone().or_else(|| first_env(["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = Some(region.unwrap_or_else(|| "us-east-1".to_owned())).filter(|name| is_host_name(name));
        let region = region.ok_or("`backup.region` or AWS_REGION must be a name such as eu-west-1")?;
        let endpoint =
            self.endpoint.clone().or_else(|| first_env(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        let endpoint = parse_endpoint(&endpoint.unwrap_or_else(|| format!("s3.{region}.amazonaws.com")))
            .ok_or("`backup.endpoint` or AWS_ENDPOINT_URL must be an https:// or http:// URL without credentials")?;

        let from_env = |name| Secret::resolve_free_text(&format!("env:AWS_{name}"), base_dir).ok();
        // A key's id, secret and token belong together, so the environment never completes a configured key.
        let credentials = match (self.access_key_id.clone(), self.secret_access_key.clone()) {
            (None, None) => ["ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"].map(from_env),
            (id, secret) => [id, secret, None],
        };
        let [Some(access_key_id), Some(secret_access_key), session_token] = credentials else {
            return Err("S3 needs both `backup.access_key_id` and `backup.secret_access_key`, or both \
                        AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
        };

        let prefix = segments.flat_map(|segment| [segment, "/"]).collect();
        Ok(Location::S3(Box::new(S3Location {
            bucket,
            prefix,
            endpoint,
            region,
            access_key_id,
            secret_access_key,
            session_token,
            outbound,
        })))
    }
}

fn first_env(names: [&str; 2]) -> Option<String> {
    names.into_iter().filter_map(super::env_var).find(|value| !value.is_empty())
}

/// Providers often show their endpoint without a scheme, which means HTTPS.
fn parse_endpoint(text: &str) -> Option<Url> {
    let scheme = if text.contains("://") { "" } else { "https://" };
    let url = Url::parse(&format!("{scheme}{}", text.trim())).ok()?;
    (matches!(url.scheme(), "http" | "https") && !text.contains(['@', '?', '#'])).then_some(url)
}
