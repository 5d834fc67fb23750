//! Converts the body of `PUT /v1/gates/{name}`.

use std::net::IpAddr;

use api_model::is_in_domain;
use api_model::request::{Body, GateBody, Valid};
use engine::access::QueueSettings;
use engine::types::gate::{GateAction, GatePutExtension, GateSettings};
use engine::types::gate_options::GateOption;
use engine::types::text::UrlPart;
use ipnet::IpNet;
use url::{Host, Url};

use super::local::hash_secret;
use super::paths::Pattern;
use crate::http::problem::Problem;
use crate::http::time;

const EXPECTED_ORIGIN: &str = "a scheme and a host without a path or `*`, like \"https://shop.example\"";
const EXPECTED_NETWORK: &str = "an address or a network, like \"203.0.113.7\" or \"2001:db8::/48\"";
const EXPECTED_PATH: &str = "a path of up to 200 characters that starts with `/` and has no `//`, `..`, `**` or `;`, like \
                             \"/checkout\", \"/*/cart\" or \"/?wc-api=stripe\"";

pub(super) fn to_action(body: Valid<GateBody>) -> Result<GateAction, Problem> {
    let origins = parse_list("origins", &body.origins, EXPECTED_ORIGIN, parse_origin)?;
    let extension = GatePutExtension { options: to_options(&body, &origins)?, skips_default_options: false };

    let paths = |name, texts: Vec<String>| parse_list(name, &texts, EXPECTED_PATH, parse_path);
    let settings = Box::new(GateSettings {
        origins,
        protected_paths: paths("protect", body.protect.flatten().unwrap_or_else(|| vec!["/".to_owned()]))?,
        bypassed_paths: paths("bypass", body.bypass.flatten().unwrap_or_default())?,
        exit_paths: paths("exit", body.exit.flatten().unwrap_or_default())?,
        pass_duration_max: body.max_age_seconds,
        requests_per_minute: body.requests_per_minute,
        group: body.group.flatten(),
        visitors_per_unit: body.visitors_per_unit,
        fails_open: body.fail_open,
    });

    // `/` is easily mistaken for the home page alone, but matches every path.
    for (name, paths) in [("bypass", &settings.bypassed_paths), ("exit", &settings.exit_paths)] {
        if let Some(index) = paths.iter().position(|path| path.trim_matches(['/', '*', '?']).is_empty()) {
            let expected =
                "a longer path, because `/` covers the whole site; to protect only a part, set `protect`";
            return Err(Problem::invalid_field(&format!("{name}[{index}]"), expected));
        }
    }
    if let Some(index) = settings.bypassed_paths.iter().position(|it| settings.protected_paths.contains(it)) {
        return Err(Problem::invalid_field(&format!("bypass[{index}]"), "a path that is not in `protect`"));
    }

    let queue = QueueSettings {
        max_active: body.max_active,
        admit_per_minute: body.admit_per_minute.flatten(),
        admission_duration: body.idle_seconds,
        opens_at: body.opens_at.flatten(),
        max_waiting: body.max_waiting,
        paused: body.paused,
        message: body.message.flatten(),
    };
    Ok(GateAction::Put { queue, settings, extension, if_revision: body.revision, force: body.force })
}

/// Returns the first setting that needs the visitors' addresses.
pub(super) fn setting_for_addresses(body: &Valid<GateBody>) -> Option<&'static str> {
    let has_any = |list: &Option<Option<Vec<String>>>| list.iter().flatten().any(|it| !it.is_empty());
    let settings = [
        ("bypass_networks", has_any(&body.bypass_networks)),
        ("block_networks", has_any(&body.block_networks)),
        ("max_per_address", body.max_per_address.flatten().is_some()),
    ];
    settings.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
}

