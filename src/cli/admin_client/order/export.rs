//! `flashsale order export` and `order export-refunds`. The first streams orders to stdout, holding one page in memory.

use std::io::{self, BufWriter, IsTerminal, Write};

use api_model::{OrderJson, ProductJson};
use export::{
    Cell, ColumnOptions, CsvOptions, CsvWriter, Format, Layout, MetadataKeyCounts, Period, XlsxWriter,
};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;

use super::query::{OrderFilter, Paginator};
use crate::admin_client::access_mode::ExportArgs;
use crate::admin_client::{ApiClient, ApiRequest, ConnectionArgs, Error, cluster};
use crate::output;

/// Writes orders to stdout as CSV, an Excel workbook or JSON Lines, newest first.
///
/// The export contains every matching order that was acknowledged before it started, including refunded and
/// cancelled ones. If a node fails, the export continues on the next --url. The exit status is 0 only if the
/// export is complete, apart from the shards that --partial names.
#[derive(Debug, clap::Args)]
#[command(mut_arg("json", |json| json.help("Same as --format jsonl")))]
pub struct Args {
    #[command(flatten)]
    filter: OrderFilter,
    /// Only orders created at or after this time, such as 2030-11-27T10:00:00+01:00. A packing list also has the older
    /// orders that have become free to ship since, and the new units of exchanges.
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only orders created before this time. A date alone is the start of that day.
    #[arg(long, value_name = "TIME")]
    before: Option<String>,
    /// Time zone of the file's times and of a --since or --before without an offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
    /// Export the shards that have a quorum, and name the others on stderr.
    #[arg(long)]
    partial: bool,
    /// Output format.
    #[arg(long, value_enum, default_value = "csv", ignore_case = true, conflicts_with = "json")]
    format: Format,
    #[command(flatten)]
    columns: ColumnOptions,
    #[command(flatten)]
    csv: CsvOptions,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Writes the refunds that have succeeded to stdout, each with its date and its tax.
#[derive(Debug, clap::Args)]
#[command(mut_arg("json", |json| json.help("Same as --format jsonl")))]
pub struct RefundArgs {
    /// Only refunds of this product group.
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Only refunds created at or after this time. One without an offset needs --timezone.
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only refunds created before this time. A date alone is the start of that day.
    #[arg(long, value_name = "TIME")]
    before: Option<String>,
    #[command(flatten)]
    file: ExportArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn refunds(
    RefundArgs { group, since, before, file, connection }: RefundArgs,
) -> Result<(), Error> {
    let request = ApiRequest::get("/v1/refunds/export")
        .query("group", group)
        .query("since", since)
        .query("before", before);
    file.download(request, &connection).await
}

pub(super) async fn run(mut args: Args) -> Result<(), Error> {
    let format = if args.connection.json { Format::Jsonl } else { args.format };
    let misuse = match format {
        Format::Jsonl | Format::Xlsx if args.csv != CsvOptions::default() => {
            Some("--delimiter and --bom need --format csv")
        }
        Format::Jsonl if args.columns != ColumnOptions::default() => {
            Some("--columns, --preset, --metadata-keys and --per-line need --format csv or xlsx")
        }
        Format::Xlsx if io::stdout().is_terminal() => Some("a workbook is not text; add `> orders.xlsx`"),
        _ => None,
    };
    if let Some(message) = misuse {
        return Err(Error::Usage(message.to_owned()));
    }

    let parse = |flag: &str, text: Option<String>| {
        let Some(text) = text else { return Ok(None) };
        crate::admin_client::time_flags::warn_if_surprising(flag, &text, args.timezone.as_ref());
        let time = catalog::time::parse(&text, args.timezone.as_ref());
        time.map(Some).map_err(|error| Error::Usage(format!("{flag}: {error}")))
    };
    let period = Period::new(parse("--since", args.since)?, parse("--before", args.before)?);
    let period = period.map_err(|error| Error::Usage(error.to_owned()))?;

    let skipped_shards = if args.partial { unavailable_shards(&args.connection).await? } else { None };
    let api = args.connection.api_client()?;
    let export =
        OrderExport { api, filter: args.filter, period: args.columns.period(period), skipped_shards };
    // The group's products may be on a skipped shard.
    if export.skipped_shards.is_none() {
        export.check_group_has_products().await?;
    }

    let result = match format {
        Format::Jsonl => export.write_jsonl().await,
        Format::Csv => export.write_csv(args.columns, &args.csv, args.timezone).await,
        Format::Xlsx => export.write_xlsx(args.columns, args.timezone).await,
    };
    let counts = result.inspect_err(|error| {
        output::print_error(&"the export is incomplete; discard its output");
        if !args.partial && matches!(error, Error::Unavailable { .. }) {
            output::print_note("--partial exports the shards that have a quorum");
        }
    })?;

    let orders = |count: u64| format!("{count} {}", if count == 1 { "order" } else { "orders" });
    output::print_note(format_args!("exported {}", orders(counts.exported)));
    if counts.held_back > 0 {
        output::print_note(format_args!(
            "held back {} that must not ship; `flashsale order list` shows the reasons",
            orders(counts.held_back)
        ));
    }
    if let Some(shards) = export.skipped_shards {
        output::print_note(format_args!(
            "warning: the export lacks the orders of the shards without a quorum: {shards}; restart their nodes, \
             or see docs/operate/recovery.md"
        ));
    }
    Ok(())
}

/// Returns the shards without a leader, if any, separated by commas. Fails if no other shard is left.
async fn unavailable_shards(connection: &ConnectionArgs) -> Result<Option<String>, Error> {
    let (_, status) = cluster::fetch_healthiest_status(connection).await?;
    let leaderless = status.shards.iter().filter(|shard| shard.leader.is_none());
    let ids: Vec<_> = leaderless.map(|shard| shard.id.to_string()).collect();
    if ids.len() == status.shards.len() {
        return Err(Error::NoQuorum { shards: "any shard".to_owned() });
    }
    Ok((!ids.is_empty()).then(|| ids.join(",")))
}

fn output_error(source: io::Error) -> Error {
    Error::WriteStdout { source }
}

#[derive(Default)]
struct OrderCounts {
    exported: u64,
    held_back: u64,
}

struct OrderExport {
    api: ApiClient,
    filter: OrderFilter,
    period: Period,
    /// Fixed for the whole export, so that each shard is either complete or absent.
    skipped_shards: Option<String>,
}

impl OrderExport {
    /// Fails if the product group that `--group` names has no products. Without this check, a mistyped group
    /// name would produce an empty export instead of an error.
    async fn check_group_has_products(&self) -> Result<(), Error> {
        let Some(group) = &self.filter.group else { return Ok(()) };
        let request =
            ApiRequest::get("/v1/products").query("group", Some(group)).query("consistent", Some("true"));
        if Paginator::new(&self.api, request).next_page::<Value>().await?.unwrap_or_default().is_empty() {
            return Err(Error::Usage(format!("group {group} has no products; see `flashsale product list`")));
        }
        Ok(())
    }

