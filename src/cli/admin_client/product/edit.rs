//! The `flashsale product put` and `product update` commands. Both write a product and print what changed.

use std::path::{Path, PathBuf};

use api_model::request::{Body, ProductBody};
use api_model::{AccessModeJson, ListPageJson, ProductJson};
use catalog::product::{self, FieldChange};
use engine::{ProductId, ProductStatus};
use serde_json::{Map, Value, json};

use super::display;
use super::fields::{self, ProductFieldArgs, SaleScheduleArgs};
use crate::admin_client::{ApiClient, ApiRequest, ConnectionArgs, Error, product_path};
use crate::output;

/// Arguments of `product put`.
#[derive(Debug, clap::Args)]
#[command(mut_args = |arg| match arg.get_id().as_str() {
    "name" | "price" | "currency" | "stock" => arg.required_unless_present("file"),
    _ => arg,
})]
pub struct PutArgs {
    /// The product's id: 1 to 64 characters of A-Z a-z 0-9 _ . - ; the part before the first dot is its
    /// group.
    id: String,
    /// Read the product from a JSON file: a body of `PUT /v1/products/ID`, or the output of
    /// `product show --json`.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The initial stock.
    #[arg(long, value_name = "UNITS", conflicts_with = "file")]
    stock: Option<u64>,
    /// Split the stock over this many shards, for a product that one shard cannot serve; 1 if unset. It
    /// cannot be changed later.
    #[arg(long, value_name = "COUNT", conflicts_with = "file")]
    lanes: Option<u16>,
    #[command(flatten)]
    fields: ProductFieldArgs,
    /// Pause the product in the same write, so that a new one is never on sale.
    #[arg(long)]
    paused: bool,
    #[command(flatten)]
    precondition: IfMatchArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Arguments of `product update`.
#[derive(Debug, clap::Args)]
pub struct UpdateArgs {
    /// The product's id.
    id: String,
    /// Read the changes from a JSON file: a body of `PATCH /v1/products/ID`.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// The number of lanes cannot be changed. This flag exists only so that the command can say so.
    #[arg(long, value_name = "COUNT", hide = true)]
    lanes: Option<u16>,
    #[command(flatten)]
    fields: ProductFieldArgs,
    #[command(flatten)]
    precondition: IfMatchArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The `--if-match` flag, which makes a write conditional on the product's revision.
#[derive(Debug, clap::Args)]
pub struct IfMatchArgs {
    /// Fail unless the product is at this revision, as `product show` prints it.
    #[arg(long, value_name = "REVISION")]
    if_match: Option<String>,
}

impl IfMatchArgs {
    pub(super) fn add_if_match_header(&self, request: ApiRequest) -> ApiRequest {
        match &self.if_match {
            // Quote a revision number to make it an ETag. Any other value is either an ETag already, or a
            // mistake that the server reports.
            Some(revision) if revision.parse::<u64>().is_ok() => {
                request.header("If-Match", format!("\"{revision}\""))
            }
            Some(etag) => request.header("If-Match", etag),
            None => request,
        }
    }
}

pub(super) async fn put(args: PutArgs) -> Result<(), Error> {
    let flags = ProductBody { stock: args.stock, lanes: args.lanes, ..args.fields.to_request_body()? };
    let mut body = build_body(&flags, &args.fields.schedule, args.file.as_deref())?;
    let input = body.clone();
    // Without the read-only fields, the output of `product show --json` can be copied to another id.
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|name, _| !catalog::product::READ_ONLY_FIELDS.contains(&name.as_str()));
    }

    if args.paused {
        body["paused"] = true.into();
    } else if input["status"] == "paused" && body.get("paused").is_none() {
        // The pause of a product that has it already may be its sale's, which must not become its own.
        let current = find_product(&args.connection.api_client()?, &args.id).await?;
        if current.is_none_or(|product| product["status"] != "paused") {
            body["paused"] = true.into();
        }
    }

    let request = ApiRequest::put(product_path(&args.id, ""), body);
    let is_show_output = input.get("id").or(input.get("revision")).is_some();
    let conditional_request = if is_show_output && args.precondition.if_match.as_deref() != Some("*") {
        add_overwrite_precondition(&args, &input, request).await?
    } else {
        args.precondition.add_if_match_header(request)
    };
    write_and_print(&args.connection, &args.id, conditional_request).await
}

