//! `flashsale code`: access codes. They are generated here, because the cluster stores only their hashes.

use std::io::{self, Write};
use std::path::PathBuf;

use api_model::request::{Body, CodeCheckBody, CodeListBody, CodeSetBody};
use api_model::{CodeJson, CodeSetJson, CodeSetListJson};
use catalog::buyers;
use catalog::codes::CodeList;
use catalog::text::Encoding;
use clap::Subcommand;
use engine::limits::CODES_PER_COMMAND;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::access_mode::GroupArgs;
use super::table::{self, Table};
use super::time_flags::parse_time_flag;
use super::{ApiClient, ApiRequest, Error, Nullable, input_file, product_path, url_path};
use crate::output;

/// Without 0, O, 1 and I, which people confuse. Twelve of them have 60 bits.
const ALPHABET: &[u8; 32] = b"23456789ABCDEFGHJKLMNPQRSTUVWXYZ";
/// Shorter codes get a warning.
const GUESSABLE_LENGTH_MAX: usize = 7;

/// Subcommands of `flashsale code`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Generates codes and prints them, one per line. Keep them: the cluster cannot show them again.
    Create {
        #[command(flatten)]
        set: SetArgs,
        /// How many codes to generate. With 0, it changes the given terms of an existing set instead.
        #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(..=2_000_000))]
        count: u32,
    },
    /// Adds codes of your own. If the command fails, run it again.
    Import {
        #[command(flatten)]
        set: SetArgs,
        #[command(flatten)]
        codes: CodeArgs,
    },
    /// Lists a group's sets of codes, with their terms and uses.
    List(GroupArgs),
    /// Shows a code's set, and whether it can be used.
    Check {
        #[command(flatten)]
        group: GroupArgs,
        code: String,
    },
    /// Revokes codes, or deletes a whole set. Holds and orders stay.
    Revoke {
        #[command(flatten)]
        group: GroupArgs,
        /// Delete this set with all its codes.
        #[arg(long, value_name = "NAME", conflicts_with_all = ["codes", "file"])]
        set: Option<String>,
        #[command(flatten)]
        codes: CodeArgs,
    },
}

/// A set and its terms.
#[derive(Debug, clap::Args)]
pub struct SetArgs {
    #[command(flatten)]
    group: GroupArgs,
    /// The name of the set of codes, such as fan-club. All its codes have the same terms.
    #[arg(value_name = "SET")]
    set: String,
    /// Admit a code's holder ahead of the queue; `--skip-queue=false` turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    skip_queue: Option<bool>,
    /// The hidden products that a code unlocks, separated by commas, or none.
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    unlock: Vec<String>,
    /// Let staff buy before the sale opens; `--trial=false` turns it off. The units of an order in test mode go
    /// back on sale.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    trial: Option<bool>,
    /// How many orders each code allows, or unlimited [default: 1].
    #[arg(long, value_name = "N", value_parser = parse_uses)]
    max_uses: Option<Nullable<u32>>,
    /// Return the use of an order that is refunded and restocked; `--reusable-after-refund=false` turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    reusable_after_refund: Option<bool>,
    /// When the codes start to work: 2030-11-27T10:00:00+01:00, a local time with --timezone, `in 2h` or `now`.
    #[arg(long, value_name = "TIME")]
    valid_from: Option<String>,
    /// When the codes stop working, or `never`.
    #[arg(long, value_name = "TIME")]
    valid_until: Option<String>,
    /// The time zone of times without a UTC offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
}

