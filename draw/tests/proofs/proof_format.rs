//! Tests a draw against known results, and tests how its proof is written and parsed.

use draw::{BeaconChain, LocalRandomnessBeacon, Manifest, Proof, PublicEntry, VerifyOptions};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use crate::{KNOWN_PROOF_JSON, known_proof, verify_with_quicknet};

#[test]
fn running_the_draw_reproduces_the_known_proof_byte_for_byte() {
    let known = known_proof();
    let manifest = Manifest {
        product_group: "coat".to_owned(),
        beacon_chain_hash: BeaconChain::quicknet().hash,
        beacon_round: 123,
        closes_at_ms: 1_692_803_550_250,
        stock: [("coat.m".to_owned(), 4), ("coat.l".to_owned(), 2)].into(),
    };
    let mut drawn = Proof::commit(&manifest, known.entries.iter().rev().cloned().collect());
    assert_eq!(drawn.draw_winners(known.signature.expect("a signature")), Ok(vec![5, 3, 0, 6, 2, 4, 1]));
    assert_eq!(String::from_utf8(drawn.to_json()), Ok(KNOWN_PROOF_JSON.split_whitespace().collect()));
    assert_eq!(verify_with_quicknet(&known).expect("a valid proof").manifest, manifest);
}

#[test]
fn an_entry_for_fewer_units_wins_when_a_higher_ranked_entry_exceeds_the_stock() {
    let proof = known_proof();
    let result = |entry: &PublicEntry| {
        let options = VerifyOptions { ticket: Some(entry.ticket), commitment: None };
        let ticket_result =
            proof.verify(&BeaconChain::quicknet(), &options).expect("valid").ticket_result.expect("a result");
        (ticket_result.rank, ticket_result.entry.quantity, ticket_result.won)
    };
    let mut results: Vec<_> = proof.entries.iter().filter(|e| e.product_id == "coat.m").map(result).collect();
    results.sort_unstable();
    assert_eq!(results, [(1, 3, true), (2, 2, false), (4, 1, true), (7, 2, false)]);
}

#[test]
fn optional_fields_are_written_only_when_set() {
    let pending = Proof { signature: None, winners: None, committed_late: true, ..known_proof() };
    let json = String::from_utf8(pending.to_json()).expect("UTF-8");
    assert!(json.ends_with(&format!(r#""{}","late":true}}"#, hex::encode(pending.commitment))), "{json}");
    assert_eq!(Proof::from_json(json.as_bytes()), Ok(pending));
}

#[test]
fn hex_parsing_accepts_mixed_case_0x_prefix_and_whitespace() {
    let ticket = hex::encode(known_proof().entries[0].ticket);
    let json =
        KNOWN_PROOF_JSON.replace(&ticket, &format!(" 0x{} {}\\n", &ticket[..9], ticket[9..].to_uppercase()));
    assert_eq!(Proof::from_json(json.as_bytes()), Ok(known_proof()));
}

#[test]
fn a_parse_error_identifies_the_invalid_value() {
    let oversized_field = format!(r#""quantity": "{}""#, "é".repeat(10_000));
    for (from, to, expected) in [
        (r#""version": 1"#, r#""version": 2"#, "this verifier reads version 1, found 2"),
        (r#""version": 1"#, r#""version": 1, "winners": []"#, "duplicate field `winners`"),
        (r#""version": 1,"#, "", "missing field `version`"),
        (r#""ticket": "0c"#, r#""ticket": ""#, "entries[0].ticket: expected 64 hexadecimal digits, found 62"),
        (r#""signature": "b"#, r#""signature": "x"#, "signature: expected 96 hexadecimal digits, found 'x'"),
        (r#""quantity": 3"#, r#""quantity": -3"#, "entries[5].quantity"),
        (r#""quantity": 3"#, &oversized_field, "éé..."),
        ("]\n}", "]}{}", "invalid JSON: trailing characters"),
    ] {
        let error =
            Proof::from_json(KNOWN_PROOF_JSON.replace(from, to).as_bytes()).expect_err(to).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn an_edited_proof_verifies_only_if_it_equals_the_original(
        edits in vec((any::<Index>(), 0..3usize, "[-0-9a-fA-Fx\"\\\\,:{}\\[\\] .é\\x00]{0,2}"), 1..3),
    ) {
        let mut json = KNOWN_PROOF_JSON.as_bytes().to_vec();
        for (index, removed_len, inserted) in edits {
            let start = index.index(json.len() - removed_len);
            json.splice(start..start + removed_len, inserted.bytes());
        }
        if let Ok(edited) = Proof::from_json(&json) {
            prop_assert_eq!(verify_with_quicknet(&edited).is_ok(), edited == known_proof());
        }
    }

    #[test]
    fn any_draw_verifies_and_wastes_no_unit(
        stock in [0..12u64, 0..12u64],
        entries in vec((any::<[u8; 32]>(), 0..2usize, 1..5u32), 0..20),
        beacon_round in 2..u64::from(u32::MAX),
    ) {
        let (product_ids, randomness_beacon) = (["a.x", "a.y"], LocalRandomnessBeacon::new([2; 32], 1, 1));
        let manifest = Manifest {
            product_group: "a".to_owned(),
            beacon_chain_hash: randomness_beacon.chain().hash,
            beacon_round,
            closes_at_ms: beacon_round * 1000 - 1,
            stock: product_ids.map(str::to_owned).into_iter().zip(stock).collect(),
        };
        let entry = |&(ticket, id, quantity): &(_, usize, _)| PublicEntry { ticket, product_id: product_ids[id].into(), quantity };
        let mut proof = Proof::commit(&manifest, entries.iter().map(entry).collect());
        proof.draw_winners(randomness_beacon.sign(beacon_round))?;
        let proof = Proof::from_json(&proof.to_json())?;
        proof.verify(&randomness_beacon.chain(), &VerifyOptions::default())?;

        let winners = proof.winners.expect("winners");
        for (id, units) in manifest.stock {
            let entries = proof.entries.iter().filter(|entry| entry.product_id == id);
            let (won, lost): (Vec<_>, Vec<_>) = entries.partition(|entry| winners.contains(&entry.ticket));
            let sold: u64 = won.iter().map(|entry| u64::from(entry.quantity)).sum();
            prop_assert!(sold <= units && lost.iter().all(|entry| sold + u64::from(entry.quantity) > units));
        }
    }
}
