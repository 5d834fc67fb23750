//! The subcommands of `flashsale draw` that call a cluster.
//!
//! A public randomness beacon (drand)
//! publishes a signature in each numbered round, and one round's signature decides the draw. drand's relay
//! servers serve the signatures over HTTP.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use api_model::request::{BeaconSignatureBody, ExclusionBody};
use clap::Subcommand;
use draw::{SignedRound, parse_hex};
use serde_json::json;

use super::{GroupArgs, display, entries};
use crate::admin_client::{ApiRequest, Error, input_file};
use crate::output;

/// Maximum size of the file that `--file` names. A relay's response is far smaller.
const SIGNATURE_FILE_BYTES_MAX: usize = 1 << 16;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows the status, the beacon round and the commitment of a group's draw. It needs no token.
    Status(GroupArgs),
    /// Lists the entries of a draw, with their buyers and results.
    List {
        #[command(flatten)]
        group: GroupArgs,
        #[command(flatten)]
        page: entries::ListArgs,
    },
    /// Writes all entries of a draw to stdout as CSV, an Excel workbook or JSON Lines.
    Export {
        #[command(flatten)]
        group: GroupArgs,
        #[command(flatten)]
        file: entries::ExportArgs,
    },
    /// Shows the mailboxes and domains that have several entries. --json includes their buyers.
    Clusters(GroupArgs),
    /// Excludes entrants, who cannot enter again. The draw publishes how many.
    ///
    /// This works only until entries close, and cannot be undone. Buyers without an entry are skipped.
    Exclude {
        #[command(flatten)]
        group: GroupArgs,
        /// Up to 1000 buyer ids. Put `--` before an id that starts with a hyphen.
        #[arg(value_name = "BUYER", required_unless_present = "domains", value_parser = catalog::buyers::parse_id)]
        buyers: Vec<String>,
        /// Exclude every address at this domain and its subdomains, also those that try to enter later. Repeatable.
        #[arg(long = "domain", value_name = "DOMAIN", value_delimiter = ',')]
        domains: Vec<String>,
        /// Accept email addresses although buyers are known by the `sub` of an identity provider.
        #[arg(long)]
        force: bool,
    },
    /// Downloads the proof of a group's draw, for `draw verify`. It needs no token.
    ///
    /// The proof is available once the draw is committed. Until the draw is done, it has no signature and no
    /// winners.
    Proof {
        /// Write the proof to this file instead of stdout.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        #[command(flatten)]
        group: GroupArgs,
    },
    /// Submits the beacon's signature of a draw's round, for a cluster that cannot fetch it.
    ///
    /// `draw status` shows the chain and the round. Any drand relay serves the signature at
    /// /CHAIN/public/ROUND. The cluster verifies it.
    Beacon {
        #[command(flatten)]
        group: GroupArgs,
        /// The signature in hexadecimal, or the relay's whole JSON response.
        #[arg(required_unless_present = "file", value_parser = parse_signature_body)]
        signature: Option<BeaconSignatureBody>,
        /// Read the signature or the relay's response from a file; - is stdin.
        #[arg(long, value_name = "FILE", conflicts_with = "signature")]
        file: Option<PathBuf>,
    },
}

