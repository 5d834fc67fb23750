//! `flashsale sink` shows how far event delivery has progressed for each webhook and sink, and replays events
//! to them.

use std::time::Duration;

use api_model::request::EventReplayBody;
use api_model::{ReplayJson, SinkList, SinkShardStatus, SinkStatus};
use clap::Subcommand;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::table::Table;
use super::{ApiRequest, ConnectionArgs, Error, url_path};
use crate::output;

/// Subcommands of `flashsale sink`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows how far each webhook and sink is behind, and why delivery fails.
    Status {
        /// Exit with status 1 if delivery to any webhook or sink is failing.
        #[arg(long)]
        check: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Moves a webhook's or sink's delivery position, to deliver events again or to skip them.
    ///
    /// Only `--from now` skips undelivered events. With `--from oldest`, a PostgreSQL sink is refilled from
    /// the cluster's current data.
    Replay {
        /// The name of the webhook or sink.
        name: String,
        /// The first event to deliver: `oldest`, `now`, a time, or an age such as `2h-ago`.
        #[arg(long, value_name = "POSITION")]
        from: String,
        /// The time zone, such as Europe/Berlin, to use if `--from` is a time without an offset.
        #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
        timezone: Option<TimeZone>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Status { check, connection } => {
            let response = connection.api_client()?.call(ApiRequest::get("/v1/sinks")).await?;
            let json = response.raw_body.clone();
            let list = response.json::<SinkList>()?;
            let is_failing =
                |sink: &&SinkStatus| sink.shards.iter().any(|shard| delivery_problem(shard).is_some());
            let names =
                Vec::from_iter(list.sinks.iter().filter(is_failing).map(|sink| &*sink.name)).join(", ");
            output::print_line(if connection.json { json } else { format_status(list) });
            if check && !names.is_empty() { Err(Error::DeliveryFailing { names }) } else { Ok(()) }
        }
        Command::Replay { name, from, timezone, connection } => {
            let from = parse_replay_position(&from, timezone.as_ref(), Timestamp::now())
                .map_err(|reason| Error::Usage(format!("--from: {reason}")))?;
            let path = format!("/v1/sinks/{}/replay", url_path::encode_segment(&name));
            let render = |ReplayJson { name, events }| {
                format!("{name} continues from {from}, {events} events behind; see `flashsale sink status`")
            };
            connection
                .call_and_print(ApiRequest::post(path, EventReplayBody { from: from.clone() }), render)
                .await
        }
    }
}

/// Converts `--from` to the API's `oldest`, `now` or RFC 3339 time.
fn parse_replay_position(text: &str, zone: Option<&TimeZone>, now: Timestamp) -> Result<String, String> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("oldest") || text.eq_ignore_ascii_case("now") {
        return Ok(text.to_ascii_lowercase());
    }
    super::time_flags::warn_if_surprising("--from", text, zone);
    let age = text.strip_suffix("ago").unwrap_or(text).trim_end_matches([' ', '-']);
    // Reject a bare 0, because a user could mean either the oldest event or now.
    let time = match api_model::parse_duration(age).filter(|_| age != "0") {
        Some(age) => now.checked_sub(age).and_then(|time| Timestamp::from_second(time.as_second())).unwrap_or(Timestamp::UNIX_EPOCH),
        None => catalog::time::parse(text, zone).map_err(|error| match error {
            catalog::time::Error::Invalid(_) => format!(
                "{text:?} is not a position; use oldest, now, a time like 2030-11-27T10:00:00+01:00 or an age \
                 like 2h-ago"
            ),
            error => error.to_string(),
        })?,
    };
    Ok(time.max(Timestamp::UNIX_EPOCH).to_string())
}

fn format_status(SinkList { sinks }: SinkList) -> String {
    if sinks.is_empty() {
        return "no webhooks or sinks are configured".to_owned();
    }

    let mut summary_table = Table::new(["name", "type", "state", "events behind", "time behind", "missed"]);
    let mut problem_table = Table::new(["name", "shard", "failures", "error"]);
    let mut has_problems = false;
    for SinkStatus { name, kind, lag_events, lag_seconds, missed_events, shards } in &sinks {
        let mut state = if *lag_events == 0 { "up to date" } else { "delivering" };
        for (shard, problem) in shards.iter().filter_map(|shard| Some((shard, delivery_problem(shard)?))) {
            state = "failing";
            has_problems = true;
            problem_table.push_row([name, &shard.shard, &shard.failures, &problem]);
        }
        let lag = Duration::try_from_secs_f64(lag_seconds.round()).unwrap_or_default();
        summary_table.push_row([
            name,
            kind,
            &state,
            lag_events,
            &api_model::format_duration(lag),
            missed_events,
        ]);
    }

    if has_problems {
        format!("{}\n\n{}", summary_table.render(), problem_table.render())
    } else {
        summary_table.render()
    }
}

fn delivery_problem(shard: &SinkShardStatus) -> Option<&str> {
    shard.error.as_deref().or(shard.leader.is_none().then_some("the shard has no leader"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_converted_for_the_api() {
        let now = "2030-11-27T12:00:00Z".parse().expect("a time");
        for (text, expected) in [
            ("Oldest", "oldest"),
            ("now", "now"),
            ("2h-ago", "2030-11-27T10:00:00Z"),
            ("2 hours ago", "2030-11-27T10:00:00Z"),
            ("1d 30m", "2030-11-26T11:30:00Z"),
            ("100y-ago", "1970-01-01T00:00:00Z"),
            ("2030-11-27T10:00:00+01:00", "2030-11-27T09:00:00Z"),
        ] {
            assert_eq!(parse_replay_position(text, None, now).as_deref(), Ok(expected), "{text}");
        }
        for (text, remedy) in
            [("0", "2h-ago"), ("600", "2h-ago"), ("ago", "2h-ago"), ("2030-11-27", "--timezone")]
        {
            assert!(
                parse_replay_position(text, None, now).is_err_and(|reason| reason.contains(remedy)),
                "{text}"
            );
        }
    }
}
