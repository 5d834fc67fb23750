//! The body of `PUT /v1/cluster/nodes/{id}/replacement`.

use api_model::schemas;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::handler::shared_fields::deserialize_integer;
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

/// Parameters for replacing a node.
#[derive(Deserialize, ToSchema)]
#[schema(as = Replacement)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeReplacementBody {
    #[schema(minimum = 1, maximum = 4_294_967_295_u64)]
    #[serde(deserialize_with = "deserialize_integer")]
    new: u64,
    #[schema(schema_with = schemas::host_and_port)]
    peer: String,
}

/// Maximum length of `host:port`. Every valid DNS name fits.
const PEER_ADDRESS_BYTES_MAX: usize = 300;

impl JsonBody for NodeReplacementBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("new", "the ID of the new node, from 1 to 4294967295"),
        ("peer", "the new node's peer address as host:port, with a port from 1 to 65535"),
    ];
}

impl NodeReplacementBody {
    /// Validates the fields and returns the new node's id and peer address.
    pub(crate) fn validate(self) -> Result<(u64, String), Problem> {
        Self::check_field("new", (1..=u64::from(u32::MAX)).contains(&self.new))?;
        Self::check_field("peer", is_host_and_port(&self.peer))?;
        Ok((self.new, self.peer))
    }
}

pub(super) fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_port_valid = port.parse::<u16>().is_ok_and(|port| port > 0) && !port.starts_with('+');
    is_port_valid
        && !host.is_empty()
        && text.len() <= PEER_ADDRESS_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_requires_host_and_port() {
        for valid in ["127.0.0.1:9080", "node-4.example.net:1", "[::1]:65535"] {
            assert!(is_host_and_port(valid), "{valid}");
        }
        for invalid in ["", "node-4", ":9080", "node-4:", "node-4:0", "node-4:65536", "node 4:1", "node-4:+1"]
        {
            assert!(!is_host_and_port(invalid), "{invalid}");
        }
    }
}