#[derive(Debug, clap::Args)]
pub struct CodeArgs {
    /// The codes. Case, spaces and hyphens do not matter.
    #[arg(value_name = "CODE", value_parser = buyers::parse_code)]
    codes: Vec<String>,
    /// Read the codes from a list with one per line, or from a CSV file with a code column; - is stdin.
    #[arg(long, value_name = "FILE", conflicts_with = "codes")]
    file: Option<PathBuf>,
    /// The header of the file's column of codes, if it is not code.
    #[arg(long, value_name = "HEADER", requires = "file")]
    column: Option<String>,
    /// The file's encoding, such as windows-1252, unless it is UTF-8 or has a byte order mark.
    #[arg(long, value_name = "NAME", requires = "file", value_parser = catalog::text::parse_encoding)]
    encoding: Option<&'static Encoding>,
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Create { set, count } => {
            let (api, path) = set.save(count == 0).await?;
            let codes: Vec<_> = (0..count).map(|_| generate()).collect();
            // Printed first, so that no working code is lost if a request fails.
            let text = match set.group.connection.json {
                true => json!({"group": set.group.name, "set": set.set, "codes": codes}).to_string() + "\n",
                false => codes.iter().map(|code| format!("{code}\n")).collect(),
            };
            io::stdout().write_all(text.as_bytes()).map_err(|source| Error::WriteStdout { source })?;
            send(&api, &format!("{path}/codes"), &codes).await.map(drop).inspect_err(|_| {
                output::print_note(
                    "some printed codes do not work yet; add them with `flashsale code import`",
                );
            })
        }
        Command::Import { set, codes } => {
            let CodeList { codes, column_warnings, .. } = codes.read()?;
            for warning in column_warnings {
                output::print_note(format_args!("warning: {warning}"));
            }
            if codes.iter().any(|code| code.chars().count() <= GUESSABLE_LENGTH_MAX) {
                output::print_note("warning: codes of fewer than 8 characters are easy to guess");
            }
            let (api, path) = set.save(false).await?;
            let added_count = send(&api, &format!("{path}/codes"), &codes).await?;
            print_change(&set.group, "added", added_count, codes.len());
            Ok(())
        }
        Command::List(group) => {
            group.connection.call_and_print(ApiRequest::get(group.api_path("/code-sets")), format_sets).await
        }
        Command::Check { group, code } => {
            let request =
                ApiRequest::post(group.api_path("/codes/check"), CodeCheckBody { access_code: code });
            group.connection.call_and_print(request, format_check).await
        }
        Command::Revoke { group, set: Some(name), .. } => {
            let format = |set: CodeSetJson| {
                format!("deleted the set {} and its codes ({})", set.name, set.counts.codes)
            };
            group.connection.call_and_print(ApiRequest::delete(set_path(&group, &name)), format).await
        }
        Command::Revoke { group, set: None, codes } => {
            let codes = codes.read()?.codes;
            let revoked_count =
                send(&group.connection.api_client()?, &group.api_path("/codes/revoke"), &codes).await?;
            print_change(&group, "revoked", revoked_count, codes.len());
            Ok(())
        }
    }
}

impl SetArgs {
    /// Creates the set, or changes its terms if `may_change`. Returns its path.
    async fn save(&self, may_change: bool) -> Result<(ApiClient, String), Error> {
        let time = |flag, text: &Option<String>, unset: &str| match text {
            Some(text) if text.eq_ignore_ascii_case(unset) => Ok(Some(None)),
            Some(text) => parse_time_flag(flag, text, self.timezone.as_ref()).map(|time| Some(Some(time))),
            None => Ok(None),
        };
        let unlocks = self.unlock.iter().map(|id| id.trim()).filter(|id| !matches!(*id, "" | "none"));
        let changes = CodeSetBody {
            skips_queue: self.skip_queue,
            trial: self.trial,
            reusable_after_refund: self.reusable_after_refund,
            unlocks: (!self.unlock.is_empty()).then(|| unlocks.map(String::from).collect()),
            max_uses: self.max_uses,
            valid_from: time("--valid-from", &self.valid_from, "now")?,
            valid_until: time("--valid-until", &self.valid_until, "never")?,
            ..CodeSetBody::default()
        };

        let api = self.group.connection.api_client()?;
        let sets = api.call(ApiRequest::get(self.group.api_path("/code-sets"))).await?.body;
        let stored = sets["data"].as_array().into_iter().flatten().find(|set| set["name"] == self.set);
        if stored.is_none()
            && self.skip_queue != Some(true)
            && self.trial != Some(true)
            && self.unlock.is_empty()
        {
            return Err(Error::Usage("a new set needs --skip-queue, --unlock or --trial".to_owned()));
        }

        let mut terms = stored.cloned().unwrap_or(json!({}));
        for (name, value) in changes.to_json() {
            terms[name] = value;
        }
        let path = set_path(&self.group, &self.set);
        let changed = stored.map(|stored| changed_terms(stored, &terms));
        if changed.as_ref().is_some_and(String::is_empty) {
            return Ok((api, path));
        }
        if let Some(changed) = changed.filter(|_| !may_change) {
            let group = &self.group.name;
            let set = &self.set;
            return Err(Error::Usage(format!(
                "{set} has other terms ({changed}); use a new set, or change all its codes with `code create {group} {set} --count 0`"
            )));
        }

        let saved: CodeSetJson = api.call(ApiRequest::put(&path, terms)).await?.json()?;
        if parse_time(saved.valid_until.as_deref()).is_some_and(|until| until <= jiff::Timestamp::now()) {
            output::print_note("warning: --valid-until is in the past, so the codes do not work");
        }
        for id in saved.unlocks.iter().filter(|_| !self.unlock.is_empty()) {
            if api.call(ApiRequest::get(product_path(id, ""))).await?.body["requires_code"] == false {
                output::print_note(format_args!(
                    "warning: anyone can buy {id}; hide it with `flashsale product update {id} --requires-code`"
                ));
            }
        }
        Ok((api, path))
    }
}

/// Names the terms that differ. A time can be written in several ways.
fn changed_terms(stored: &Value, wanted: &Value) -> String {
    let differs = |name: &&str| match [stored, wanted].map(|terms| parse_time(terms[name].as_str())) {
        [Some(old), Some(new)] => old != new,
        _ => stored[name] != wanted[name],
    };
    Vec::from_iter(
        ["skips_queue", "unlocks", "trial", "max_uses", "valid_from", "valid_until", "reusable_after_refund"]
            .into_iter()
            .filter(differs),
    )
    .join(", ")
}

