//! Which stage of an attempt's way a function belongs to.

/// Stages, each with how the paths of its functions begin. Of several that fit, the first counts.
const STAGES: [(&str, &[&str]); 11] = [
    ("HTTP", &["hyper", "http", "axum", "matchit", "tower"]),
    ("gateway", &["gateway", "flashsale", "serde", "meters", "sha2", "uuid", "humantime"]),
    ("route", &["raft::route", "engine::vocabulary::idempotency"]),
    ("peers", &["raft::peer", "raft::node"]),
    ("disk", &["raft::log", "raft::disk", "raft::snapshot", "engine::snapshot", "crc32c"]),
    ("actor", &["raft", "actix"]),
    ("codec", &["bincode", "engine::codec", "engine::vocabulary", "smol_str"]),
    ("engine", &["engine"]),
    ("openraft", &["openraft"]),
    ("runtime", &["tokio", "mio", "futures", "core::future"]),
    ("memory", &["mi_", "_mi_", "malloc", "_int_", "cfree", "__mem"]),
];

/// The stage of a function outside of the kernel, by the first path in its name that tells: a generic function of the standard
/// library counts for the type that it works on. What was inlined counts for the function that it stands in.
pub(crate) fn of(function: &str) -> &'static str {
    let stage =
        |path: &str| STAGES.iter().find(|(_, known)| known.iter().any(|known| path.starts_with(known)));
    function.split(['<', ' ', '&']).find_map(stage).map_or("other", |(name, _)| name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_first_path_that_tells_counts() {
        for (function, stage) in [
            ("<hyper::proto::h1::role::Server as hyper::proto::h1::Http1Transaction>::parse", "HTTP"),
            ("core::ptr::drop_in_place<bincode::error::DecodeError>", "codec"),
            ("raft::peer::stream::write::write_frames::{{closure}}", "peers"),
            ("raft::shard::credit::Credit::take", "actor"),
            ("openraft::core::raft_core::RaftCore<C,NF,LS,SM>::handle_notification", "openraft"),
            ("core::str::converts::from_utf8", "other"),
        ] {
            assert_eq!(super::of(function), stage, "{function}");
        }
    }
}
