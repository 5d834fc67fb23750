//! Runs an import preview in a child process, so that no file can crash a node or use up its memory.
//!
//! The child's stdin carries a [`Job`] as one line of JSON, the file, and JSON arrays of the existing
//! products. Its stdout carries the response's body, or a refusal as JSON.

use std::io::{self, BufRead, BufWriter, Read, Write};
use std::os::unix::process::parent_id;
use std::process::{self, ExitCode, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

use api_model::ProductJson;
use async_trait::async_trait;
use bytes::Bytes;
use gateway::backend_api::{ImportError, ImportOptions, ImportPlanner, ImportTarget, ProductPages};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

use crate::{memory, product_imports};

/// The argument that makes the binary call [`run`].
pub const ARGUMENT: &str = "--import-preview-process";

const TIMEOUT: Duration = Duration::from_secs(30);
const MEMORY_BYTES_MIN: u64 = 32 << 20;
const MEMORY_BYTES_MAX: u64 = 512 << 20;
/// A thread can touch only a few megabytes in this time.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(2);
const EXIT_REFUSED: u8 = 10;
const EXIT_OUT_OF_MEMORY: u8 = 11;

#[derive(Deserialize, Serialize)]
struct Job {
    parent_id: u32,
    memory_bytes_max: u64,
    file_bytes: usize,
    options: ImportOptions,
    target: ImportTarget,
}

pub(super) struct ChildImportPlanner {
    /// The node's memory limit, which the child shares, unless it must be detected.
    configured_limit: Option<u64>,
}

impl ChildImportPlanner {
    pub(super) fn new(configured_limit: u64) -> ChildImportPlanner {
        ChildImportPlanner { configured_limit: Some(configured_limit).filter(|&bytes| bytes > 0) }
    }
}

#[async_trait]
impl ImportPlanner for ChildImportPlanner {
    async fn plan(
        &self,
        file: Bytes,
        options: ImportOptions,
        target: ImportTarget,
        products: ProductPages<'_>,
    ) -> Result<Bytes, ImportError> {
        let used_bytes = platform::current().memory_used()?;
        let memory_limit = self.configured_limit.or_else(|| platform::current().memory_limit());
        let free_bytes = memory_limit.unwrap_or(u64::MAX).saturating_sub(used_bytes);
        // The other half is for the response and the sale.
        let memory_bytes_max = (free_bytes / 2).clamp(MEMORY_BYTES_MIN, MEMORY_BYTES_MAX);
        let job = Job { parent_id: process::id(), memory_bytes_max, file_bytes: file.len(), options, target };

        let too_costly =
            |cost: String| {
                ImportError::Refused(format!(
                "the preview needs more than {cost}; split the file, or use `flashsale product import`"
            ).into())
            };
        let result = tokio::time::timeout(TIMEOUT, run_child(&job, file, products)).await;
        let (status, output) = result.map_err(|_| too_costly(format!("{} seconds", TIMEOUT.as_secs())))??;

        if status.code() == Some(EXIT_OUT_OF_MEMORY.into()) || output.len() as u64 >= memory_bytes_max {
            Err(too_costly(format!("the {} MiB of memory that this node can spare", memory_bytes_max >> 20)))
        } else if status.code() == Some(EXIT_REFUSED.into()) {
            Err(ImportError::Refused(serde_json::from_slice(&output).map_err(io::Error::from)?))
        } else if status.success() {
            Ok(output.into())
        } else {
            tracing::warn!(%status, "the process of an import preview failed");
            Err(ImportError::Refused(format!(
                "reading the file failed ({status}); save it again as CSV, or use `flashsale product import`"
            ).into()))
        }
    }
}

/// Returns the child's exit status and output. Dropping the future kills the child.
async fn run_child(job: &Job, file: Bytes, products: ProductPages<'_>) -> io::Result<(ExitStatus, Vec<u8>)> {
    let mut child = Command::from(platform::current().own_program_command()?)
        .arg(ARGUMENT)
        .env_remove(memory::PURGE_DELAY_VAR)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // A panic's message can quote the file, and is not in the log's format.
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let (mut stdin, stdout) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");

    let send = async move {
        stdin.write_all((serde_json::to_string(job)? + "\n").as_bytes()).await?;
        stdin.write_all(&file).await?;
        for page in products {
            stdin.write_all(&page).await?;
            tokio::task::yield_now().await;
        }
        io::Result::Ok(())
    };
    let receive = async move {
        let mut output = Vec::new();
        stdout.take(job.memory_bytes_max).read_to_end(&mut output).await.map(|_| output)
    };

    match tokio::join!(send, receive) {
        // A broken pipe means that the child has exited early, and its status says why.
        (Err(error), _) if error.kind() != io::ErrorKind::BrokenPipe => Err(error),
        (_, output) => Ok((child.wait().await?, output?)),
    }
}

/// The child's main function.
pub fn run() -> ExitCode {
    // The watchdog limits memory even if these fail.
    let _ignored = (platform::current().prefer_for_oom_kill(), platform::current().disable_huge_pages());
    run_job().unwrap_or(ExitCode::FAILURE)
}

fn run_job() -> io::Result<ExitCode> {
    let mut input = io::stdin().lock();
    let mut line = String::new();
    input.read_line(&mut line)?;
    let Job { parent_id, memory_bytes_max, file_bytes, options, target } = serde_json::from_str(&line)?;
    thread::Builder::new().spawn(move || run_watchdog(parent_id, memory_bytes_max))?;
    let mut file = vec![0; file_bytes];
    input.read_exact(&mut file)?;
    let pages = serde_json::Deserializer::from_reader(input).into_iter::<Vec<ProductJson>>();
    let mut products = pages.flat_map(|page| page.expect("`catalog` reads the API's products"));
    let mut output = BufWriter::new(io::stdout().lock());
    let exit_code = match product_imports::plan(&file, options, target, &mut products) {
        Ok(preview) => serde_json::to_writer(&mut output, &preview).map(|()| ExitCode::SUCCESS)?,
        Err(refusal) => {
            serde_json::to_writer(&mut output, &refusal).map(|()| ExitCode::from(EXIT_REFUSED))?
        }
    };
    output.flush().map(|()| exit_code)
}

/// Ends this process once it exceeds its memory limit or the node is gone. An rlimit would not do: it counts
/// the address space that the allocator reserves, and not every system enforces it.
fn run_watchdog(node_process_id: u32, memory_bytes_max: u64) {
    while parent_id() == node_process_id
        && platform::current().memory_used().is_ok_and(|bytes| bytes <= memory_bytes_max)
    {
        thread::sleep(WATCHDOG_INTERVAL);
    }
    process::exit(EXIT_OUT_OF_MEMORY.into());
}
