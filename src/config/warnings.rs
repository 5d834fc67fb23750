//! Warnings about valid but risky configurations.

use super::model::{Buyers, Config, Node};
use super::rules::{TOKEN_MIN, tokens};
use super::tls::Tls;

/// Shown wherever a single node is configured, started or inspected.
pub(crate) const NO_FAILOVER: &str = "a single node has no failover: sales stop while it is down, and its disk holds the \
                                      only copy of the data; run `flashsale backup` regularly";

/// Returns the warnings for `config` that apply to `nodes`.
pub(super) fn of(config: &Config, nodes: &[&Node]) -> Vec<String> {
    let short = tokens(config).filter(|(_, token)| token.expose().len() < TOKEN_MIN);
    let short = short.map(|(role, token)| short_token(role, token.expose().len()));
    let has_tokens = tokens(config).next().is_some();
    let is_plain = !config.tls.as_ref().is_some_and(Tls::serves_clients);
    let exposed = nodes.iter().filter(|_| has_tokens && is_plain).flat_map(|node| plain_doors(node));
    short.chain(exposed).chain(other_audiences(config)).chain(single_node(config)).collect()
}

fn single_node(config: &Config) -> Vec<String> {
    let [node] = config.nodes.as_slice() else { return Vec::new() };
    // A single node has no peers to report an existing cluster, so under a new id it would silently start empty.
    let siblings =
        node.data.parent().and_then(|parent| parent.read_dir().ok()).into_iter().flatten().flatten();
    let unused = siblings
        .map(|entry| entry.path())
        .filter(|path| *path != node.data && path.join("identity").is_file());
    let unused = unused.min().map(|path| {
        format!(
            "{} holds another node's data, which node {} does not use; if you need it, start it with its previous \
             [[node]] sections and move it with `flashsale backup` and `flashsale restore`",
            path.display(),
            node.id
        )
    });
    [NO_FAILOVER.to_owned()].into_iter().chain(unused).collect()
}

fn short_token(role: &str, length: usize) -> String {
    format!(
        "`auth.tokens.{role}` has a token of {length} characters, which is guessable; non-loopback \
         listeners require at least {TOKEN_MIN}"
    )
}

/// Warns if `aud` is unchecked: an identity provider signs tokens for other services with the same keys.
fn other_audiences(config: &Config) -> Option<String> {
    let Buyers::Jwt(jwt) = &config.auth.buyers else { return None };
    jwt.terms.audiences.is_empty().then(|| {
        "`auth.jwt.audiences` is empty, so tokens that the identity provider issued for other services are \
         accepted too; set it to the `aud` value of your buyers' tokens"
            .to_owned()
    })
}

/// Warns about each non-loopback listener of `node` that receives tokens over plain HTTP.
fn plain_doors(node: &Node) -> impl Iterator<Item = String> {
    let doors = node.endpoints().filter(|(section, door)| *section != "peer" && !door.is_loopback());
    doors.map(|(section, door)| {
        format!(
            "`node.{}.{section}.listen` is {}, and tokens are sent to it in plain HTTP; enable TLS \
             (`tls.directory`, `tls.http`) or use a TLS-terminating proxy",
            node.id, door.listen
        )
    })
}
