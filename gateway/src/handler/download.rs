//! Files that a node writes completely before it sends them.
//!
//! A failure is therefore an error response, and a broken transfer falls short of its `Content-Length`. A
//! streamed file could look complete behind a proxy. The file has no name, so it does not outlast the process.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_model::schemas;
use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use export::{Cell, CsvOptions, CsvWriter, Format, XlsxWriter};
use futures_util::stream;
use jiff::tz::TimeZone;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use utoipa::openapi::{Content, Object, ObjectBuilder, ResponseBuilder, Type};

use super::openapi::ApiOperation;
use super::openapi::parameters::optional_query_parameter;
use crate::http::list_query::QueryParams;
use crate::http::problem::{ErrorCode, Problem};

/// Each export can use a CPU, and keeps its file until the client has read it.
const CONCURRENT_EXPORTS_MAX: usize = 2;
/// The Raft log is on the same disk, and a node exits if that fills up.
const FREE_DISK_BYTES_MIN: u64 = 256 << 20;
/// Longer than a request's timeout, because the first page waits for the list indexes.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);
const CHUNK_BYTES: usize = 64 << 10;

pub(crate) fn page_deadline() -> Instant {
    Instant::now() + PAGE_TIMEOUT
}

pub(crate) fn is_export_path(path: &str) -> bool {
    path.ends_with("/export")
}

fn media_type(format: Format) -> &'static str {
    match format {
        Format::Csv => "text/csv; charset=utf-8",
        Format::Jsonl => "application/x-ndjson",
        Format::Xlsx => "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    }
}

/// Adds the parameters of [`FileOptions`], and the response.
pub(crate) fn describe(operation: ApiOperation) -> ApiOperation {
    let formats = [Format::Csv, Format::Xlsx, Format::Jsonl];
    let one_of = |names: &[&str]| {
        ObjectBuilder::new().schema_type(Type::String).enum_values(Some(names.iter().copied())).build()
    };
    let response = formats.iter().fold(ResponseBuilder::new(), |response, &format| {
        response.content(media_type(format), Content::new(Some(schemas::file_content())))
    });
    let zone = ObjectBuilder::new().schema_type(Type::String).examples(["Europe/Berlin"]).build();
    let parameters = [
        ("format", one_of(&formats.map(Format::name)), "The file format. The default is `csv`."),
        ("timezone", zone, "The time zone of the file's times. The default is UTC."),
        ("delimiter", one_of(&[",", ";", "|", "tab"]), "The field separator. Only for `csv`."),
        ("bom", Object::with_type(Type::Boolean), "Start with a byte order mark, for Excel. Only for `csv`."),
    ];
    operation
        .parameters(parameters.map(|(name, schema, text)| optional_query_parameter(name, schema, text)))
        .response(200, response.description("Returns the complete file.").build())
        .response_headers(&[("Content-Disposition", "A name for the file.")])
}

/// Parses a parameter with a function whose error names the remedy.
pub(crate) fn parse_with<T, E: Display>(
    query: &QueryParams<'_>,
    name: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, Problem> {
    let invalid = |error| Problem::invalid_request(format!("`{name}` is invalid: {error}"));
    query.get(name).map(parse).transpose().map_err(invalid)
}

pub(crate) struct FileOptions {
    pub(crate) format: Format,
    pub(crate) time_zone: Option<TimeZone>,
    csv: CsvOptions,
}

impl FileOptions {
    pub(crate) fn parse(query: &QueryParams<'_>) -> Result<FileOptions, Problem> {
        let format = parse_with(query, "format", export::parse_choice)?.unwrap_or(Format::Csv);
        let csv = CsvOptions {
            delimiter: parse_with(query, "delimiter", export::parse_delimiter)?,
            bom: query.parse_param("bom", "true or false")?.unwrap_or(false),
        };
        if format != Format::Csv && csv != CsvOptions::default() {
            return Err(Problem::invalid_request("`delimiter` and `bom` need `format=csv`"));
        }
        Ok(FileOptions { format, csv, time_zone: parse_with(query, "timezone", export::parse_zone)? })
    }
}

pub(crate) struct Downloads {
    dir: PathBuf,
    permits: Arc<Semaphore>,
}

impl Downloads {
    pub(crate) fn new(dir: PathBuf) -> Downloads {
        Downloads { dir, permits: Arc::new(Semaphore::new(CONCURRENT_EXPORTS_MAX)) }
    }

    pub(crate) fn admit(&self) -> Result<OwnedSemaphorePermit, Problem> {
        Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            let detail =
                "this node is busy with other exports; retry when one has finished, or use another node";
            Problem::new(ErrorCode::RateLimited, detail).with_retry_after(5)
        })
    }

    pub(crate) async fn start(
        &self,
        permit: OwnedSemaphorePermit,
        FileOptions { format, time_zone, csv }: FileOptions,
        headings: Vec<String>,
    ) -> Result<Download, Problem> {
        let dir = self.dir.clone();
        run_blocking(move || {
            let file = tempfile::tempfile_in(&dir)?;
            let writer = Box::new(match format {
                Format::Csv => {
                    Writer::Csv(CsvWriter::start(file.try_clone()?, None, &headings, &csv, time_zone)?)
                }
                Format::Jsonl => Writer::Jsonl(BufWriter::new(file.try_clone()?)),
                Format::Xlsx => {
                    Writer::Xlsx(XlsxWriter::start(headings, time_zone.unwrap_or(TimeZone::UTC), &dir)?)
                }
            });
            Ok(Download { file, format, writer, permit })
        })
        .await
    }
}