pub(in crate::admin_client) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Status(group) => {
            group
                .connection
                .call_and_print(ApiRequest::get(group.api_path("/draw")), display::format_draw)
                .await
        }
        Command::List { group, page } => {
            page.run(group.api_path("/draw/entries/all"), &group.connection).await
        }
        Command::Export { group, file } => {
            file.run(group.api_path("/draw/entries/export"), &group.connection).await
        }
        Command::Clusters(group) => {
            let request = ApiRequest::get(group.api_path("/draw/clusters"));
            group.connection.call_and_print(request, display::format_clusters).await
        }
        Command::Exclude { group, buyers, domains, force } => {
            let body = ExclusionBody {
                buyer_ids: Some(buyers.clone()),
                domains: (!domains.is_empty()).then_some(domains),
                force: force.then_some(true),
            };

            let before = group.current_draw().await;
            group.call_and_print(ApiRequest::post(group.api_path("/draw/exclusions"), body)).await?;

            let added = before
                .zip(group.current_draw().await)
                .map(|(old, new)| new.excluded.saturating_sub(old.excluded));
            if let Some(added) = added.filter(|&added| (added as usize) < buyers.len()) {
                output::print_note(format_args!(
                    "warning: {added} of {} ids had an entry; `draw list` shows their exact spelling",
                    buyers.len()
                ));
            }
            Ok(())
        }
        Command::Proof { group, out } => {
            download_proof(&group, out.filter(|out| out != Path::new("-"))).await
        }
        Command::Beacon { group, signature, file } => {
            let body = file.as_deref().map(read_signature_file).transpose()?.or(signature);
            group.call_and_print(ApiRequest::post(group.api_path("/draw/beacon"), body)).await
        }
    }
}

/// Downloads the draw's proof to a temporary file, then copies it to `out_path` or stdout. A failed download
/// can therefore restart on another node, and never prints half a proof or overwrites `out_path`.
async fn download_proof(group_args: &GroupArgs, out_path: Option<PathBuf>) -> Result<(), Error> {
    let write_error = |path: PathBuf| |source| Error::WriteFile { path, source };
    let mut proof_file = tempfile::NamedTempFile::new().map_err(write_error(std::env::temp_dir()))?;
    group_args
        .connection
        .api_client()?
        .download(&ApiRequest::get(group_args.api_path("/draw/proof")), proof_file.path())
        .await?;

    let Some(path) = out_path else {
        // The user may be a participant who does not trust the server, so escape the text on a terminal.
        let printed = match io::stdout().is_terminal() {
            true => io::read_to_string(proof_file).map(output::print_line),
            false => io::copy(&mut proof_file, &mut io::stdout()).map(drop),
        };
        return match printed {
            Err(source) if source.kind() != io::ErrorKind::BrokenPipe => Err(Error::WriteStdout { source }),
            _ => Ok(()),
        };
    };
    let copy_result = File::create(&path).and_then(|mut file| io::copy(&mut proof_file, &mut file));
    let byte_count = copy_result.map_err(write_error(path.clone()))?;

    let path = path.to_string_lossy();
    if group_args.connection.json {
        output::print_json(&json!({ "group": group_args.name, "path": path, "bytes": byte_count }));
    } else {
        output::print_line(format_args!(
            "wrote {byte_count} bytes to {path}; check it with `flashsale draw verify`"
        ));
    }
    Ok(())
}

fn read_signature_file(path: &Path) -> Result<BeaconSignatureBody, Error> {
    let usage_error = |reason: String| Error::Usage(format!("--file {}: {reason}", path.display()));
    let bytes = input_file::read_file_or_stdin(path, SIGNATURE_FILE_BYTES_MAX)
        .map_err(|error| usage_error(error.to_string()))?;
    let (text, _) = catalog::text::decode(&bytes, None).map_err(|error| usage_error(error.to_string()))?;
    parse_signature_body(&text).map_err(usage_error)
}

/// Builds the request body from a hexadecimal signature or a relay's JSON response. For a relay's response,
/// the body includes the round number, so that the cluster can report a wrong round.
fn parse_signature_body(text: &str) -> Result<BeaconSignatureBody, String> {
    if text.trim_start().starts_with('{') {
        let SignedRound { round, signature } =
            SignedRound::from_json(text.as_bytes()).map_err(|error| error.to_string())?;
        return Ok(BeaconSignatureBody {
            round: Some(round),
            signature: hex::encode(signature),
            ..Default::default()
        });
    }
    let signature = parse_hex::<48>(text).map_err(|error| error.to_string())?;
    Ok(BeaconSignatureBody { signature: hex::encode(signature), ..Default::default() })
}
