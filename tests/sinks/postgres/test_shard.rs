//! A test shard that runs the real engine and delivers its events to a PostgreSQL sink, as a node would.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;

use engine::archive::{ArchiveFile, ArchiveFileId, ArchiveOrders, ArchivedOrder};
use engine::command::{Confirm, InitShard, PutProduct, Reserve, SaveProduct, UpgradeStateMachine};
use engine::{
    ApplyOutcome, Batch, Command, DurationMillis, ErasedBuyers, Event, MAX_STATE_MACHINE_VERSION, Metadata,
    Money, OmittedIfDefault, OrderId, PaymentMode, ProductDetails, Proposal, ReservationId, SaleTerms, Shard,
    ShardId, StateSnapshot, UnixMillis,
};
use sinks::postgres::{BATCH_EVENTS_MAX, Error, EventPosition, ReplicaReader, Sink, WriterIdentity};

/// 2030-01-01T00:00:00.123Z.
const START_TIME: UnixMillis = UnixMillis(1_893_456_000_123);

pub(crate) struct TestShard {
    pub(crate) writer_identity: WriterIdentity,
    pub(crate) delivery_position: EventPosition,
    pub(crate) events: Vec<Event>,
    pub(crate) orders_by_archive_file: BTreeMap<u64, Vec<ArchivedOrder>>,
    shard: Shard,
    now: UnixMillis,
    reservation_count: u64,
}

pub(crate) fn parse<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("valid text")
}

fn price() -> Money {
    Money { amount: 1_000, currency: parse("eur") }
}

