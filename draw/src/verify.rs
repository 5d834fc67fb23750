//! Verifies the published proof of a draw.
//!
//! The operator first publishes a commitment, which is a hash of the draw's entries and manifest. The
//! manifest lists the draw's parameters and stock. A later round of a public randomness beacon then decides
//! the winners.

use std::collections::HashSet;

use hex::encode as hex;

use crate::encoding::{FormatError, format_time};
use crate::{BeaconChain, BeaconError, Manifest, Proof, PublicEntry, Ticket};

/// What an entrant knows independently of the proof.
#[derive(Clone, Copy, Debug, Default)]
pub struct VerifyOptions {
    /// A ticket that must be in the draw.
    pub ticket: Option<Ticket>,
    /// The commitment as the entrant fetched it before the beacon round was due. The proof alone cannot show
    /// that the commitment existed by then.
    pub commitment: Option<[u8; 32]>,
}

/// A summary of a valid proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyReport {
    pub manifest: Manifest,
    /// The Unix time at which the beacon round was due.
    pub due_at_ms: u64,
    pub commitment: [u8; 32],
    pub entry_count: usize,
    pub winner_count: usize,
    /// Whether the commitment was compared with [`VerifyOptions::commitment`].
    pub timing_checked: bool,
    /// How the ticket in [`VerifyOptions::ticket`] did in the draw, if one was given.
    pub ticket_result: Option<TicketResult>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TicketResult {
    pub entry: PublicEntry,
    /// The entry's position in the draw's ranking of all entries, starting at 1.
    pub rank: usize,
    pub won: bool,
}

/// Why a proof does not prove a fair draw.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("the manifest is invalid: {0}")]
    Manifest(FormatError),
    #[error("the draw uses the unknown beacon chain {}, not {}", hex(.found), hex(.expected))]
    UnknownChain { found: [u8; 32], expected: [u8; 32] },
    #[error(
        "round {round} was due at {}, which is not after entries closed at {}, so its randomness was known \
         while entries could change",
        format_time(*.due_at_ms),
        format_time(*.closes_at_ms)
    )]
    RoundTooEarly { round: u64, due_at_ms: u64, closes_at_ms: u64 },
    #[error("duplicate ticket {} in the entries", hex(.0))]
    DuplicateTicket(Ticket),
    #[error("ticket {} is for product {product_id:?}, which is not in the manifest", hex(.ticket))]
    UnknownProduct { ticket: Ticket, product_id: String },
    #[error("ticket {} has a quantity of 0", hex(.0))]
    ZeroQuantity(Ticket),
    #[error(
        "the commitment {} does not match the manifest and the entries, which hash to {}",
        hex(.stated),
        hex(.computed)
    )]
    CommitmentMismatch { stated: [u8; 32], computed: [u8; 32] },
    #[error(
        "the proof's commitment {} differs from the expected commitment {}; the proof is of another draw, or \
         its manifest or entries were changed",
        hex(.stated),
        hex(.expected)
    )]
    UnexpectedCommitment { stated: [u8; 32], expected: [u8; 32] },
    #[error("ticket {} is not in the draw", hex(.0))]
    TicketNotFound(Ticket),
    #[error(
        "the draw has not happened yet: the proof has no signature and no winners. Its commitment {} matches \
         its entries. Keep the commitment, and fetch the proof again after round {round}, due at {}",
        hex(.commitment),
        format_time(*.due_at_ms)
    )]
    NotDrawn { commitment: [u8; 32], round: u64, due_at_ms: u64 },
    #[error("the proof has `{present}` but no `{missing}`")]
    Incomplete { present: &'static str, missing: &'static str },
    #[error(transparent)]
    Signature(BeaconError),
    #[error("ticket {} won, but is missing from the winners", hex(.0))]
    MissingWinner(Ticket),
    #[error("ticket {} is listed among the winners, but did not win", hex(.0))]
    ExtraWinner(Ticket),
    #[error("ticket {} is listed among the winners more than once", hex(.0))]
    DuplicateWinner(Ticket),
    #[error("the winners are not in ranking order: winner {position} must be ticket {}", hex(.expected))]
    WinnerOrder { position: usize, expected: Ticket },
    #[error(
        "the draw is unproven: its commitment is marked late, so the operator could have known round {round} \
         before committing to the entries"
    )]
    Late { round: u64 },
}

impl VerifyError {
    /// Returns a stable name for scripts.
    pub fn code(&self) -> &'static str {
        match self {
            VerifyError::Manifest(_) => "invalid_manifest",
            VerifyError::UnknownChain { .. } => "unknown_chain",
            VerifyError::RoundTooEarly { .. } => "round_too_early",
            VerifyError::DuplicateTicket(_) => "duplicate_ticket",
            VerifyError::UnknownProduct { .. } => "unknown_product",
            VerifyError::ZeroQuantity(_) => "zero_quantity",
            VerifyError::CommitmentMismatch { .. } => "commitment_mismatch",
            VerifyError::UnexpectedCommitment { .. } => "unexpected_commitment",
            VerifyError::TicketNotFound(_) => "ticket_not_found",
            VerifyError::NotDrawn { .. } => "not_drawn",
            VerifyError::Incomplete { .. } => "invalid_proof",
            VerifyError::Signature(_) => "invalid_signature",
            VerifyError::MissingWinner(_)
            | VerifyError::ExtraWinner(_)
            | VerifyError::DuplicateWinner(_)
            | VerifyError::WinnerOrder { .. } => "wrong_winners",
            VerifyError::Late { .. } => "late",
        }
    }
}

