CREATE TABLE products (id text PRIMARY KEY, free bigint NOT NULL, max_per_buyer integer NOT NULL);
CREATE TABLE holds (
    id text PRIMARY KEY, buyer text NOT NULL, product text NOT NULL, quantity integer NOT NULL, ends timestamptz NOT NULL
);
CREATE INDEX ON holds (product, buyer);
CREATE INDEX ON holds (ends);
CREATE TABLE answers (buyer text, key text, said text NOT NULL, at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (buyer, key));
INSERT INTO products VALUES ('sample', 1000000000, 1);

CREATE FUNCTION reserve(hold text, who text, what text, units integer, idempotency_key text) RETURNS text AS $$
DECLARE
    before text;
    has bigint;
    most record;
BEGIN
    SELECT * INTO most FROM products WHERE id = what FOR UPDATE;
    SELECT said INTO before FROM answers WHERE buyer = who AND key = idempotency_key;
    IF FOUND THEN
        RETURN before;
    END IF;
    SELECT coalesce(sum(quantity), 0) INTO has FROM holds WHERE product = what AND buyer = who;
    IF has + units > most.max_per_buyer THEN
        RETURN 'limit_reached';
    ELSIF most.free < units THEN
        RETURN 'sold_out';
    END IF;
    UPDATE products SET free = free - units WHERE id = what;
    INSERT INTO holds VALUES (hold, who, what, units, now() + interval '600 seconds');
    INSERT INTO answers VALUES (who, idempotency_key, hold);
    RETURN hold;
END
$$ LANGUAGE plpgsql;
