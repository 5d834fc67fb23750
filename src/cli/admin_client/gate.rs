//! `flashsale gate`: a waiting room in front of any site.

mod preview;
mod proxy_config;

use std::collections::BTreeSet;
use std::net::IpAddr;

use api_model::request::{Body, EvictionBody, GateBody};
use api_model::{GateJson, GateListJson, host_of, is_in_domain};
use clap::Subcommand;
use engine::GroupId;
use engine::types::gate::VisitorAddress;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::access_mode::queue::parse_admission_rate;
use super::table::{Table, render_labeled_values};
use super::time_flags::parse_time_flag;
use super::{ApiRequest, ConnectionArgs, Error, Nullable, url_path};
use crate::output;

/// Subcommands of `flashsale gate`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Creates a gate, or changes only the given settings. A list replaces the old one, and '' resets a list or a text.
    Set {
        #[command(flatten)]
        gate: GateArgs,
        #[command(flatten)]
        settings: Box<SettingArgs>,
    },
    /// Shows a gate's visitors and settings.
    Show(GateArgs),
    /// Lists all gates.
    List(ConnectionArgs),
    /// Stops admitting visitors who have no code. They can still join, and passes stay valid.
    Pause(GateArgs),
    /// Admits visitors again.
    Resume(GateArgs),
    /// Ends the places and passes of an address. `show` lists the largest.
    Evict {
        #[command(flatten)]
        gate: GateArgs,
        /// An IPv4 address or an IPv6 /48.
        address: String,
        /// Also add the address to --block-networks, so that it cannot come back.
        #[arg(long)]
        block: bool,
    },
    /// Deletes a gate, which opens its site to everyone.
    Delete(GateArgs),
    Config(proxy_config::Args),
    Preview(preview::Args),
}

#[derive(Debug, clap::Args)]
pub struct GateArgs {
    /// The gate's name, such as shop.
    name: GroupId,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Debug, clap::Args)]