/// Adds a precondition to a PUT whose `input` is the output of `product show --json`, so that it cannot
/// overwrite another product or undo a later edit.
async fn add_overwrite_precondition(
    args: &PutArgs,
    input: &Value,
    request: ApiRequest,
) -> Result<ApiRequest, Error> {
    let id = &args.id;
    let has_if_match = args.precondition.if_match.is_some();
    let Some(current_product) = find_product(&args.connection.api_client()?, id).await? else {
        return Ok(if has_if_match {
            args.precondition.add_if_match_header(request)
        } else {
            request.header("If-None-Match", "*")
        });
    };

    let usage_error = |cause: String| {
        Error::Usage(format!(
            "{cause}; edit the output of `flashsale product show {id} --json`, or pass --if-match '*' to overwrite it"
        ))
    };
    if input.get("id").is_some_and(|input| *input != current_product["id"]) {
        let file_id = &input["id"];
        return Err(usage_error(format!(
            "the file describes the product {file_id}, and {id} already exists"
        )));
    }
    if has_if_match {
        return Ok(args.precondition.add_if_match_header(request));
    }

    let revision = &current_product["revision"];
    if let Some(stale_revision) = input.get("revision").filter(|&input| input != revision) {
        return Err(usage_error(format!(
            "the file has revision {stale_revision}, but {id} is at {revision}"
        )));
    }

    if current_product["status"] == "paused" && input["status"] != "paused" && input["paused"] != false {
        output::print_note(format_args!(
            "warning: {id} stays paused; run `flashsale product resume {id}` to resume it"
        ));
    }
    Ok(request.header("If-Match", format!("\"{revision}\"")))
}