    async fn write_jsonl(&self) -> Result<OrderCounts, Error> {
        let mut out = BufWriter::new(io::stdout());
        let exported = self
            .for_each_order(|_, json| writeln!(out, "{}", output::escape_for_terminal(&json.to_string())))
            .await?;
        out.flush().map_err(output_error)?;
        Ok(OrderCounts { exported, held_back: 0 })
    }

    async fn write_csv(
        &self,
        columns: ColumnOptions,
        options: &CsvOptions,
        zone: Option<TimeZone>,
    ) -> Result<OrderCounts, Error> {
        let layout = self.layout(columns).await?;
        let escape = io::stdout().is_terminal().then_some(output::escape_for_terminal as fn(&str) -> String);
        let mut writer =
            CsvWriter::start(io::stdout(), escape, &layout.headings, options, zone).map_err(output_error)?;
        let counts = self.for_each_row(&layout, |cells| writer.write_row(cells)).await?;
        writer.finish().map(|()| counts).map_err(output_error)
    }

    async fn write_xlsx(&self, columns: ColumnOptions, zone: Option<TimeZone>) -> Result<OrderCounts, Error> {
        let layout = self.layout(columns).await?;
        let mut writer =
            XlsxWriter::start(layout.headings.clone(), zone.unwrap_or(TimeZone::UTC), &std::env::temp_dir())
                .map_err(output_error)?;
        let counts = self.for_each_row(&layout, |cells| writer.write_row(cells)).await?;
        writer.finish(BufWriter::new(io::stdout())).map(|()| counts).map_err(output_error)
    }