impl Proof {
    /// Recomputes the draw with the randomness of the beacon `chain`. Returns a summary if the proof is
    /// valid, and otherwise the first error found.
    pub fn verify(&self, chain: &BeaconChain, options: &VerifyOptions) -> Result<VerifyReport, VerifyError> {
        let manifest = Manifest::from_json(&self.manifest).map_err(VerifyError::Manifest)?;
        let Manifest { beacon_round, closes_at_ms, .. } = manifest;
        if manifest.beacon_chain_hash != chain.hash {
            return Err(VerifyError::UnknownChain {
                found: manifest.beacon_chain_hash,
                expected: chain.hash,
            });
        }
        let due_at_ms = chain.due_at_ms(beacon_round);
        if due_at_ms <= closes_at_ms {
            return Err(VerifyError::RoundTooEarly { round: beacon_round, due_at_ms, closes_at_ms });
        }
        self.check_entries(&manifest)?;
        let commitment = self.commitment;
        if let Some(expected) = options.commitment.filter(|expected| *expected != commitment) {
            return Err(VerifyError::UnexpectedCommitment { stated: commitment, expected });
        }
        let find_entry_index = |ticket| {
            let index = self.entries.iter().position(|entry| entry.ticket == ticket);
            index.ok_or(VerifyError::TicketNotFound(ticket))
        };
        let ticket_entry_index = options.ticket.map(find_entry_index).transpose()?;

        let (signature, listed_winners) = match (&self.signature, &self.winners) {
            (Some(signature), Some(listed_winners)) => (signature, listed_winners),
            (Some(_), None) => {
                return Err(VerifyError::Incomplete { present: "signature", missing: "winners" });
            }
            (None, Some(_)) => {
                return Err(VerifyError::Incomplete { present: "winners", missing: "signature" });
            }
            (None, None) if self.committed_late => return Err(VerifyError::Late { round: beacon_round }),
            (None, None) => return Err(VerifyError::NotDrawn { commitment, round: beacon_round, due_at_ms }),
        };
        chain.verify(beacon_round, signature).map_err(VerifyError::Signature)?;
        let (ranking, winners) = self.rank(&manifest, signature);
        compare_winners(listed_winners, &winners)?;
        // Lateness is checked last, so that a proof with a late commitment and another error reports the
        // other error.
        if self.committed_late {
            return Err(VerifyError::Late { round: beacon_round });
        }

        let ticket_result = ticket_entry_index.map(|entry_index| TicketResult {
            entry: self.entries[entry_index].clone(),
            rank: 1 + ranking.iter().take_while(|&&index| index as usize != entry_index).count(),
            won: winners.contains(&self.entries[entry_index].ticket),
        });
        Ok(VerifyReport {
            manifest,
            due_at_ms,
            commitment,
            entry_count: self.entries.len(),
            winner_count: winners.len(),
            timing_checked: options.commitment.is_some(),
            ticket_result,
        })
    }

    /// Checks that the entries are valid and are the ones that were committed to.
    fn check_entries(&self, manifest: &Manifest) -> Result<(), VerifyError> {
        let mut sorted: Vec<&PublicEntry> = self.entries.iter().collect();
        sorted.sort_unstable_by_key(|entry| &entry.ticket);
        if let Some(pair) = sorted.windows(2).find(|pair| pair[0].ticket == pair[1].ticket) {
            return Err(VerifyError::DuplicateTicket(pair[0].ticket));
        }
        for PublicEntry { ticket, product_id, quantity } in &self.entries {
            if !manifest.stock.contains_key(product_id.as_str()) {
                let product_id = product_id.chars().take(100).collect();
                return Err(VerifyError::UnknownProduct { ticket: *ticket, product_id });
            }
            if *quantity == 0 {
                return Err(VerifyError::ZeroQuantity(*ticket));
            }
        }
        let computed = crate::compute_commitment(&self.manifest, sorted);
        if computed != self.commitment {
            return Err(VerifyError::CommitmentMismatch { stated: self.commitment, computed });
        }
        Ok(())
    }
}

fn compare_winners(listed_winners: &[Ticket], winners: &[Ticket]) -> Result<(), VerifyError> {
    if listed_winners == winners {
        return Ok(());
    }
    let winning_tickets: HashSet<&Ticket> = winners.iter().collect();
    let mut seen = HashSet::new();
    for ticket in listed_winners {
        if !winning_tickets.contains(ticket) {
            return Err(VerifyError::ExtraWinner(*ticket));
        }
        if !seen.insert(ticket) {
            return Err(VerifyError::DuplicateWinner(*ticket));
        }
    }
    if let Some(ticket) = winners.iter().find(|ticket| !seen.contains(ticket)) {
        return Err(VerifyError::MissingWinner(*ticket));
    }
    // The lists differ but have the same tickets, so some position differs.
    let index = listed_winners.iter().zip(winners).take_while(|(listed, winner)| listed == winner).count();
    Err(VerifyError::WinnerOrder { position: index + 1, expected: winners[index] })
}