pub struct SettingArgs {
    /// Where visitors reach the site, such as https://shop.example. A new gate needs it.
    #[arg(long, visible_alias = "origin", value_name = "URLS", value_delimiter = ',')]
    origins: Option<Vec<String>>,
    /// How many visitors use the site at the same time, up to 50000. A new gate needs it.
    #[arg(long, value_name = "N")]
    max_active: Option<u32>,
    /// The most visitors admitted per minute, or `off`. A new gate has no limit.
    #[arg(long, value_name = "N", value_parser = parse_admission_rate)]
    admit_per_minute: Option<Nullable<u32>>,
    /// How many visitors can wait, up to 2000000. A new gate uses the maximum.
    #[arg(long, value_name = "N")]
    max_waiting: Option<u32>,
    /// When the gate opens, such as '2030-05-01 10:00' or 'in 10m'. Those who come earlier are shuffled.
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// Until this time everyone passes. Without it, a future --opens-at closes the site now.
    #[arg(long, value_name = "TIME")]
    waiting_starts_at: Option<String>,
    /// The time zone of a time that has no offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
    /// A text for the waiting page.
    #[arg(long, value_name = "TEXT")]
    message: Option<String>,
    /// The paths that need a pass, with everything below them. A new gate protects /.
    #[arg(long, value_name = "PATHS", value_delimiter = ',')]
    protect: Option<Vec<String>>,
    /// The paths that need no pass, such as assets and payment callbacks.
    #[arg(long, value_name = "PATHS", value_delimiter = ',')]
    bypass: Option<Vec<String>>,
    /// The paths that end a pass, such as the thank-you page.
    #[arg(long, value_name = "PATHS", value_delimiter = ',')]
    exit: Option<Vec<String>>,
    /// How long a pass lasts without a request. A new gate uses 5m.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    idle_seconds: Option<u64>,
    /// How long a pass lasts at most. A new gate uses 1h.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    max_age_seconds: Option<u64>,
    /// The rate limit of one pass on each node. A new gate uses 600.
    #[arg(long, value_name = "N")]
    requests_per_minute: Option<u32>,
    /// The product group whose units left limit the visitors.
    #[arg(long)]
    group: Option<String>,
    /// How many visitors are admitted per unit left. A new gate uses 2.
    #[arg(long, value_name = "N")]
    visitors_per_unit: Option<u32>,
    /// Let newcomers pass during an outage. With --fail-open=false they wait, as at a new gate.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    fail_open: Option<bool>,
    /// The name on the waiting page. A new gate uses `shop.name`, or else the host.
    #[arg(long, value_name = "TEXT")]
    site_name: Option<String>,
    /// The rate on each node for crawlers and scripts without a pass, while there is room. A new gate uses 600.
    #[arg(long, value_name = "N", value_parser = parse_count_or_off)]
    guest_requests_per_minute: Option<Nullable<u32>>,
    /// Let everyone read /robots.txt and /.well-known/, as a new gate does.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    bypass_well_known: Option<bool>,
    /// The addresses and networks that need no pass, such as 203.0.113.0/24.
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',')]
    bypass_networks: Option<Vec<String>>,
    /// A request with this text in the header Flashsale-Bypass needs no pass.
    #[arg(long, value_name = "TEXT")]
    bypass_secret: Option<String>,
    /// The addresses and networks that get 403.
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',')]
    block_networks: Option<Vec<String>>,
    /// Let one turn cover all origins, as a new gate does.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    link_origins: Option<bool>,
    /// How long an absent visitor keeps their position, or `off` to skip nobody. A new gate uses 1h.
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds_or_off)]
    keep_place_seconds: Option<Nullable<u64>>,
    /// The percentage of the slots that one address gets without a challenge, or `off`. A new gate uses 10.
    #[arg(long, value_name = "N", value_parser = |text: &str| parse_count_or_off(text.trim_end_matches('%')))]
    challenge_percent: Option<Nullable<u32>>,
    /// The most places and passes of one address, or `off`. A new gate has no limit.
    #[arg(long, value_name = "N", value_parser = parse_count_or_off)]
    max_per_address: Option<Nullable<u32>>,
    /// Share one cookie among the origins at and below this domain, or `off`. Every other host below it gets the cookie too.
    #[arg(long, value_name = "DOMAIN")]
    cookie_domain: Option<String>,
    /// The most time that each visitor gains, once, when all fall silent together, or `off`. A new gate uses 1m.
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds_or_off)]
    silence_grace_seconds: Option<Nullable<u64>>,
    /// After how many missed turns a visitor loses their place, or `off`. A new gate uses 2.
    #[arg(long, value_name = "N", value_parser = parse_count_or_off)]
    max_missed_turns: Option<Nullable<u32>>,
    /// Count absent visitors toward --max-waiting and --max-per-address. A new gate does.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    count_absent: Option<bool>,
    /// The rate on each node for /robots.txt and /.well-known/, or `off`. A new gate uses 600.
    #[arg(long, value_name = "N", value_parser = parse_count_or_off)]
    well_known_requests_per_minute: Option<Nullable<u32>>,
    /// How many newcomers a node without a quorum lets pass per minute, or `off`. A new gate uses 600.
    #[arg(long, value_name = "N", value_parser = parse_count_or_off)]
    fail_open_per_minute: Option<Nullable<u32>>,
    /// End all places and passes if an open gate gets a new opening time.
    #[arg(long)]
    force: bool,
}

fn parse_or_off<T>(text: &str, parse: fn(&str) -> Result<T, String>) -> Result<Nullable<T>, String> {
    let text = text.trim();
    if text.is_empty() || text.eq_ignore_ascii_case("off") { Ok(None) } else { parse(text).map(Some) }
}

fn parse_count_or_off(text: &str) -> Result<Nullable<u32>, String> {
    parse_or_off(text, |text| {
        let count: u64 = text.parse().map_err(|_| "expected a whole number, or `off`")?;
        // The server refuses this too, and its error has the range.
        Ok(u32::try_from(count).unwrap_or(u32::MAX))
    })
}

fn parse_seconds_or_off(text: &str) -> Result<Nullable<u64>, String> {
    parse_or_off(text, |text| {
        catalog::time::parse_seconds(text).map_err(|error| format!("{error}, or `off`"))
    })
}

