//! Tests the beacons that publish random signatures for draws: drand's public quicknet chain, and
//! `LocalRandomnessBeacon`, which stands in for it locally.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::UNIX_EPOCH;

use draw::{BeaconChain, BeaconError, LocalRandomnessBeacon, LocalRelay, SignedRound, format_time};
use serde_json::{Value, json};

use crate::known_proof;

fn quicknet_info() -> Value {
    json!({
        "public_key": hex::encode(BeaconChain::quicknet().public_key),
        "period": 3,
        "genesis_time": 1_692_803_367,
        "hash": "52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971",
        "groupHash": "f477d5c89f21a17c863a7f937c6a6d15859414d2be09cd448d4279af331c5d3e",
        "schemeID": "bls-unchained-g1-rfc9380",
        "metadata": { "beaconID": "quicknet" },
    })
}

fn parse_chain_info(info: &Value) -> Result<BeaconChain, BeaconError> {
    BeaconChain::from_info_json(info.to_string().as_bytes())
}

#[test]
fn quicknet_constants_hash_to_its_published_chain_hash() {
    let info = quicknet_info();
    assert_eq!(parse_chain_info(&info), Ok(BeaconChain::quicknet()));
    let api_v2_info = json!({
        "public_key": info["public_key"], "period": 3, "genesis_time": info["genesis_time"],
        "chain_hash": info["hash"], "genesis_seed": info["groupHash"], "scheme": info["schemeID"],
        "beacon_id": "quicknet",
    });
    assert_eq!(parse_chain_info(&api_v2_info), Ok(BeaconChain::quicknet()));
}

#[test]
fn a_changed_chain_description_is_rejected() {
    let local_chain_info: Value =
        serde_json::from_str(&LocalRandomnessBeacon::new([1; 32], 100, 1).to_info_json()).expect("JSON");
    for (field, value, expected) in [
        ("public_key", quicknet_info()["public_key"].clone(), BeaconError::HashMismatch),
        ("period", json!(2), BeaconError::HashMismatch),
        ("genesis_time", json!(101), BeaconError::HashMismatch),
        ("groupHash", json!("00".repeat(32)), BeaconError::HashMismatch),
        ("metadata", json!({ "beaconID": "default" }), BeaconError::HashMismatch),
        ("schemeID", json!("pedersen-bls-chained"), BeaconError::UnsupportedScheme),
    ] {
        let mut info = local_chain_info.clone();
        info[field] = value;
        assert_eq!(parse_chain_info(&info), Err(expected), "{field}");
    }
}

#[test]
fn a_custom_chain_with_an_invalid_period_key_or_hash_is_rejected() {
    let BeaconChain { hash, public_key, .. } = BeaconChain::quicknet();
    let mut point_at_infinity = [0; 96];
    point_at_infinity[0] = 0xc0;
    assert!(BeaconChain::new([1; 32], public_key, 0, 1).is_ok());
    assert_eq!(BeaconChain::new([1; 32], public_key, 0, 0), Err(BeaconError::ZeroPeriod));
    assert_eq!(BeaconChain::new([1; 32], [7; 96], 0, 1), Err(BeaconError::InvalidPublicKey));
    assert_eq!(BeaconChain::new([1; 32], point_at_infinity, 0, 1), Err(BeaconError::InvalidPublicKey));
    assert_eq!(BeaconChain::new(hash, public_key, 0, 3), Err(BeaconError::HashMismatch));
}

#[test]
fn round_1_is_due_at_genesis() {
    let chain = BeaconChain::quicknet();
    assert_eq!(format_time(chain.due_at_ms(1)), "2023-08-23T15:09:27.000Z");
    let due_at_ms = chain.due_at_ms(123);
    assert_eq!(format_time(due_at_ms), "2023-08-23T15:15:33.000Z");
    let rounds = [0, due_at_ms - 3000, due_at_ms - 2999, due_at_ms, due_at_ms + 1]
        .map(|ms| chain.round_at_or_after(ms));
    assert_eq!(rounds, [1, 122, 123, 123, 124]);
    assert_eq!(chain.due_at_ms(u64::MAX), u64::MAX);
    assert_eq!(chain.due_at_ms(chain.round_at_or_after(u64::MAX)), u64::MAX);
}

#[test]
fn a_round_has_exactly_one_valid_signature() {
    let (chain, signature) = (BeaconChain::quicknet(), known_proof().signature.expect("a signature"));
    assert_eq!(chain.verify(123, &signature), Ok(()));
    assert_eq!(chain.verify(124, &signature), Err(BeaconError::InvalidSignature { round: 124 }));
    for bit in 0..48 * 8 {
        let mut changed = signature;
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(chain.verify(123, &changed).is_err(), "bit {bit}");
    }
    let mut point_at_infinity = [0; 48];
    point_at_infinity[0] = 0xc0;
    assert!(chain.verify(123, &point_at_infinity).is_err());
    assert!(chain.verify(123, &LocalRandomnessBeacon::new([1; 32], 0, 3).sign(123)).is_err());
}

#[test]
fn signed_round_json_and_path_match_public_drand_relays() {
    let signature = known_proof().signature.expect("a signature");
    let published = json!({
        "round": 123,
        "randomness": "fb8f7bc29bf24db51871ec8c79f3a1e4bd0557bc0dfcee9ed1d924e69d1c60dc",
        "signature": hex::encode(signature),
    });
    let signed_round = SignedRound { round: 123, signature };
    assert_eq!(SignedRound::from_json(published.to_string().as_bytes()), Ok(signed_round));
    assert_eq!(serde_json::from_str::<Value>(&signed_round.to_json()).expect("JSON"), published);
    assert_eq!(
        BeaconChain::quicknet().round_path(123),
        "/52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971/public/123"
    );
}

fn http_get(relay: &LocalRelay, path: &str) -> (u16, Vec<u8>) {
    let mut stream = TcpStream::connect(relay.address()).expect("the relay listens");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("the request is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a complete response");
    (head[9..12].parse().expect("a status"), body.into())
}

#[test]
fn the_local_relay_serves_due_rounds_while_it_is_available() {
    let now = UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs();
    let beacon = LocalRandomnessBeacon::new([1; 32], now - 4000, 3600);
    let (chain, relay) = (beacon.chain(), beacon.serve(0).expect("a free port"));
    assert_eq!(BeaconChain::from_info_json(&http_get(&relay, &chain.info_path()).1), Ok(chain.clone()));

    let round = SignedRound::from_json(&http_get(&relay, &chain.round_path(2)).1).expect("a round");
    assert_eq!((round.round, chain.verify(2, &round.signature)), (2, Ok(())));
    for path in [chain.round_path(0), chain.round_path(3), BeaconChain::quicknet().round_path(2)] {
        assert_eq!(http_get(&relay, &path).0, 404, "{path}");
    }

    relay.set_available(false);
    assert_eq!(http_get(&relay, &chain.round_path(2)), (503, Vec::new()));
    relay.set_available(true);
    assert_eq!(http_get(&relay, &chain.round_path(2)).0, 200);
}
