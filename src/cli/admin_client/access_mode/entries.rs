//! The `list` and `export` subcommands of `flashsale queue`, `waitlist` and `draw`.

use std::io::{self, IsTerminal};

use api_model::{ListPageJson, ListedEntryJson};
use export::{CsvOptions, Format};

use crate::admin_client::table::{self, Table};
use crate::admin_client::{ApiRequest, ConnectionArgs, Error};

#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Page size, from 1 to 100.
    #[arg(long, value_name = "N")]
    limit: Option<u16>,
    /// Continue from the cursor printed with the previous page.
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
}

impl ListArgs {
    pub(super) async fn run(self, path: String, connection: &ConnectionArgs) -> Result<(), Error> {
        let request = ApiRequest::get(path).query("limit", self.limit.map(|limit| limit.to_string()));
        connection.call_and_print(request.query("after", self.after), format_list).await
    }
}

fn format_list(page: ListPageJson<ListedEntryJson>) -> String {
    let mut table = Table::new(["buyer", "status", "position", "product", "units", "expires"]);
    for ListedEntryJson { buyer_id, status, position, product_id, quantity, expires_at, outcome, .. } in
        page.data
    {
        let status = outcome.map_or_else(|| status.to_string(), |outcome| format!("{status}, {outcome}"));
        let [position, units] =
            [position, quantity].map(|it| it.map(|it| it.to_string()).unwrap_or_default());
        let [product, expires] = [product_id, expires_at].map(Option::unwrap_or_default);
        table.push_row([&buyer_id, &status, &position, &product, &units, &expires]);
    }
    table::with_next_page_hint(table.render(), page.next_cursor)
}

#[derive(Debug, clap::Args)]
pub struct ExportArgs {
    /// Output format.
    #[arg(long, value_enum, default_value = "csv", ignore_case = true, conflicts_with = "json")]
    format: Format,
    /// Time zone of the file's times, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE")]
    timezone: Option<String>,
    #[command(flatten)]
    csv: CsvOptions,
}

impl ExportArgs {
    pub(super) async fn run(self, path: String, connection: &ConnectionArgs) -> Result<(), Error> {
        self.download(ApiRequest::get(path), connection).await
    }

    /// Downloads to a temporary file first, so that a failed transfer can restart on another node and never
    /// prints half a file.
    pub(in crate::admin_client) async fn download(
        self,
        request: ApiRequest,
        connection: &ConnectionArgs,
    ) -> Result<(), Error> {
        let format = if connection.json { Format::Jsonl } else { self.format };
        if format == Format::Xlsx && io::stdout().is_terminal() {
            return Err(Error::Usage("a workbook is not text; add `> export.xlsx`".to_owned()));
        }
        let request = request
            .query("format", Some(format.name()))
            .query("timezone", self.timezone)
            .query("delimiter", self.csv.delimiter.map(char::from))
            .query("bom", self.csv.bom.then_some("true"));
        let mut file = tempfile::NamedTempFile::new()
            .map_err(|source| Error::WriteFile { path: std::env::temp_dir(), source })?;
        connection.api_client()?.download(&request, file.path()).await?;
        io::copy(&mut file, &mut io::stdout()).map(drop).map_err(|source| Error::WriteStdout { source })
    }
}