impl SettingArgs {
    fn into_changes(self) -> Result<GateBody, Error> {
        let text = |text: String| Some(text).filter(|text| !text.trim().is_empty());
        let text_or_off = |given: String| text(given).filter(|text| text != "off");
        let list = |items: Vec<String>| {
            Some(Vec::from_iter(items.into_iter().filter_map(text))).filter(|it| !it.is_empty())
        };
        let time = |flag, text: Option<String>| {
            text.map(|text| parse_time_flag(flag, &text, self.timezone.as_ref())).transpose()
        };

        Ok(GateBody {
            origins: self.origins.map(|origins| list(origins).unwrap_or_default()),
            max_active: self.max_active,
            admit_per_minute: self.admit_per_minute,
            max_waiting: self.max_waiting,
            opens_at: self.opens_at.map(|it| time("--opens-at", text(it))).transpose()?,
            waiting_starts_at: self
                .waiting_starts_at
                .map(|it| time("--waiting-starts-at", text_or_off(it)))
                .transpose()?,
            message: self.message.map(text),
            protect: self.protect.map(list),
            bypass: self.bypass.map(list),
            exit: self.exit.map(list),
            idle_seconds: self.idle_seconds,
            max_age_seconds: self.max_age_seconds,
            requests_per_minute: self.requests_per_minute,
            group: self.group.map(text),
            visitors_per_unit: self.visitors_per_unit,
            fail_open: self.fail_open,
            site_name: self.site_name.map(text),
            guest_requests_per_minute: self.guest_requests_per_minute,
            bypass_well_known: self.bypass_well_known,
            bypass_networks: self.bypass_networks.map(list),
            bypass_secret: self.bypass_secret.map(text_or_off),
            block_networks: self.block_networks.map(list),
            link_origins: self.link_origins,
            keep_place_seconds: self.keep_place_seconds,
            challenge_percent: self.challenge_percent,
            max_per_address: self.max_per_address,
            cookie_domain: self.cookie_domain.map(text_or_off),
            silence_grace_seconds: self.silence_grace_seconds,
            max_missed_turns: self.max_missed_turns,
            count_absent: self.count_absent,
            well_known_requests_per_minute: self.well_known_requests_per_minute,
            fail_open_per_minute: self.fail_open_per_minute,
            force: self.force.then_some(true),
            ..GateBody::default()
        })
    }
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Set { gate, settings } => change(gate, settings.into_changes()?).await,
        Command::Pause(gate) => change(gate, GateBody { paused: Some(true), ..GateBody::default() }).await,
        Command::Resume(gate) => change(gate, GateBody { paused: Some(false), ..GateBody::default() }).await,
        Command::Show(gate) => {
            gate.connection.call_and_print(ApiRequest::get(path(&gate.name)), format_gate).await
        }
        Command::List(connection) => {
            connection.call_and_print(ApiRequest::get("/v1/gates"), format_gates).await
        }
        Command::Delete(gate) => delete(gate).await,
        Command::Evict { gate, address, block } => evict(gate, &address, block).await,
        Command::Config(args) => proxy_config::run(args).await,
        Command::Preview(args) => preview::run(args),
    }
}

fn path(name: &str) -> String {
    format!("/v1/gates/{}", url_path::encode_segment(name))
}

async fn delete(GateArgs { name, connection }: GateArgs) -> Result<(), Error> {
    // The list only serves the note, so the deletion does not depend on it.
    let listed = connection.api_client()?.call(ApiRequest::get("/v1/gates")).await;
    let gates =
        listed.and_then(|reply| reply.json()).map_or_else(|_| Vec::new(), |GateListJson { data }| data);
    let (deleted, others): (Vec<_>, Vec<_>) = gates.into_iter().partition(|gate| gate.name == *name);

    let text = |gate: GateJson| format!("deleted the gate {}; its site is open to everyone", gate.name);
    connection.call_and_print(ApiRequest::delete(path(&name)), text).await?;

    let shares_host = |other: &&GateJson| deleted.iter().any(|gate| gate.origins == other.origins);
    for GateJson { name: other, .. } in others.iter().filter(shares_host) {
        output::print_note(format_args!(
            "the gate {other} still protects its own paths of this host; to cover those of {name}, change its \
             --protect and --bypass"
        ));
    }
    Ok(())
}

