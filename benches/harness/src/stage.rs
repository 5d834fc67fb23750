//! Maps profiled functions to stages of the request path.

/// Stages with the path prefixes of their functions. The first match wins.
const STAGES: [(&str, &[&str]); 11] = [
    ("HTTP", &["hyper", "http", "axum", "matchit", "tower"]),
    ("gateway", &["gateway", "flashsale", "serde", "telemetry", "sha2", "uuid", "humantime"]),
    ("route", &["node::route", "engine::types::idempotency"]),
    ("peers", &["raft::peer", "node::handler"]),
    ("disk", &["raft::log", "raft::disk", "raft::snapshot", "engine::snapshot", "crc32c"]),
    ("actor", &["node", "raft", "actix"]),
    ("codec", &["bincode", "primitives::codec", "engine::types", "smol_str"]),
    ("engine", &["engine"]),
    ("openraft", &["openraft"]),
    ("runtime", &["tokio", "mio", "futures", "core::future"]),
    ("memory", &["mi_", "_mi_", "malloc", "_int_", "cfree", "__mem"]),
];

/// Returns the stage of a user-space function, based on the first recognized path in its symbol name.
///
/// A generic standard library function is thus attributed to its type argument. Inlined code is attributed to
/// its caller.
pub(crate) fn classify(function: &str) -> &'static str {
    let stage = |path: &str| {
        STAGES.iter().find(|(_, prefixes)| prefixes.iter().any(|prefixes| path.starts_with(prefixes)))
    };
    function.split(['<', ' ', '&']).find_map(stage).map_or("other", |(name, _)| name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn first_recognized_path_decides_stage() {
        for (function, stage) in [
            ("<hyper::proto::h1::role::Server as hyper::proto::h1::Http1Transaction>::parse", "HTTP"),
            ("core::ptr::drop_in_place<bincode::error::DecodeError>", "codec"),
            ("raft::peer::stream::write::write_frames::{{closure}}", "peers"),
            ("node::shard::claims::PendingClaims::acquire", "actor"),
            ("openraft::core::raft_core::RaftCore<C,NF,LS,SM>::handle_notification", "openraft"),
            ("core::str::converts::from_utf8", "other"),
        ] {
            assert_eq!(super::classify(function), stage, "{function}");
        }
    }
}
