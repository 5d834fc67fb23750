ALTER TABLE flashsale.orders
    ADD COLUMN IF NOT EXISTS included_tax_amount bigint,
    ADD COLUMN IF NOT EXISTS tax_rate numeric,
    ADD COLUMN IF NOT EXISTS code_set text,
    ADD COLUMN IF NOT EXISTS sale_cancelled boolean NOT NULL DEFAULT false;
ALTER TABLE flashsale.refunds ADD COLUMN IF NOT EXISTS lines jsonb NOT NULL DEFAULT '[]';

-- The rule is that of `quantity_to_ship` in exports.
CREATE OR REPLACE VIEW flashsale.packing_list AS
SELECT order_id, line, item.product_id, item.sku, item.quantity - removed AS quantity_to_ship, capture, dispute_status
FROM flashsale.order_lines AS item JOIN flashsale.orders ON orders.id = order_id,
    LATERAL (SELECT greatest(item.returned_quantity, (lines -> line ->> 'refunded_quantity')::bigint) AS removed) AS units
WHERE status NOT IN ('refunded', 'cancelled') AND NOT sale_cancelled AND item.quantity > removed;

-- A backfill fills the new columns where they can have values. The products of a cancelled sale are archived.
UPDATE flashsale.cursors SET sequence = NULL, backfill_id = NULL
WHERE shard IN (
    SELECT orders.shard FROM flashsale.orders JOIN flashsale.products ON products.id = product_id
    WHERE products.status = 'archived' OR orders.charges @> '[{"type": "tax"}]'
);
