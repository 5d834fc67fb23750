//! The public proof of a draw, and its JSON format.

use std::borrow::Cow;
use std::io::{self, BufWriter, Write};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::encoding::{FormatError, Hex, from_json};
use crate::{Manifest, PublicEntry, Signature, Ticket};

const PROOF_FORMAT_VERSION: u64 = 1;

/// Everything that is needed to repeat a draw. A public randomness beacon publishes a signature for each
/// scheduled round, and one such signature decides the draw. Until it is published, the proof has no
/// signature and no winners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The exact JSON text of the [`Manifest`] (the draw's terms). Reformatting it could change its hash.
    pub manifest: String,
    /// The entries, in any order.
    pub entries: Vec<PublicEntry>,
    /// The hash of the manifest and the entries.
    pub commitment: [u8; 32],
    pub signature: Option<Signature>,
    /// The winning tickets, in ranking order.
    pub winners: Option<Vec<Ticket>>,
    /// Whether the commitment was made after the deciding signature was due to be published. The seller may
    /// then have known that signature.
    pub committed_late: bool,
}

impl Proof {
    /// Sorts `entries` by ticket and computes the commitment.
    pub fn commit(manifest: &Manifest, mut entries: Vec<PublicEntry>) -> Proof {
        entries.sort_unstable_by_key(|entry| entry.ticket);
        let manifest = manifest.to_json();
        let commitment = crate::compute_commitment(&manifest, &entries);
        Proof { manifest, entries, commitment, signature: None, winners: None, committed_late: false }
    }

    /// Adds a verified `signature` and the winners that follow from it. Returns the ranking, as indexes of
    /// `entries`. Fails if the manifest is invalid.
    pub fn draw_winners(&mut self, signature: Signature) -> Result<Vec<u32>, FormatError> {
        let (ranking, winners) = self.rank(&Manifest::from_json(&self.manifest)?, &signature);
        self.signature = Some(signature);
        self.winners = Some(winners);
        Ok(ranking)
    }

    /// Computes the ranking and the winning tickets.
    pub(crate) fn rank(&self, manifest: &Manifest, signature: &Signature) -> (Vec<u32>, Vec<Ticket>) {
        let seed = crate::compute_seed(&self.commitment, signature);
        let ranking = crate::rank_tickets(&seed, self.entries.iter().map(|entry| &entry.ticket));
        let winners = crate::select_winners(&manifest.stock, &self.entries, &ranking);
        (ranking, winners.iter().map(|&index| self.entries[index as usize].ticket).collect())
    }

    /// Parses a proof without verifying it. Unknown fields are ignored.
    pub fn from_json(json: &[u8]) -> Result<Proof, FormatError> {
        let document: ProofDocument = from_json(json)?;
        Ok(Proof {
            manifest: document.manifest.into_owned(),
            entries: document.entries.into_owned(),
            commitment: document.commitment.0,
            signature: document.signature.map(|signature| signature.0),
            winners: document.winners.map(|winners| winners.into_iter().map(|ticket| ticket.0).collect()),
            committed_late: document.late,
        })
    }

    /// Writes the proof as one line of JSON. `writer` need not be buffered.
    pub fn write_json(&self, writer: impl Write) -> io::Result<()> {
        let document = ProofDocument {
            version: PROOF_FORMAT_VERSION,
            manifest: Cow::Borrowed(&self.manifest),
            entries: Cow::Borrowed(&self.entries),
            commitment: Hex(self.commitment),
            signature: self.signature.map(Hex),
            winners: self.winners.as_ref().map(|winners| winners.iter().copied().map(Hex).collect()),
            late: self.committed_late,
        };
        let mut writer = BufWriter::new(writer);
        serde_json::to_writer(&mut writer, &document)?;
        writer.flush()
    }

    pub fn to_json(&self) -> Vec<u8> {
        let mut json = Vec::new();
        self.write_json(&mut json).expect("writing to memory succeeds");
        json
    }
}

#[derive(Deserialize, Serialize)]
#[serde(expecting = "an object")]
struct ProofDocument<'a> {
    #[serde(deserialize_with = "deserialize_supported_version")]
    version: u64,
    manifest: Cow<'a, str>,
    entries: Cow<'a, [PublicEntry]>,
    commitment: Hex<32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signature: Option<Hex<48>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    winners: Option<Vec<Hex<32>>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    late: bool,
}

/// Rejects an unsupported version as soon as it is parsed. Otherwise a later field in that version's format
/// could cause a less useful error.
fn deserialize_supported_version<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    match u64::deserialize(deserializer)? {
        PROOF_FORMAT_VERSION => Ok(PROOF_FORMAT_VERSION),
        other => Err(de::Error::custom(format_args!(
            "this verifier reads version {PROOF_FORMAT_VERSION}, found {other}"
        ))),
    }
}

#[derive(Deserialize, Serialize)]
#[serde(expecting = "an object")]
struct EntryDocument<'a> {
    ticket: Hex<32>,
    #[serde(borrow)]
    product_id: Cow<'a, str>,
    quantity: u32,
}

impl Serialize for PublicEntry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let product_id = Cow::Borrowed(self.product_id.as_str());
        EntryDocument { ticket: Hex(self.ticket), product_id, quantity: self.quantity }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PublicEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PublicEntry, D::Error> {
        let EntryDocument { ticket, product_id, quantity } = EntryDocument::deserialize(deserializer)?;
        Ok(PublicEntry { ticket: ticket.0, product_id: product_id.into(), quantity })
    }
}
