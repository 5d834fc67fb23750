-- ../steps.rs says which statements a migration may have.
-- There are no foreign keys: a backfill writes the tables one after another.

CREATE TABLE IF NOT EXISTS flashsale.writer (
    is_only_row     boolean PRIMARY KEY DEFAULT true CHECK (is_only_row),
    -- Random for each new cluster, and kept by a restore.
    origin          text NOT NULL,
    cluster         text NOT NULL,
    sink            text NOT NULL,
    -- Clusters that a restored cluster has replaced. They may no longer write.
    former_clusters text[] NOT NULL DEFAULT '{}'
);

CREATE TABLE IF NOT EXISTS flashsale.cursors (
    shard           integer PRIMARY KEY,
    -- The origin, cluster and sink that the other columns refer to.
    history         text NOT NULL,
    -- The last applied event. NULL until a backfill is complete.
    sequence        bigint,
    -- The newest event that any row reflects. A replay does not lower it.
    newest_sequence bigint NOT NULL,
    replay_count    bigint NOT NULL,
    -- Identifies the only backfill that may write.
    backfill_id     bigint
);

CREATE TABLE IF NOT EXISTS flashsale.products (
    id                     text COLLATE "C" PRIMARY KEY,
    group_id               text COLLATE "C" NOT NULL,
    name                   text NOT NULL,
    sku                    text,
    description            text,
    image_url              text,
    price_amount           bigint NOT NULL,
    currency               text NOT NULL,
    total_stock            bigint NOT NULL,
    max_per_buyer          bigint NOT NULL,
    max_per_buyer_in_group bigint,
    hold_seconds           bigint NOT NULL,
    opens_at               timestamptz,
    closes_at              timestamptz,
    payment                text NOT NULL,
    status                 text NOT NULL,
    revision               bigint NOT NULL,
    metadata               jsonb NOT NULL,
    created_at             timestamptz NOT NULL,
    cluster                text NOT NULL,
    shard                  integer NOT NULL,
    sequence               bigint NOT NULL
);

CREATE TABLE IF NOT EXISTS flashsale.reservations (
    id         uuid PRIMARY KEY,
    product_id text COLLATE "C" NOT NULL,
    buyer_id   text COLLATE "C" NOT NULL,
    quantity   integer NOT NULL,
    amount     bigint NOT NULL,
    currency   text NOT NULL,
    reference  text,
    status     text NOT NULL,
    order_id   uuid,
    metadata   jsonb NOT NULL,
    charges    jsonb,
    created_at timestamptz NOT NULL,
    expires_at timestamptz NOT NULL,
    cluster    text NOT NULL,
    shard      integer NOT NULL,
    sequence   bigint NOT NULL
);
CREATE INDEX IF NOT EXISTS reservations_by_buyer ON flashsale.reservations (buyer_id);
CREATE INDEX IF NOT EXISTS reservations_by_reference ON flashsale.reservations (reference)
    WHERE reference IS NOT NULL;
CREATE INDEX IF NOT EXISTS open_reservations_by_product ON flashsale.reservations (product_id)
    WHERE status IN ('held', 'paying');

CREATE TABLE IF NOT EXISTS flashsale.orders (
    id                      uuid PRIMARY KEY,
    reservation_id          uuid NOT NULL,
    product_id              text COLLATE "C" NOT NULL,
    sku                     text,
    buyer_id                text COLLATE "C" NOT NULL,
    quantity                integer NOT NULL,
    returned_quantity       integer NOT NULL,
    amount                  bigint NOT NULL,
    captured_amount         bigint,
    refunded_amount         bigint NOT NULL,
    currency                text NOT NULL,
    reference               text,
    payment_id              text COLLATE "C",
    status                  text NOT NULL,
    capture                 text NOT NULL,
    dispute_id              text,
    dispute_status          text,
    dispute_reason          text,
    dispute_amount          bigint,
    dispute_evidence_due_by timestamptz,
    metadata                jsonb NOT NULL,
    charges                 jsonb,
    created_at              timestamptz NOT NULL,
    cluster                 text NOT NULL,
    shard                   integer NOT NULL,
    sequence                bigint NOT NULL
);
CREATE INDEX IF NOT EXISTS orders_by_reservation ON flashsale.orders (reservation_id);
CREATE INDEX IF NOT EXISTS orders_by_product ON flashsale.orders (product_id, created_at);
CREATE INDEX IF NOT EXISTS orders_by_buyer ON flashsale.orders (buyer_id);
CREATE INDEX IF NOT EXISTS orders_by_reference ON flashsale.orders (reference) WHERE reference IS NOT NULL;
CREATE INDEX IF NOT EXISTS orders_by_payment ON flashsale.orders (payment_id) WHERE payment_id IS NOT NULL;

CREATE TABLE IF NOT EXISTS flashsale.refunds (
    id             uuid PRIMARY KEY,
    order_id       uuid NOT NULL,
    amount         bigint NOT NULL,
    currency       text NOT NULL,
    restock        boolean NOT NULL,
    status         text NOT NULL,
    failure_reason text,
    source         text NOT NULL,
    created_at     timestamptz NOT NULL,
    cluster        text NOT NULL,
    shard          integer NOT NULL,
    sequence       bigint NOT NULL
);
CREATE INDEX IF NOT EXISTS refunds_by_order ON flashsale.refunds (order_id);

-- Holds and orders emit no product event, so columns in `products` for these counts would be out of date.
-- The counts are capped like those of the API: a product's lanes are written independently, so the rows can
-- show units as taken before they show the restock or release that supplied them.
CREATE OR REPLACE VIEW flashsale.stock AS
SELECT id AS product_id, total_stock AS total, total_stock - held - sold AS available, held, sold
FROM flashsale.products AS product,
    LATERAL (
        SELECT least(coalesce(sum(quantity - returned_quantity), 0), total_stock) AS sold FROM flashsale.orders
        WHERE product_id = product.id AND cluster = product.cluster
    ) AS sales,
    LATERAL (
        SELECT least(coalesce(sum(quantity), 0), total_stock - sold) AS held FROM flashsale.reservations
        WHERE product_id = product.id AND cluster = product.cluster AND status IN ('held', 'paying')
    ) AS holds;
