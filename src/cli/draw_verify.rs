//! `flashsale draw verify`: checks offline that a draw chose its winners fairly.
//!
//! The server first publishes a commitment, which is a hash of the draw's entries and stock. The winners are
//! then derived from a later signature by a public randomness beacon, such as drand, which signs numbered
//! rounds on a fixed schedule. The proof is a JSON document from which the draw can be repeated.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use draw::{
    BeaconChain, BeaconError, FormatError, Proof, VerifyError, VerifyOptions, format_time, parse_hex,
};
use serde::Serialize;

use crate::output;

/// Maximum size of a proof file. It is about twice the size of a worst-case proof, in which 2 million entries
/// all win and all have product ids of the maximum length.
const PROOF_BYTES_MAX: u64 = 1 << 30;
/// Maximum size of the `--chain` file, which holds a beacon's public key and schedule (its drand "chain").
const CHAIN_FILE_BYTES_MAX: u64 = 1 << 16;

/// Checks the proof of a draw, without contacting a server.
///
/// Verifies the beacon's signature against the built-in drand quicknet key, and recomputes the commitment
/// and the winners. A proof cannot show when its commitment was made. To check that too, save the commitment
/// before the beacon's round is due and pass it with --commitment.
///
/// Exits with status 1 if the proof is invalid, if it shows that the commitment was made too late, or if the
/// draw has not happened yet.
#[derive(Debug, clap::Args)]
pub struct VerifyArgs {
    /// The response of `GET /v1/groups/{group}/draw/proof`, or `-` for stdin.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Require this ticket to be in the draw, and print its rank and result.
    #[arg(long, value_name = "HEX", value_parser = parse_hex::<32>)]
    ticket: Option<[u8; 32]>,
    /// Require this commitment, which you saved before the round was due.
    #[arg(long, value_name = "HEX", value_parser = parse_hex::<32>)]
    commitment: Option<[u8; 32]>,
    /// Trust the beacon described by this drand `/info` document instead of quicknet.
    #[arg(long, value_name = "INFO.json")]
    chain: Option<PathBuf>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("--chain {path}: {source}")]
    Chain { path: PathBuf, source: BeaconError },
    #[error("{path} is not a draw proof: {source}")]
    Format { path: PathBuf, source: FormatError },
    #[error("{0}; if you trust that beacon, pass its /info document with --chain")]
    UnknownChain(VerifyError),
    #[error(transparent)]
    Invalid(VerifyError),
}

impl Error {
    pub fn is_usage_error(&self) -> bool {
        matches!(self, Error::Read { .. } | Error::Chain { .. })
    }

    fn code(&self) -> &'static str {
        match self {
            Error::Read { .. } => "unreadable_file",
            Error::Chain { .. } => "invalid_chain",
            Error::Format { .. } => "invalid_proof",
            Error::UnknownChain(error) | Error::Invalid(error) => error.code(),
        }
    }
}

/// Verifies the proof and prints the result.
pub fn run(args: &VerifyArgs) -> Result<(), Error> {
    let result = verify(args);
    match &result {
        Ok(report) => output::print_report(report, args.json),
        Err(error) if args.json => {
            output::print_json(
                &serde_json::json!({ "ok": false, "code": error.code(), "message": error.to_string() }),
            );
        }
        Err(_) => {}
    }
    result.map(drop)
}

fn verify(args: &VerifyArgs) -> Result<DrawVerificationReport, Error> {
    let chain = match &args.chain {
        Some(path) => BeaconChain::from_info_json(read_text(path, CHAIN_FILE_BYTES_MAX)?.as_bytes())
            .map_err(|source| Error::Chain { path: path.clone(), source })?,
        None => BeaconChain::quicknet(),
    };
    let proof = Proof::from_json(read_text(&args.file, PROOF_BYTES_MAX)?.as_bytes())
        .map_err(|source| Error::Format { path: display_name(&args.file), source })?;
    match proof.verify(&chain, &VerifyOptions { ticket: args.ticket, commitment: args.commitment }) {
        Ok(report) => Ok(DrawVerificationReport::new(report, &chain)),
        Err(error @ VerifyError::UnknownChain { .. }) => Err(Error::UnknownChain(error)),
        Err(error) => Err(Error::Invalid(error)),
    }
}

fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

fn display_name(path: &Path) -> PathBuf {
    if is_stdin(path) { "stdin".into() } else { path.to_owned() }
}

fn read_text(path: &Path, bytes_max: u64) -> Result<String, Error> {
    let read = || Ok(catalog::text::decode(&read_bytes(path, bytes_max)?, None)?.0.into_owned());
    read().map_err(|source| Error::Read { path: display_name(path), source })
}

fn read_bytes(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let too_large = || io::Error::other(format!("it is larger than the limit of {bytes_max} bytes"));
    let reader: Box<dyn Read> = if is_stdin(path) {
        Box::new(io::stdin())
    } else if path.metadata()?.len() > bytes_max {
        return Err(too_large());
    } else {
        Box::new(File::open(path)?)
    };
    let mut bytes = Vec::new();
    let length = reader.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if length as u64 > bytes_max { Err(too_large()) } else { Ok(bytes) }
}

/// The result of a successful verification. Its strings are safe to print without escaping, because
/// verification accepts only ids of letters, digits and `_.-`.
#[derive(Debug, Serialize)]
struct DrawVerificationReport {
    ok: bool,
    group: String,
    chain: String,
    quicknet: bool,
    round: u64,
    closes_at: String,
    round_due_at: String,
    commitment: String,
    timing_checked: bool,
    entries: usize,
    winners: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    ticket: Option<TicketReport>,
}

#[derive(Debug, Serialize)]
struct TicketReport {
    ticket: String,
    product_id: String,
    quantity: u32,
    rank: usize,
    won: bool,
}

impl DrawVerificationReport {
    fn new(report: draw::VerifyReport, chain: &BeaconChain) -> DrawVerificationReport {
        DrawVerificationReport {
            ok: true,
            group: report.manifest.product_group,
            chain: hex::encode(chain.hash),
            quicknet: *chain == BeaconChain::quicknet(),
            round: report.manifest.beacon_round,
            closes_at: format_time(report.manifest.closes_at_ms),
            round_due_at: format_time(report.due_at_ms),
            commitment: hex::encode(report.commitment),
            timing_checked: report.timing_checked,
            entries: report.entry_count,
            winners: report.winner_count,
            ticket: report.ticket_result.map(|result| TicketReport {
                ticket: hex::encode(result.entry.ticket),
                product_id: result.entry.product_id.into(),
                quantity: result.entry.quantity,
                rank: result.rank,
                won: result.won,
            }),
        }
    }
}

impl fmt::Display for DrawVerificationReport {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let DrawVerificationReport {
            group,
            chain,
            round,
            closes_at,
            round_due_at,
            commitment,
            entries,
            winners,
            ..
        } = self;

        writeln!(f, "The proof of the draw for group {group} is valid.")?;
        writeln!(f, "entries     {entries}, closed at {closes_at}")?;
        writeln!(f, "winners     {winners}")?;
        if self.quicknet {
            writeln!(f, "beacon      drand quicknet")?;
        } else {
            writeln!(f, "beacon      {chain}, from --chain")?;
            writeln!(
                f,
                "            This is not drand quicknet. The holder of its key can predict the draw."
            )?;
        }
        writeln!(f, "round       {round}, due at {round_due_at}")?;
        writeln!(f, "commitment  {commitment}")?;
        if let Some(TicketReport { product_id, quantity, rank, won, .. }) = &self.ticket {
            let result = if *won { "won" } else { "lost" };
            writeln!(
                f,
                "ticket      {result}: rank {rank} of {entries}, product {product_id}, quantity {quantity}"
            )?;
        }

        if self.timing_checked {
            write!(f, "The commitment matches yours. It was on time if you saved it before {round_due_at}.")
        } else {
            write!(
                f,
                "Timing was not checked: pass --commitment with the value saved before the round was due."
            )
        }
    }
}