impl TestShard {
    /// Creates an initialized shard without products. Two test shards that run the same commands have the
    /// same state, like replicas.
    pub(crate) fn new(shard: u16) -> TestShard {
        let mut test_shard = TestShard {
            writer_identity: WriterIdentity {
                cluster_creation_id: "first".into(),
                cluster_name: "main".into(),
                sink_name: "reports".into(),
            },
            delivery_position: EventPosition { shard: ShardId(shard), sequence: 0, replay_count: 0 },
            events: Vec::new(),
            orders_by_archive_file: BTreeMap::new(),
            shard: Shard::new(ShardId(shard)),
            now: START_TIME,
            reservation_count: 0,
        };
        test_shard.apply(Command::InitShard(InitShard { secret: [7; 16] }));
        test_shard
            .apply(Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }));
        test_shard
    }

    pub(crate) fn apply(&mut self, command: Command) {
        let outcomes = self.apply_batch(vec![Proposal::new(command.clone())]);
        assert!(matches!(outcomes[..], [ApplyOutcome::Done(_)]), "{command:?}: {outcomes:?}");
    }

    fn apply_batch(&mut self, proposals: Vec<Proposal>) -> Vec<ApplyOutcome> {
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        let batch =
            Batch { now: self.now, state_machine_version: self.shard.state_machine_version(), proposals };
        self.shard.apply(&batch, &mut outcomes, &mut events);
        self.events.append(&mut events);
        outcomes
    }

    /// Advances time by eight days, so that all holds expire and all reservations are then purged from the
    /// shard.
    pub(crate) fn advance_eight_days(&mut self) {
        for _ in 0..8 {
            self.now = self.now.after(DurationMillis::from_secs(86_400));
            self.apply_batch(Vec::new());
        }
    }

    pub(crate) fn put_product(&mut self, id: &str) {
        self.put_product_with_sku(id, None);
    }

    pub(crate) fn put_product_with_sku(&mut self, id: &str, sku: Option<&str>) {
        let terms = SaleTerms {
            name: parse("Shoe"),
            price: price(),
            stock: 1_000_000,
            max_per_buyer: 10,
            max_per_buyer_in_group: None,
            hold_duration: DurationMillis::from_secs(600),
            opens_at: UnixMillis::default(),
            closes_at: None,
            payment_mode: PaymentMode::External,
            lane_count: 1,
        };
        self.apply(Command::SaveProduct(Box::new(SaveProduct {
            inherited: Default::default(),
            put: PutProduct { product: parse(id), terms, if_revision: None },
            details: ProductDetails { sku: sku.map(parse), ..ProductDetails::default() },
            paused: None,
        })));
    }

    /// Reserves two units, with `note` in the metadata.
    pub(crate) fn reserve(&mut self, product: &str, buyer: &str, note: &str) -> ReservationId {
        self.reserve_with(product, buyer, note, |_| {})
    }

    /// Reserves one unit of each product.
    pub(crate) fn reserve_cart(&mut self, first: &str, second: &str, buyer: &str) -> ReservationId {
        self.reserve_with(first, buyer, "cart", |reserve| {
            reserve.quantity = 1;
            reserve.extras.0.get_or_insert_default().more_lines = Some(vec![(parse(second), 1)]);
        })
    }

    fn reserve_with(
        &mut self,
        product: &str,
        buyer: &str,
        note: &str,
        change: impl FnOnce(&mut Reserve),
    ) -> ReservationId {
        self.reservation_count += 1;
        let reservation =
            ReservationId::new(self.delivery_position.shard, self.now.0, self.reservation_count);
        let metadata = Metadata::new([("note".to_owned(), note.to_owned())].into()).expect("valid metadata");
        let mut reserve = Reserve {
            reservation,
            order: OrderId(reservation.0),
            product: parse(product),
            buyer: parse(buyer),
            quantity: 2,
            metadata: OmittedIfDefault(metadata),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        };
        change(&mut reserve);
        self.apply(Command::Reserve(reserve));
        reservation
    }

    pub(crate) fn confirm(&mut self, reservation: ReservationId) -> OrderId {
        let (order, paid) = (OrderId(reservation.0), Money { amount: 2_000, ..price() });
        let payment = parse(&format!("pay-{}", reservation.random_bits()));
        self.apply(Command::Confirm(Confirm {
            reservation,
            buyer: None,
            order,
            payment,
            paid,
            options: Default::default(),
        }));
        order
    }

    pub(crate) fn buy(&mut self, product: &str, buyer: &str) -> OrderId {
        let reservation = self.reserve(product, buyer, "gift");
        self.confirm(reservation)
    }

    /// Moves the orders of archived products from the shard into simulated archive files.
    pub(crate) fn archive_orders(&mut self) {
        for orders in self.shard.snapshot().into_archive_files(self.now) {
            let file_number = self.shard.snapshot().archive_manifest().generation();
            let file = ArchiveFileId { number: file_number, version: file_number, checksum: [0; 16] };
            self.apply(Command::ArchiveOrders(Box::new(ArchiveOrders::new(file, &orders))));
            self.orders_by_archive_file.insert(file_number, orders);
        }
    }

    pub(crate) async fn resume_delivery(&mut self, sink: &Sink) -> Result<u64, Error> {
        self.delivery_position.sequence =
            sink.resume(&self.writer_identity, self.delivery_position, self).await?;
        Ok(self.delivery_position.sequence)
    }

    /// Moves the delivery position to `sequence`, as `flashsale sink replay` does.
    pub(crate) async fn replay(&mut self, sink: &Sink, sequence: u64) -> Result<u64, Error> {
        self.delivery_position = EventPosition {
            sequence,
            replay_count: self.delivery_position.replay_count + 1,
            ..self.delivery_position
        };
        self.resume_delivery(sink).await
    }

    pub(crate) async fn verify_delivery_position(&self, sink: &Sink) -> Result<(), Error> {
        sink.verify_position(&self.writer_identity, self.delivery_position).await
    }

    pub(crate) fn pending_events(&self) -> &[Event] {
        &self.events[self.events.partition_point(|event| event.sequence <= self.delivery_position.sequence)..]
    }

    /// Writes all pending events to `sink`.
    pub(crate) async fn deliver(&mut self, sink: &Sink) -> Result<(), Error> {
        while let Some(batch) = self.pending_events().chunks(BATCH_EVENTS_MAX).next() {
            sink.write(&self.writer_identity, self.delivery_position, batch).await?;
            self.delivery_position.sequence += batch.len() as u64;
        }
        Ok(())
    }
}

impl ReplicaReader for TestShard {
    async fn snapshot(&self) -> Result<StateSnapshot, Error> {
        Ok(self.shard.snapshot())
    }

    async fn read_archive_file(
        &self,
        file: &ArchiveFile,
        erasures: &ErasedBuyers,
    ) -> Result<Vec<ArchivedOrder>, Error> {
        let orders = self.orders_by_archive_file.get(&file.id.number).cloned();
        let mut orders = orders.ok_or_else(|| Error::Unreachable("the file is missing".into()))?;
        orders.iter_mut().for_each(|order| erasures.redact_order(file.id.number, order));
        Ok(orders)
    }
}
