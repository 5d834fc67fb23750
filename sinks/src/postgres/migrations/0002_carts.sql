ALTER TABLE flashsale.products
    ADD COLUMN IF NOT EXISTS article text,
    ADD COLUMN IF NOT EXISTS requires_code boolean NOT NULL DEFAULT false;
-- `lines` is null in the rows that an earlier release wrote. Filling it would rewrite the tables.
ALTER TABLE flashsale.reservations ADD COLUMN IF NOT EXISTS lines jsonb;
ALTER TABLE flashsale.orders ADD COLUMN IF NOT EXISTS lines jsonb;
CREATE INDEX IF NOT EXISTS reservations_by_line ON flashsale.reservations USING gin (lines jsonb_path_ops)
    WHERE lines -> 1 IS NOT NULL AND status IN ('held', 'paying');
CREATE INDEX IF NOT EXISTS orders_by_line ON flashsale.orders USING gin (lines jsonb_path_ops)
    WHERE lines -> 1 IS NOT NULL;

CREATE OR REPLACE VIEW flashsale.order_lines AS
SELECT id AS order_id, 0 AS line, product_id, sku, quantity, returned_quantity,
    coalesce(
        (lines -> 0 ->> 'unit_amount')::bigint,
        (amount - (SELECT coalesce(sum((charge ->> 'amount')::bigint), 0) FROM jsonb_array_elements(charges) AS charge)::bigint) / quantity
    ) AS unit_amount
FROM flashsale.orders
UNION ALL
SELECT id, number::integer - 1, line ->> 'product_id', line ->> 'sku', (line ->> 'quantity')::bigint,
    (line ->> 'returned_quantity')::bigint, (line ->> 'unit_amount')::bigint
FROM flashsale.orders, jsonb_array_elements(lines) WITH ORDINALITY AS element (line, number)
WHERE lines -> 1 IS NOT NULL AND number > 1;

-- As in the first migration, with the further lines of carts.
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