/// A file in the making.
pub(crate) struct Download {
    file: File,
    format: Format,
    writer: Box<Writer>,
    permit: OwnedSemaphorePermit,
}

#[expect(clippy::large_enum_variant, reason = "it is boxed, and there are only a few")]
enum Writer {
    Csv(CsvWriter<File>),
    Jsonl(BufWriter<File>),
    Xlsx(XlsxWriter),
}

impl Download {
    /// Appends a page of API objects. `rows_of` is called for the formats that have columns.
    pub(crate) async fn append(
        mut self,
        objects: Vec<Value>,
        mut rows_of: impl FnMut(Value) -> io::Result<Vec<Vec<Cell>>> + Send + 'static,
    ) -> Result<Download, Problem> {
        run_blocking(move || {
            let disk = rustix::fs::fstatvfs(&self.file)?;
            if disk.f_bavail.saturating_mul(disk.f_frsize) < FREE_DISK_BYTES_MIN {
                return Err(io::Error::other("its disk is nearly full"));
            }
            for object in objects {
                match &mut *self.writer {
                    Writer::Csv(csv) => {
                        rows_of(object)?.into_iter().try_for_each(|row| csv.write_row(row))?
                    }
                    Writer::Xlsx(xlsx) => {
                        rows_of(object)?.into_iter().try_for_each(|row| xlsx.write_row(row))?
                    }
                    Writer::Jsonl(out) => writeln!(out, "{object}")?,
                }
            }
            Ok(self)
        })
        .await
    }

    pub(crate) async fn into_response(self, file_stem: &str) -> Result<Response, Problem> {
        let Download { mut file, format, writer, permit } = self;
        let (file, length, permit) = run_blocking(move || {
            match *writer {
                Writer::Csv(csv) => csv.finish()?,
                Writer::Jsonl(mut out) => out.flush()?,
                Writer::Xlsx(xlsx) => xlsx.finish(BufWriter::new(&file))?,
            }
            let length = file.metadata()?.len();
            file.rewind().map(|()| (tokio::fs::File::from_std(file), length, permit))
        })
        .await?;
        let chunks = stream::try_unfold((file, permit), |(mut file, permit)| async move {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            io::Result::Ok((file.read_buf(&mut chunk).await? > 0).then_some((chunk, (file, permit))))
        });
        let headers = [
            (header::CONTENT_TYPE, media_type(format).to_owned()),
            (header::CONTENT_LENGTH, length.to_string()),
            (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{file_stem}.{}\"", format.name())),
            (header::CACHE_CONTROL, "no-store".to_owned()),
        ];
        Ok((headers, Body::from_stream(chunks)).into_response())
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Problem> {
    spawn_blocking(work).await.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(|error| {
        if error.kind() == io::ErrorKind::InvalidInput {
            return Problem::invalid_request(error.to_string());
        }
        tracing::warn!(%error, "cannot write an export");
        Problem::new(
            ErrorCode::Unavailable,
            format!("this node cannot write the export: {error}; use another node"),
        )
    })
}