    async fn layout(&self, options: ColumnOptions) -> Result<Layout, Error> {
        // The header row needs a column for each common metadata key, so a first pass over the orders counts
        // the keys. Reading the orders twice avoids holding them in memory.
        let mut key_counts = MetadataKeyCounts::default();
        if options.needs_frequent_keys() {
            self.for_each_order(|order, _| {
                for key in order.metadata.into_keys() {
                    key_counts.add(key);
                }
                Ok(())
            })
            .await?;
        }

        let mut layout = options.into_layout(key_counts.most_frequent_keys());
        layout.period = self.period;
        layout.product_id.clone_from(&self.filter.product);
        if layout.needs_products() {
            let request = ApiRequest::get("/v1/products").query("group", self.filter.group.as_ref());
            let mut paginator = Paginator::new(&self.api, request);
            while let Some(page) = paginator.next_page::<ProductJson>().await? {
                layout.products.extend(page.into_iter().map(
                    |(ProductJson { id, name, current_stock, .. }, _)| {
                        (id, export::ProductFacts { name, shortfall: current_stock.shortfall })
                    },
                ));
            }
        }
        Ok(layout)
    }

    async fn for_each_row(
        &self,
        layout: &Layout,
        mut write: impl FnMut(Vec<Cell>) -> io::Result<()>,
    ) -> Result<OrderCounts, Error> {
        let mut counts = OrderCounts::default();
        self.for_each_order(|order, _| {
            let rows = layout.rows(&order);
            counts.exported += u64::from(!rows.is_empty());
            counts.held_back += u64::from(layout.holds_back(&order));
            rows.into_iter().try_for_each(&mut write)
        })
        .await?;
        Ok(counts)
    }

    /// Visits each selected order with its JSON. Returns the number of orders.
    async fn for_each_order(
        &self,
        mut visit: impl FnMut(OrderJson, Value) -> io::Result<()>,
    ) -> Result<u64, Error> {
        // Request a consistent read for every page, because the export may switch to a lagging node if its
        // current node fails.
        let request = self.filter.list_request().query("consistent", Some("true"));
        let mut paginator =
            Paginator::new(&self.api, request.query("skip_shards", self.skipped_shards.as_ref()));

        let mut count = 0;
        while let Some(page) = paginator.next_page::<OrderJson>().await? {
            for (details, json) in page {
                let created_at = parse_time(&details.created_at)?;
                let changed_at = details.exchanges.iter().map(|it| &it.created_at).chain(&details.cleared_at);
                let changed_at: Vec<_> = changed_at.map(|time| parse_time(time)).collect::<Result<_, _>>()?;
                // The list is sorted newest first, so all remaining orders are older.
                if !self.period.reaches_before(created_at) {
                    return Ok(count);
                }
                if self.period.has_order(created_at, changed_at.into_iter()) {
                    visit(details, json).map_err(output_error)?;
                    count += 1;
                }
            }
        }
        Ok(count)
    }
}

fn parse_time(text: &str) -> Result<Timestamp, Error> {
    text.parse().map_err(|error| Error::InvalidResponse {
        url: "a node".to_owned(),
        reason: format!("an order's time: {error}"),
    })
}
