//! Derives cluster-wide keys from a shard's secret.

use engine::ShardId;
use hmac::{Hmac, Mac};
use sha2::Sha256;

use crate::Node;
use crate::membership::status;

impl Node {
    /// Derives the key for `purpose` from the shard's secret, without revealing the secret. The key is the
    /// same on every node and never changes. Returns `None` if the local replica is not initialized.
    pub async fn derive_key(&self, shard: ShardId, purpose: &str) -> Option<[u8; 32]> {
        let replica = self.replicas.get(usize::from(shard.0))?;
        status::origin(replica).await.map(|secret| derive(&secret, purpose))
    }
}

fn derive(secret: &[u8; 16], purpose: &str) -> [u8; 32] {
    let mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC accepts keys of any length");
    mac.chain_update(purpose).finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_depends_on_secret_and_purpose() {
        let key = derive(&[7; 16], "tickets");
        assert_eq!(key, derive(&[7; 16], "tickets"));
        assert_ne!(key, derive(&[7; 16], "other tickets"));
        assert_ne!(key, derive(&[8; 16], "tickets"));
    }
}
