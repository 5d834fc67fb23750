//! The bodies of the routes for tokens, sign-ins, erasure, sinks and changes of the cluster.

use engine::operator::StaffRole;
use engine::{ActivityText, BuyerId, GroupId, SignInId, SignInSecret};
use utoipa::ToSchema;
use utoipa::openapi::Ref;

use super::body::{Nested, bodies};
use super::numbers::Integer;
use super::rule::{Description, Flag, List, Required, Unchecked, plain_rules};
use super::texts::{PeerAddress, Trimmed, texts};
use crate::schemas::string;
use crate::{ClusterChangeType, Word};

type NodeId = Integer<u64, 1, { u32::MAX as u64 }>;

bodies! {
    /// Parameters for signing in.
    pub struct SignInBody as "SessionInput" {
        token: PastedToken,
    }

    /// Parameters for starting a sign-in by email.
    pub struct EmailSignInBody as "SignInRequest" {
        email: String => "one email address, like ann@example.org, with only ASCII before the @",
        group: Option<GroupId> => "the group whose sale page the mail links to",
        state: Option<SignInState>,
    }

    /// Parameters for completing a sign-in by email.
    pub struct VerificationBody as "SignInVerification" {
        sign_in_id: SignInId,
        code: SignInSecret,
    }

    /// Parameters for creating a staff token.
    pub struct TokenBody as "TokenRequest" {
        name: Trimmed<ActivityText> => "a person's name of {}, with a letter or digit",
        role: Word<StaffRole> => "{}; a service token belongs in `auth.tokens`",
    }

    /// Parameters for erasing a buyer.
    pub struct ErasureBody as "ErasureRequest" {
        buyer_id: Unchecked<BuyerId>,
        /// Also erases a buyer whose orders count against a limit, who can then buy again.
        force: Flag,
    }

    /// Parameters for replaying events.
    pub struct EventReplayBody as "ReplayRequest" {
        from: ReplayStart,
    }

    /// Parameters for changing the nodes of the cluster or the placement of its replicas.
    pub struct ClusterChangeBody as "ClusterChange" {
        /// The kind of change.
        r#type: Required<ClusterChangeType>,
        /// The nodes to add for `add_nodes`, or the one node and its new address for `set_address`.
        nodes: Option<List<Nested<NewNodeBody>, 0, { usize::MAX }>>
            => "a non-empty list of objects with `id` and `peer` if `type` is `add_nodes`, a list of one if it is \
                `set_address`, and null otherwise",
        /// The ID of the node. Required for `remove_node` and `rejoin`.
        node: Option<NodeId> => "{} if `type` is `remove_node` or `rejoin`, and null otherwise",
        /// The new number of replicas per shard: 1, 3, 5 or 7. Optional for `add_nodes` and `rebalance`.
        replicas: Option<Integer<u16, 1, 7>> => "1, 3, 5 or 7, and null unless `type` is `add_nodes` or `rebalance`",
        /// Whether to only check the change and return the replica moves that it would make.
        dry_run: Flag,
    }

    /// A running node. For `add_nodes`, its data directory must be empty.
    pub struct NewNodeBody as "NewNodeRequest" {
        /// The ID of the node. For `add_nodes`, one that the cluster has never used.
        id: NodeId => "{}, listed once",
        peer: PeerAddress,
    }

    /// Parameters for replacing a node.
    pub struct NodeReplacementBody as "Replacement" {
        new: NodeId => "the ID of the new node, {}",
        peer: PeerAddress,
    }
}

plain_rules! {
    ClusterChangeType => Description::new(
        Ref::from_schema_name(ClusterChangeType::name()),
        "`add_nodes`, `remove_node`, `rebalance`, `abort`, `set_address` or `rejoin`",
    );
}

pub struct PastedToken;
pub struct SignInState;
/// The handler parses it, because that takes the clock.
pub struct ReplayStart;

texts! {
    PastedToken => String {
        string(),
        "a `viewer`, `support`, `service` or `admin` token of this cluster",
        |text| Some(without_bearer(text.trim()).to_owned()),
    }
    SignInState => u32 {
        string().pattern(Some("^[0-9a-f]{8}$")),
        "eight lowercase hex digits with which the id in the link will end",
        |text| u32::from_str_radix(text, 16).ok().filter(|state| format!("{state:08x}") == text),
    }
    ReplayStart => String {
        string().examples(["oldest"]),
        "`oldest`, `now`, or an RFC 3339 time in the past, like 2026-11-27T18:00:00Z",
        |text| Some(text.to_owned()),
    }
}

/// Removes the `Bearer` prefix that is often pasted with a token.
fn without_bearer(text: &str) -> &str {
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
        _ => text,
    }
}
