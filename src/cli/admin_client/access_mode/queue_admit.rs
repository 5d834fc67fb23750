//! `flashsale queue admit`: lets the listed buyers skip the queue.

use std::path::{Path, PathBuf};

use api_model::request::AdmissionBody;
use catalog::buyers;
use catalog::text::Encoding;
use engine::limits::ADMIT_BUYERS_MAX;
use jiff::tz::TimeZone;
use serde_json::json;

use super::{GroupArgs, parse_time_flag};
use crate::admin_client::{ApiRequest, Error, input_file};
use crate::output;

/// Admits buyers now, whether or not they are waiting, for example for a presale.
///
/// These buyers do not count against the queue's --max-active limit. They can reserve as soon as the product
/// is on sale, even before the queue opens. All ids are validated before any is sent. If the command fails,
/// run it again.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    group: GroupArgs,
    /// The buyers' ids. Put `--` before an id that starts with a hyphen.
    #[arg(value_name = "BUYER", required_unless_present = "file", value_parser = buyers::parse_id)]
    buyers: Vec<String>,
    /// Read the ids from a list with one per line, or from a CSV file with a buyer_id column; - is stdin.
    #[arg(long, value_name = "FILE", conflicts_with = "buyers")]
    file: Option<PathBuf>,
    /// The header of the file's column of ids, if it is not buyer_id.
    #[arg(long, value_name = "HEADER", conflicts_with = "buyers")]
    column: Option<String>,
    /// The file's encoding, such as windows-1252, unless it is UTF-8 or has a byte order mark.
    #[arg(long, value_name = "NAME", requires = "file", value_parser = catalog::text::parse_encoding)]
    encoding: Option<&'static Encoding>,
    /// When the admissions end: 2030-11-27T10:00:00+01:00, a local time with --timezone, or `in 2h`. By
    /// default, they last for the queue's admission time. If the queue is not open yet, that time starts when
    /// it opens.
    #[arg(long, value_name = "TIME")]
    expires_at: Option<String>,
    /// The time zone of a time without a UTC offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
    /// Accept email addresses although buyers are known by the `sub` of an identity provider.
    #[arg(long)]
    force: bool,
    /// Print the ids that would be admitted, without contacting the cluster.
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let Args { group, timezone, .. } = args;
    let expires_at =
        args.expires_at.map(|text| parse_time_flag("--expires-at", &text, timezone.as_ref())).transpose()?;
    let buyer_ids = match &args.file {
        Some(path) => read_ids(path, args.column.as_deref(), args.encoding)?,
        None => buyers::without_duplicates(args.buyers),
    };
    if let Some(warning) = buyers::decimal_ids_warning(&buyer_ids) {
        output::print_note(format_args!("warning: {warning}"));
    }

    let buyer_count = buyer_ids.len();
    if args.dry_run {
        let json = || json!({ "group": group.name, "admitted": 0, "buyer_ids": buyer_ids }).to_string();
        output::print_line(if group.connection.json { json() } else { buyer_ids.join("\n") });
        return Ok(());
    }

    let api = group.connection.api_client()?;
    let mut admitted_count = 0;
    for chunk in buyer_ids.chunks(ADMIT_BUYERS_MAX) {
        let body = AdmissionBody {
            buyer_ids: chunk.to_vec(),
            expires_at: expires_at.clone(),
            force: args.force.then_some(true),
        };
        match api.call_with_backoff(ApiRequest::post(group.api_path("/queue/admissions"), body)).await {
            Ok(_) => admitted_count += chunk.len(),
            Err(error) if admitted_count == 0 => return Err(error),
            Err(error) => {
                return Err(Error::AdmissionIncomplete {
                    admitted: admitted_count,
                    total: buyer_count,
                    source: Box::new(error),
                });
            }
        }
    }

    if group.connection.json {
        output::print_json(&json!({ "group": group.name, "admitted": buyer_count }));
    } else {
        let noun = if buyer_count == 1 { "buyer" } else { "buyers" };
        output::print_line(format_args!("{}: admitted {buyer_count} {noun}", group.name));
    }
    Ok(())
}

fn read_ids(
    path: &Path,
    column: Option<&str>,
    encoding: Option<&'static Encoding>,
) -> Result<Vec<String>, Error> {
    let invalid = |reason: String| Error::Usage(format!("--file {}: {reason}", path.display()));
    let text = input_file::read_list(path, encoding).map_err(|error| invalid(error.to_string()))?;
    buyers::parse_file(&text, &buyers::BUYER_IDS, column).map_err(|error| invalid(error.to_string()))
}