async fn evict(GateArgs { name, connection }: GateArgs, address: &str, block: bool) -> Result<(), Error> {
    let eviction =
        || ApiRequest::post(path(&name) + "/evictions", EvictionBody { address: address.to_owned() });
    if block {
        // The first eviction checks the address. The second removes those who joined before the block.
        let api = connection.api_client()?;
        let mut gate: GateJson = api.call(eviction()).await?.json()?;
        let first = address.trim().split('/').next().unwrap_or_default().trim_matches(['[', ']']);
        let evicted = first
            .parse::<IpAddr>()
            .map_or_else(|_| address.to_owned(), |it| VisitorAddress::from(it).to_string());
        gate.block_networks.retain(|network| network.trim_end_matches("/32") != evicted);
        gate.block_networks.push(evicted);
        api.call(ApiRequest::put(path(&name), gate)).await?;
    }
    connection.call_and_print(eviction(), format_gate).await
}

fn is_future(time: Option<&str>) -> bool {
    time.and_then(|time| time.parse::<Timestamp>().ok()).is_some_and(|time| time > Timestamp::now())
}

/// The gate's `revision` keeps this from undoing a concurrent change.
async fn change(GateArgs { name, connection }: GateArgs, changes: GateBody) -> Result<(), Error> {
    let can_create = changes.origins.is_some() && changes.max_active.is_some();
    let old: Value = match connection.api_client()?.call(ApiRequest::get(path(&name))).await {
        Err(Error::Refused { status: 404, .. }) if can_create => json!({ "revision": 0 }),
        Err(Error::Refused { status: 404, .. }) => {
            return Err(Error::Usage(format!(
                "there is no gate {name}; `gate set` creates it with --origins and --max-active"
            )));
        }
        reply => reply?.json()?,
    };

    // The gate stays JSON, so that the settings of a newer server are kept.
    let mut new = old.clone();
    for (field, value) in changes.to_json() {
        new[field] = value;
    }

    let is_proxy_outdated = old["revision"] != 0
        && ["origins", "fail_open", "cookie_domain"].iter().any(|field| old[field] != new[field]);
    let is_scheduled = is_future(changes.opens_at.flatten().as_deref());
    let is_without_returns = old["revision"] != 0 && new["keep_place_seconds"].is_null();
    connection.call_and_print(ApiRequest::put(path(&name), &new), format_gate).await?;

    if is_scheduled && !is_future(new["waiting_starts_at"].as_str()) {
        output::print_note(
            "visitors wait from now until the opening; --waiting-starts-at keeps the site open longer",
        );
    }
    if changes.paused == Some(true) && is_future(new["waiting_starts_at"].as_str()) {
        output::print_note(
            "everyone passes until the waiting starts; to close the site now, set --waiting-starts-at off",
        );
    }
    if is_scheduled && new["admit_per_minute"].is_null() {
        output::print_note("all slots fill at once at the opening; --admit-per-minute spreads the entries");
    }
    if (changes.origins.is_some() || changes.cookie_domain.is_some()) && has_several_cookies(&new) {
        output::print_note(
            "each host has its own cookie, so while the site is full, a pass holder's page cannot load images or \
             scripts from another of the origins; --cookie-domain shares one cookie among the hosts of a domain",
        );
    }
    if changes.group.flatten().is_some() && is_without_returns {
        output::print_note(
            "a buyer who pays for longer than the idle time cannot return once the group is sold out; \
             --keep-place-seconds lets them",
        );
    }
    if is_proxy_outdated {
        output::print_note(
            "the proxy's configuration depends on this change; print it again with `gate config`",
        );
    }
    Ok(())
}

/// Returns whether a browser keeps more than one cookie for the origins of a gate, as the operator typed them.
fn has_several_cookies(gate: &Value) -> bool {
    let normalized = |text: &Value| Some(text.as_str()?.trim().trim_matches(['.', '/']).to_lowercase());
    let domain = normalized(&gate["cookie_domain"]);
    let origins = gate["origins"].as_array().into_iter().flatten().filter_map(normalized);

    let scopes = origins.map(|origin| match &domain {
        Some(domain) if is_in_domain(&origin, domain) => domain.clone(),
        _ => host_of(&origin).to_owned(),
    });
    BTreeSet::from_iter(scopes).len() > 1
}