/// Returns the settings that are kept if they are omitted.
fn to_options(body: &Valid<GateBody>, origins: &[UrlPart]) -> Result<Vec<GateOption>, Problem> {
    let opening = body.opens_at.flatten();
    let is_start_valid = opening <= Some(time::now()) || body.waiting_starts_at.flatten() <= opening;
    GateBody::check_field("waiting_starts_at", is_start_valid)?;

    let options = [
        body.guest_requests_per_minute.map(GateOption::GuestRequestsPerMinute),
        body.keep_place_seconds.map(GateOption::KeepPlaceFor),
        body.challenge_percent.map(GateOption::ChallengePercent),
        body.max_per_address.map(GateOption::VisitorsPerAddressMax),
        body.silence_grace_seconds.map(GateOption::SilenceGrace),
        body.max_missed_turns.map(GateOption::MissedTurnsMax),
        body.well_known_requests_per_minute.map(GateOption::WellKnownRequestsPerMinute),
        body.fail_open_per_minute.map(GateOption::FailOpenPerMinute),
        body.count_absent.map(GateOption::CountsAbsent),
        body.bypass_well_known.map(GateOption::BypassesWellKnown),
        body.link_origins.map(GateOption::LinksOrigins),
        body.site_name.clone().map(GateOption::SiteName),
        body.waiting_starts_at.map(GateOption::WaitingStartsAt),
    ];
    let mut options = Vec::from_iter(options.into_iter().flatten());

    if let Some(secret) = &body.bypass_secret {
        options.push(GateOption::BypassSecretHash(secret.as_ref().map(|it| hash_secret(it.as_bytes()))));
    }

    let networks = |name, texts: &Option<Vec<String>>, parse| {
        parse_list(name, texts.as_deref().unwrap_or_default(), EXPECTED_NETWORK, parse)
    };
    if let Some(texts) = &body.bypass_networks {
        options.push(GateOption::BypassedNetworks(networks("bypass_networks", texts, |it| {
            network_text(it, 128)
        })?));
    }
    // A device can choose any address of its /64.
    if let Some(texts) = &body.block_networks {
        options
            .push(GateOption::BlockedNetworks(networks("block_networks", texts, |it| network_text(it, 64))?));
    }

    if let Some(text) = &body.cookie_domain {
        let parse =
            |text| parse_cookie_domain(text, origins).ok_or_else(|| GateBody::invalid_field("cookie_domain"));
        options.push(GateOption::CookieDomain(text.as_deref().map(parse).transpose()?));
    }
    Ok(options)
}

fn parse_list(
    name: &str,
    texts: &[String],
    expected: &str,
    parse: fn(&str) -> Option<UrlPart>,
) -> Result<Vec<UrlPart>, Problem> {
    let invalid = |index| Problem::invalid_field(&format!("{name}[{index}]"), expected);
    texts.iter().enumerate().map(|(index, text)| parse(text).ok_or_else(|| invalid(index))).collect()
}

pub(super) fn parse_network(text: &str) -> Option<IpNet> {
    let address = text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    address.map(|it| it.to_canonical().into()).or_else(|| text.parse().ok())
}

fn network_text(text: &str, prefix_len_max: u8) -> Option<UrlPart> {
    let network = parse_network(text)?;
    let network = IpNet::new(network.addr(), network.prefix_len().min(prefix_len_max)).ok()?;
    network.trunc().to_string().parse().ok()
}

fn parse_path(text: &str) -> Option<UrlPart> {
    Pattern::parse(text).and(text.parse().ok())
}

/// Returns the origin as a browser writes it. It has no character that means anything in a proxy's configuration.
fn parse_origin(text: &str) -> Option<UrlPart> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    let origin = url.origin().ascii_serialization();
    let is_plain = origin.chars().all(|c| c.is_ascii_alphanumeric() || ":/.-_[]".contains(c));
    origin.parse().ok().filter(|_| is_plain && url.as_str().strip_suffix('/') == Some(&origin))
}

/// Refuses a domain for which browsers would store no cookie, as far as that is known without a list of public suffixes.
fn parse_cookie_domain(text: &str, origins: &[UrlPart]) -> Option<UrlPart> {
    let Ok(Host::Domain(domain)) = Host::parse(text.strip_prefix('.').unwrap_or(text)) else { return None };
    let labels = Vec::from_iter(domain.split('.'));
    let is_country_suffix = matches!(labels[..], ["co" | "com" | "org", country] if country.len() == 2);
    if labels.len() < 2 || labels.contains(&"") || is_country_suffix {
        return None;
    }

    // An origin without HTTPS can neither read nor replace the cookie of one with it.
    let covered = origins.iter().filter(|origin| is_in_domain(origin, &domain));
    let mut are_secure = covered.map(|origin| origin.starts_with("https:"));
    let first = are_secure.next()?;
    domain.parse().ok().filter(|_| are_secure.all(|is_secure| is_secure == first))
}