async fn find_product(api: &ApiClient, id: &str) -> Result<Option<Value>, Error> {
    match api.call(ApiRequest::get(product_path(id, ""))).await {
        Ok(reply) => Ok(Some(reply.body)),
        // Either the product does not exist yet, or the write that follows fails too and reports the cause.
        Err(Error::Refused { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) async fn update(args: UpdateArgs) -> Result<(), Error> {
    if args.lanes.is_some() {
        return Err(Error::Usage(
            "the number of lanes cannot be changed; create another product with `flashsale product put --lanes`"
                .to_owned(),
        ));
    }
    let body = build_body(&args.fields.to_request_body()?, &args.fields.schedule, args.file.as_deref())?;
    if body == json!({}) {
        return Err(Error::Usage("nothing to update; pass a field, such as --price".to_owned()));
    }
    let request = ApiRequest::patch(product_path(&args.id, ""), body);
    write_and_print(&args.connection, &args.id, args.precondition.add_if_match_header(request)).await
}

/// A file is sent as it is, apart from its times, so that it can have the fields of a newer server.
fn build_body(flags: &ProductBody, schedule: &SaleScheduleArgs, file: Option<&Path>) -> Result<Value, Error> {
    let Some(path) = file else { return Ok(flags.to_json().into()) };
    if !flags.to_json().is_empty() {
        return Err(Error::Usage(
            "--file cannot be used with field flags; put the fields in the file".to_owned(),
        ));
    }
    let invalid = |reason: String| Error::InvalidProductFile { path: path.to_owned(), reason };
    let text = catalog::text::read(path).map_err(|error| invalid(error.to_string()))?;
    let mut body =
        serde_json::from_str::<Map<_, _>>(&text).map_err(|error| invalid(error.to_string()))?.into();
    schedule.convert_times(&mut body)?;
    Ok(body)
}

/// Sends a request that writes a product, and prints the product and what changed. With `--json`, the changes
/// go to stderr so that stdout has only the API response.
pub(super) async fn write_and_print(
    connection: &ConnectionArgs,
    id: &str,
    request: ApiRequest,
) -> Result<(), Error> {
    let api = connection.api_client()?;
    let old_product = find_product(&api, id).await?;
    let requested = request.json_body().cloned().unwrap_or_default();
    let reply = api.call(request).await?;
    let new_product = &reply.body;
    let summary = old_product.as_ref().map_or("created".to_owned(), |old| describe_changes(old, new_product));

    if let Some(currency) = new_product["price"]["currency"]
        .as_str()
        .filter(|code| catalog::money::decimal_places(code).is_none())
    {
        output::print_note(format_args!(
            "warning: {currency} is not an ISO 4217 currency; correct it with `flashsale product update {id} --currency CODE`"
        ));
    }

    let future_opening = |product: &Value| {
        product["opens_at"].as_str()?.parse::<jiff::Timestamp>().ok().filter(|time| *time > fields::now())
    };
    if let (Some(time), None) = (old_product.as_ref().and_then(future_opening), future_opening(new_product)) {
        let status = new_product["status"].as_str().unwrap_or_default();
        output::print_note(format_args!(
            "warning: the sale was scheduled for {time} and is now {status}, with no future opening time; to undo this, run `flashsale product update {id} --opens-at {time}`"
        ));
    }
    for field in ["opens_at", "closes_at"] {
        let parse = |time: &Value| time.as_str().and_then(api_model::parse_rfc3339);
        let has_passed =
            |time: &Value| time.as_str().is_none_or(|time| *time <= *format!("{:.3}", fields::now()));
        if let Some(time) = requested.get(field).filter(|&time| parse(time) != parse(&new_product[field]))
            && !(field == "opens_at" && has_passed(time) && has_passed(&new_product[field]))
        {
            let group = id.split('.').next().unwrap_or(id);
            output::print_note(format_args!(
                "warning: `{field}` is {}, because the sale's time applies too; to change that, run `flashsale product schedule --group {group}`",
                new_product[field]
            ));
        }
    }
    if old_product.is_some_and(|old| old["opens_at"] != new_product["opens_at"]) {
        warn_about_schedule(&api, id).await;
    }

    if connection.json {
        output::print_note(summary);
        output::print_line(&reply.raw_body);
    } else {
        output::print_line(format_args!("{}\n\n{summary}", display::format_product(reply.json()?)));
    }
    Ok(())
}

/// Warns if the queue or draw of a product's group fits none of its public products.
pub(in crate::admin_client) async fn warn_about_schedule(api: &ApiClient, id: &str) {
    // The product is saved, so a failure here is not the command's.
    if let Ok(id) = id.parse::<ProductId>()
        && let Ok(Some(warning)) = schedule_warning(api, id.group()).await
    {
        output::print_note(format_args!("warning: {}: {warning}", id.group()));
    }
}

async fn schedule_warning(api: &ApiClient, group: &str) -> Result<Option<String>, Error> {
    let access: AccessModeJson =
        api.call(ApiRequest::get(format!("/v1/groups/{group}/access"))).await?.json()?;
    if access.queue.is_none() && access.draw.is_none() {
        return Ok(None);
    }
    let request = ApiRequest::get("/v1/products").query("group", Some(group)).query("limit", Some("100"));
    let products: ListPageJson<ProductJson> =
        api.call(request.query("consistent", Some("true"))).await?.json()?;
    let now = format!("{:.3}", fields::now());
    let public = products.data.iter().filter(|it| {
        !it.requires_code
            && !matches!(
                it.status.known(),
                Some(ProductStatus::Draft | ProductStatus::Closed | ProductStatus::Archived)
            )
    });
    let openings = public.map(|product| product.opens_at.as_deref().unwrap_or(&now));
    if openings.clone().any(|time| access.schedule_warning(time, &now).is_none()) {
        return Ok(None);
    }
    Ok(openings.min().and_then(|time| access.schedule_warning(time, &now)).map(|(_, text)| text))
}

fn describe_changes(old: &Value, new: &Value) -> String {
    let mut changes = product::diff(old, new);
    if old["status"] != new["status"] {
        let from = old["status"].clone();
        let to = new["status"].clone();
        changes.push(FieldChange { field: "status".to_owned(), from, to });
    }
    let lines: Vec<_> = changes.iter().map(|change| format!("changed {change}")).collect();
    if lines.is_empty() { "nothing changed".to_owned() } else { lines.join("\n") }
}