fn parse_time(text: Option<&str>) -> Option<jiff::Timestamp> {
    text?.parse().ok()
}

impl CodeArgs {
    fn read(self) -> Result<CodeList, Error> {
        let Some(path) = &self.file else {
            let codes = Some(buyers::without_duplicates(self.codes)).filter(|codes| !codes.is_empty());
            let codes =
                codes.ok_or_else(|| Error::Usage("give the codes, or --file; see --help".to_owned()))?;
            return Ok(CodeList { codes, notes: Vec::new(), column_warnings: Vec::new() });
        };
        let invalid = |reason: String| Error::Usage(format!("--file {}: {reason}", path.display()));
        let text = input_file::read_list(path, self.encoding).map_err(|it| invalid(it.to_string()))?;
        let list = catalog::codes::parse_file(&text, self.column.as_deref())
            .map_err(|it| invalid(it.to_string()))?;
        for note in &list.notes {
            output::print_note(note);
        }
        Ok(list)
    }
}

fn set_path(group: &GroupArgs, name: &str) -> String {
    group.api_path(&format!("/code-sets/{}", url_path::encode_segment(name)))
}

fn parse_uses(text: &str) -> Result<Nullable<u32>, &'static str> {
    match text.to_ascii_lowercase().as_str() {
        "unlimited" | "none" => Ok(None),
        _ => text
            .parse::<std::num::NonZeroU32>()
            .map(|n| Some(n.get()))
            .map_err(|_| "expected a number from 1, or unlimited"),
    }
}

fn generate() -> String {
    let blocks: [[u8; 4]; 3] = rand::random();
    blocks
        .map(|block| String::from_iter(block.map(|byte| char::from(ALPHABET[usize::from(byte % 32)]))))
        .join("-")
}

/// Posts the codes in chunks, and returns how many changed.
async fn send(api: &ApiClient, path: &str, codes: &[String]) -> Result<u64, Error> {
    let mut changed_count = 0;
    for (first, chunk) in (1..).step_by(CODES_PER_COMMAND).zip(codes.chunks(CODES_PER_COMMAND)) {
        let reply =
            api.call_with_backoff(ApiRequest::post(path, CodeListBody { codes: chunk.to_vec() })).await;
        let last = first + chunk.len() - 1;
        let reply = reply.map_err(|error| match first {
            1 => error,
            _ => Error::CodesIncomplete { first, last, source: Box::new(error) },
        })?;
        changed_count += reply.body["changed"].as_u64().unwrap_or(0);
    }
    Ok(changed_count)
}

fn print_change(group: &GroupArgs, verb: &str, changed_count: u64, code_count: usize) {
    if group.connection.json {
        output::print_json(&json!({"group": group.name, "codes": code_count, "changed": changed_count}));
    } else {
        let rest = match verb {
            _ if changed_count == code_count as u64 => "",
            "added" => "; the others were added before, and stay used or revoked if they are",
            _ => "; the others already were",
        };
        output::print_line(format_args!("{}: {changed_count} of {code_count} {verb}{rest}", group.name));
    }
}

fn format_sets(sets: CodeSetListJson) -> String {
    let mut table = Table::new([
        "set",
        "codes",
        "revoked",
        "uses",
        "per code",
        "from",
        "until",
        "skips queue",
        "unlocks",
        "after a refund",
        "trial",
    ]);
    for set in sets.data {
        let CodeSetJson {
            name,
            skips_queue,
            unlocks,
            trial,
            max_uses,
            valid_from,
            valid_until,
            reusable_after_refund,
            counts,
        } = set;
        let from = valid_from.unwrap_or_default();
        let until = valid_until.unwrap_or_default();
        let uses = format_uses(max_uses);
        let skips = if skips_queue { "yes" } else { "no" };
        table.push_row([
            &name,
            &counts.codes,
            &counts.revoked,
            &counts.uses,
            &uses,
            &from,
            &until,
            &skips,
            &unlocks.join(","),
            &if reusable_after_refund { "reusable" } else { "used" },
            &if trial { "yes" } else { "no" },
        ]);
    }
    table.render()
}

fn format_uses(uses: Option<u32>) -> String {
    uses.map_or("unlimited".to_owned(), |uses| uses.to_string())
}

fn format_check(CodeJson { set, problem, uses_left, .. }: CodeJson) -> String {
    let status = problem.map_or("valid".to_owned(), |problem| problem.replace('_', " "));
    let uses = (status != "revoked").then(|| ("uses left", format_uses(uses_left)));
    let rows = [("status", status)].into_iter().chain(uses);
    table::render_labeled_values(set.map(|set| ("set", set)).into_iter().chain(rows))
}
