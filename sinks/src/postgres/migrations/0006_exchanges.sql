-- Both columns need rules 8, so no earlier order has a value for them.
ALTER TABLE flashsale.orders ADD COLUMN IF NOT EXISTS tax_country text;
ALTER TABLE flashsale.orders ADD COLUMN IF NOT EXISTS exchanges jsonb;
CREATE INDEX IF NOT EXISTS orders_by_exchange ON flashsale.orders USING gin (exchanges jsonb_path_ops)
    WHERE exchanges IS NOT NULL;

-- As in the second migration, with the exchanged units that have not come back.
CREATE OR REPLACE VIEW flashsale.stock AS
SELECT id AS product_id, total_stock AS total, total_stock - held - sold AS available, held, sold
FROM flashsale.products AS product,
    LATERAL (
        SELECT least(coalesce(sum(units), 0)::bigint, total_stock) AS sold FROM (
            SELECT quantity - returned_quantity AS units FROM flashsale.orders
            WHERE product_id = product.id AND cluster = product.cluster
            UNION ALL
            SELECT (line ->> 'quantity')::bigint - (line ->> 'returned_quantity')::bigint
            FROM flashsale.orders, jsonb_array_elements(lines - 0) AS line
            WHERE lines -> 1 IS NOT NULL AND lines @> jsonb_build_array(jsonb_build_object('product_id', product.id))
                AND line ->> 'product_id' = product.id AND cluster = product.cluster
            UNION ALL
            SELECT (exchange ->> 'quantity')::bigint - (exchange ->> 'returned_quantity')::bigint
            FROM flashsale.orders, jsonb_array_elements(exchanges) AS exchange
            WHERE exchanges @> jsonb_build_array(jsonb_build_object('from_product_id', product.id))
                AND exchange ->> 'from_product_id' = product.id AND cluster = product.cluster
        ) AS lines
    ) AS sales,
    LATERAL (
        SELECT least(coalesce(sum(units), 0)::bigint, total_stock - sold) AS held FROM (
            SELECT quantity AS units FROM flashsale.reservations
            WHERE product_id = product.id AND cluster = product.cluster AND status IN ('held', 'paying')
            UNION ALL
            SELECT (line ->> 'quantity')::bigint FROM flashsale.reservations, jsonb_array_elements(lines - 0) AS line
            WHERE lines -> 1 IS NOT NULL AND lines @> jsonb_build_array(jsonb_build_object('product_id', product.id))
                AND line ->> 'product_id' = product.id AND cluster = product.cluster AND status IN ('held', 'paying')
        ) AS lines
    ) AS holds;
