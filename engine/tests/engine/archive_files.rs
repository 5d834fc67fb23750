//! An in-memory stand-in for a node's files of archived orders. It builds the same commands as a node does.

use engine::archive::{ArchiveFile, ArchiveFileId, ArchiveOrders, ArchivedOrder, RestoreOrder};
use engine::{Command, Shard, codec};

/// Holds every version of every file that was written. Each version is a list of encoded orders, with `None`
/// for a removed order. A version's index in the outer vector is stored in the `checksum` field of its id.
#[derive(Default)]
pub(crate) struct FakeArchiveFiles(Vec<Vec<Option<Vec<u8>>>>);

impl FakeArchiveFiles {
    /// Writes a new file, and returns the command that archives its orders.
    pub(crate) fn write(&mut self, archive_generation: u64, orders: &[ArchivedOrder]) -> Command {
        let checksum = self.add_file_version(orders.iter().map(|order| Some(codec::encode(order))).collect());
        let file = ArchiveFileId { number: archive_generation, version: archive_generation, checksum };
        Command::ArchiveOrders(Box::new(ArchiveOrders::new(file, orders)))
    }

    /// Writes a new version of `file` that omits the orders that were restored to memory. Returns the command
    /// that makes the shard use this version.
    pub(crate) fn rewrite(&mut self, file: &ArchiveFile, version: u64) -> Command {
        let mut encoded_orders = self.encoded_orders(file).to_vec();
        file.restored_positions.iter().for_each(|&position| encoded_orders[usize::from(position)] = None);
        Command::RewriteArchiveFile(ArchiveFileId {
            version,
            checksum: self.add_file_version(encoded_orders),
            ..file.id
        })
    }

    /// Returns a restore command for each order of `shard` that is still archived.
    pub(crate) fn restore_commands(&self, shard: &Shard) -> Vec<RestoreOrder> {
        let mut commands = Vec::new();
        for file in shard.archive_manifest().files() {
            for (position, encoded_order) in (0..).zip(self.encoded_orders(file)) {
                if let Some(bytes) =
                    encoded_order.as_ref().filter(|_| !file.restored_positions.contains(&position))
                {
                    let order = codec::decode(bytes).expect("an archived order should decode");
                    commands.push(RestoreOrder { file: file.id, position, order });
                }
            }
        }
        commands
    }

    /// Returns each archived order of `shard` as a client may see it, without the data of erased buyers.
    pub(crate) fn redacted_orders(&self, shard: &Shard) -> Vec<ArchivedOrder> {
        let redact = |RestoreOrder { file, mut order, .. }| {
            shard.erased_buyers().redact_order(file.number, &mut order);
            order
        };
        self.restore_commands(shard).into_iter().map(redact).collect()
    }

    fn add_file_version(&mut self, encoded_orders: Vec<Option<Vec<u8>>>) -> [u8; 16] {
        self.0.push(encoded_orders);
        (self.0.len() as u128 - 1).to_le_bytes()
    }

    fn encoded_orders(&self, file: &ArchiveFile) -> &[Option<Vec<u8>>] {
        &self.0[usize::try_from(u128::from_le_bytes(file.id.checksum)).expect("the file was written here")]
    }
}
