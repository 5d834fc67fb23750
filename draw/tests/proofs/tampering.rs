//! Tests that verification detects a change to any part of a draw's proof, and reports the matching error.

use draw::{BeaconChain, Proof, Ticket, VerifyError, VerifyOptions};

use crate::{known_proof, verify_with_quicknet};

#[track_caller]
fn verify_error_after(change: impl FnOnce(&mut Proof)) -> VerifyError {
    let mut proof = known_proof();
    change(&mut proof);
    verify_with_quicknet(&proof).expect_err("the change is detected")
}

/// Recomputes the commitment, as a dishonest operator would.
fn recommit(proof: &mut Proof) {
    proof.entries.sort_by_key(|entry| entry.ticket);
    proof.commitment = draw::compute_commitment(&proof.manifest, &proof.entries);
}

fn winners_mut(proof: &mut Proof) -> &mut Vec<Ticket> {
    proof.winners.as_mut().expect("winners")
}

#[test]
fn entries_may_be_in_any_order() {
    let mut shuffled = known_proof();
    shuffled.entries.rotate_left(3);
    assert_eq!(
        verify_with_quicknet(&shuffled),
        Ok(verify_with_quicknet(&known_proof()).expect("a valid proof"))
    );
}

#[test]
fn the_commitment_covers_the_manifest_and_every_entry() {
    let changes: [fn(&mut Proof); 8] = [
        |proof| proof.commitment[31] ^= 1,
        |proof| proof.manifest.push(' '),
        |proof| proof.manifest = proof.manifest.replace(":4}", ":5}"),
        |proof| proof.manifest = proof.manifest.replace(":123", ":124"),
        |proof| proof.entries[1].ticket[31] ^= 1,
        |proof| proof.entries[1].product_id = "coat.l".into(),
        |proof| proof.entries[1].quantity += 1,
        |proof| drop(proof.entries.remove(1)),
    ];
    for change in changes {
        assert_eq!(verify_error_after(change).code(), "commitment_mismatch");
    }
}

#[test]
fn an_invalid_manifest_is_rejected_even_if_it_was_committed_to() {
    for (from, to, expected) in [
        ("52db", "62db", "unknown beacon chain 62db"),
        (":123", ":124", "not the beacon's signature of round 124"),
        (":123", ":0", "rounds start at 1"),
        ("15:12:30.250Z", "15:15:33.000Z", "due at 2023-08-23T15:15:33.000Z, which is not after"),
        ("15:12:30.250Z", "15:00:00.000-01:00", "not after entries closed at 2023-08-23T16:00:00.000Z"),
        ("15:12:30.250Z", "15:12:30", "closes_at: expected an RFC 3339 time"),
        (r#""coat.l":2,"#, "", r#"product "coat.l", which is not in the manifest"#),
        (r#""coat.l":2"#, r#""coat.l":9,"coat\u002el":2"#, r#"duplicate product "coat.l""#),
        (r#""round""#, r#""round":7,"round""#, "duplicate field `round`"),
        (r#""round""#, r#""Round":7,"round""#, "unknown field `Round`"),
        (r#""coat.l":2"#, r#""coat.l":2,"coat.l,1\n00":1"#, "an id must have"),
        (r#""coat""#, r#""\u001b[2J""#, "an id must have"),
    ] {
        let error = verify_error_after(|proof| {
            proof.manifest = proof.manifest.replace(from, to);
            recommit(proof);
        });
        assert!(error.to_string().contains(expected), "{to}: {error}");
    }
}

#[test]
fn invalid_entries_are_rejected_even_if_they_were_committed_to() {
    let ticket = known_proof().entries[0].ticket;
    let duplicate_ticket_error = verify_error_after(|proof| {
        proof.entries[4].ticket = ticket;
        recommit(proof);
    });
    assert_eq!(duplicate_ticket_error, VerifyError::DuplicateTicket(ticket));
    let zero_quantity_error = verify_error_after(|proof| {
        proof.entries[0].quantity = 0;
        recommit(proof);
    });
    assert_eq!(zero_quantity_error, VerifyError::ZeroQuantity(ticket));
}

#[test]
fn wrong_winner_errors_name_the_ticket() {
    let (winners, loser) = (winners_mut(&mut known_proof()).clone(), known_proof().entries[1].ticket);
    assert_eq!(
        verify_error_after(|proof| winners_mut(proof).truncate(3)),
        VerifyError::MissingWinner(winners[3])
    );
    assert_eq!(verify_error_after(|proof| winners_mut(proof).push(loser)), VerifyError::ExtraWinner(loser));
    assert_eq!(
        verify_error_after(|proof| winners_mut(proof)[0] = [9; 32]),
        VerifyError::ExtraWinner([9; 32])
    );
    assert_eq!(
        verify_error_after(|proof| winners_mut(proof).push(winners[0])),
        VerifyError::DuplicateWinner(winners[0])
    );
    let swapped_winners_error = verify_error_after(|proof| winners_mut(proof).swap(1, 2));
    assert_eq!(swapped_winners_error, VerifyError::WinnerOrder { position: 2, expected: winners[1] });
}

#[test]
fn removing_an_entry_and_recommitting_is_detected_only_with_a_saved_commitment_or_ticket() {
    let mut forged = known_proof();
    let options = VerifyOptions { ticket: None, commitment: Some(forged.commitment) };
    assert!(forged.verify(&BeaconChain::quicknet(), &options).expect("a valid proof").timing_checked);

    let removed = forged.entries.remove(0);
    recommit(&mut forged);
    forged.draw_winners(forged.signature.expect("a signature")).expect("a valid manifest");
    assert!(!verify_with_quicknet(&forged).expect("a consistent proof").timing_checked);
    assert_eq!(
        forged.verify(&BeaconChain::quicknet(), &options).map_err(|e| e.code()),
        Err("unexpected_commitment")
    );
    let options = VerifyOptions { ticket: Some(removed.ticket), commitment: None };
    assert_eq!(
        forged.verify(&BeaconChain::quicknet(), &options),
        Err(VerifyError::TicketNotFound(removed.ticket))
    );
}

#[test]
fn a_late_commitment_fails_verification() {
    assert_eq!(verify_error_after(|proof| proof.committed_late = true), VerifyError::Late { round: 123 });
    let pending = Proof { signature: None, winners: None, committed_late: true, ..known_proof() };
    assert_eq!(verify_with_quicknet(&pending), Err(VerifyError::Late { round: 123 }));
}

#[test]
fn a_proof_without_winners_yet_has_only_its_commitment_checked() {
    let mut pending = Proof { signature: None, winners: None, ..known_proof() };
    assert_eq!(verify_with_quicknet(&pending).map_err(|error| error.code()), Err("not_drawn"));
    pending.entries.pop();
    assert_eq!(verify_with_quicknet(&pending).map_err(|error| error.code()), Err("commitment_mismatch"));
    assert_eq!(verify_error_after(|proof| proof.signature = None).code(), "invalid_proof");
    assert_eq!(verify_error_after(|proof| proof.winners = None).code(), "invalid_proof");
}