fn format_gate(gate: GateJson) -> String {
    let status = &gate.status;
    let list = |items: &[String]| (!items.is_empty()).then(|| items.join(", "));
    let units = status.units_left.map_or("not read yet".to_owned(), |units| format!("{units} left"));
    let state = if is_future(gate.waiting_starts_at.as_deref()) {
        "everyone passes until the waiting starts".to_owned()
    } else {
        status.state.to_string()
    };
    let largest = Vec::from_iter(
        status
            .largest_addresses
            .iter()
            .map(|it| format!("{} ({} active, {} waiting)", it.address, it.active, it.waiting)),
    );
    let mut bypass = [gate.bypass, gate.bypass_networks].concat();
    let up_to =
        |rate: Option<u32>| rate.map(|rate| format!(" (up to {rate} per minute)")).unwrap_or_default();
    let well_known = format!("well-known files{}", up_to(gate.well_known_requests_per_minute));
    bypass.extend(gate.bypass_well_known.then_some(well_known));
    bypass.extend(status.has_bypass_secret.then(|| "the secret header".to_owned()));
    let outage = if gate.fail_open {
        format!("newcomers pass{}", up_to(gate.fail_open_per_minute))
    } else {
        "newcomers wait".to_owned()
    };
    let counted = if gate.count_absent { ", counted toward the limits" } else { "" };

    let rows = [
        ("gate", Some(gate.name)),
        ("origins", list(&gate.origins)),
        ("cookie domain", gate.cookie_domain),
        ("state", Some(state)),
        ("waiting", Some(format!("{} of at most {}", status.waiting, gate.max_waiting))),
        (
            "absent",
            gate.keep_place_seconds.map(|secs| format!("{}, kept for {secs} s{counted}", status.absent)),
        ),
        ("missed turns", gate.max_missed_turns.map(|count| format!("{count} end a place"))),
        ("silence grace", gate.silence_grace_seconds.map(|secs| format!("up to {secs} s"))),
        (
            "active",
            Some(format!("{} of {}, and {} by code", status.active, status.slots, status.active_by_code)),
        ),
        (
            "admitted",
            Some(format!(
                "{}, and {} by code, and {} by failing open",
                status.admitted_total, status.admitted_by_code_total, status.failed_open_total
            )),
        ),
        ("largest", list(&largest)),
        ("max active", Some(gate.max_active.to_string())),
        ("rate", gate.admit_per_minute.map(|rate| format!("{rate} per minute"))),
        ("waiting starts", gate.waiting_starts_at),
        ("opens at", gate.opens_at),
        ("site name", gate.site_name),
        ("message", gate.message),
        ("protect", list(&gate.protect).or_else(|| Some("nothing".to_owned()))),
        ("bypass", list(&bypass)),
        ("block", list(&gate.block_networks)),
        ("guests", gate.guest_requests_per_minute.map(|rate| format!("{rate} requests per minute"))),
        ("challenge", gate.challenge_percent.map(|share| format!("an address with {share}% of the slots"))),
        ("per address", gate.max_per_address.map(|count| format!("at most {count}"))),
        ("exit", list(&gate.exit)),
        (
            "pass",
            Some(format!(
                "idle after {} s, at most {} s, {} requests per minute",
                gate.idle_seconds, gate.max_age_seconds, gate.requests_per_minute
            )),
        ),
        (
            "stock",
            gate.group.map(|group| format!("{group}: {units}, {} visitors per unit", gate.visitors_per_unit)),
        ),
        ("in an outage", Some(outage)),
    ];
    render_labeled_values(rows.into_iter().filter_map(|(label, value)| Some((label, value?))))
}

fn format_gates(gates: GateListJson) -> String {
    let mut table = Table::new(["gate", "state", "waiting", "active", "slots", "origins"]);
    for GateJson { name, origins, status, .. } in gates.data {
        table.push_row([
            &name,
            &status.state,
            &status.waiting,
            &status.active,
            &status.slots,
            &origins.join(","),
        ]);
    }
    table.render()
}
