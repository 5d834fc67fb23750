CREATE OR REPLACE VIEW flashsale.packing_list AS
SELECT order_id, line, item.product_id, item.sku, item.quantity - removed AS quantity_to_ship, capture, dispute_status,
    do_not_ship
FROM flashsale.order_lines AS item JOIN flashsale.orders ON orders.id = order_id,
    LATERAL (SELECT greatest(item.returned_quantity, (lines -> line ->> 'refunded_quantity')::bigint) AS removed) AS units
WHERE status NOT IN ('refunded', 'cancelled') AND NOT sale_cancelled AND do_not_ship IS NULL AND item.quantity > removed;
