ALTER TABLE flashsale.orders ADD COLUMN IF NOT EXISTS do_not_ship text;

CREATE OR REPLACE VIEW flashsale.packing_list AS
SELECT order_id, line, item.product_id, item.sku, item.quantity - removed AS quantity_to_ship, capture, dispute_status,
    do_not_ship
FROM flashsale.order_lines AS item JOIN flashsale.orders ON orders.id = order_id,
    LATERAL (SELECT greatest(item.returned_quantity, (lines -> line ->> 'refunded_quantity')::bigint) AS removed) AS units
WHERE status NOT IN ('refunded', 'cancelled') AND NOT sale_cancelled AND item.quantity > removed;

-- A backfill fills the new column where it can have a value. The other reasons need rules 7, and arrive as events.
UPDATE flashsale.cursors SET sequence = NULL, backfill_id = NULL
WHERE shard IN (SELECT shard FROM flashsale.orders WHERE capture = 'pending' OR dispute_id IS NOT NULL);
