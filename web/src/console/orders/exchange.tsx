// Exchanges units of an order, and lists its exchanges.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Exchange, Order, OrderLine, Product } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, dateTime, plural } from "../../shared/format";
import { client, type Column, FormDialog, Loaded, Section, Table, useLoad } from "../kit";
import { Checkbox, SelectField, TextField, useForm } from "../kit/form";
import { sendOnce } from "../kit/once";
import { InputError, parseCount } from "../kit/parse";
import { distinctName } from "../products/model";
import { ProductLink, useProductNames } from "../products/names";
import { isFinal } from "./model";

const PRODUCTS_MAX = 1000;

const exchangeableUnits = (line: OrderLine): number => line.quantity - line.refunded_quantity;

export function canExchange(order: Order): boolean {
    const isSettled = !isFinal(order) && !order.sale_cancelled && order.capture !== "pending";
    return isSettled && order.lines.some((line) => exchangeableUnits(line) > 0);
}

/** Returns the products that cost what was paid for `line`, or what its product costs now. */
function alternatives(products: Product[], line: OrderLine): Product[] {
    const prices = [line.unit_amount, products.find(({ id }) => id === line.product_id)?.price.amount];
    return products.filter(
        ({ id, price, status }) =>
            id !== line.product_id &&
            prices.includes(price.amount) &&
            !["draft", "archived", "frozen"].includes(status),
    );
}

type Props = { order: Order; onChange: () => void; onClose: () => void };

export function ExchangeDialog({ order, onChange, onClose }: Props): JSX.Element | null {
    const [lines] = useState(order.lines.filter((line) => exchangeableUnits(line) > 0));
    const nameOf = useProductNames(order.lines);
    const group = order.product_id.split(".")[0];
    const products = useLoad(order.id, (signal) =>
        client.products.list({ group, limit: 100, consistent: true }, { signal }).toArray(PRODUCTS_MAX),
    );
    const valuesFor = (from = "") => ({ from, to: "", quantity: "1", restock: false });
    const form = useForm(valuesFor(lines[0]?.product_id));

    const line = lines.find(({ product_id }) => product_id === form.values.from);
    if (!line) return null;
    const units = exchangeableUnits(line);

    async function submit(): Promise<void> {
        const { from, to, ...fields } = form.parse({
            from: String,
            to: (id) => {
                if (!id) throw new InputError("Choose what the buyer gets.");
                return id;
            },
            quantity: (text) => parseCount(text, 1, units),
            restock: Boolean,
        });
        const body = { ...fields, from_product_id: from, to_product_id: to };
        const change = { name: `exchange:${order.id}`, shown: [order.exchanges?.length ?? 0] };
        const success = `Exchanged ${plural(body.quantity, "unit")}`;
        await sendOnce(change, success, (options) => client.orders.exchange(order.id, body, options));
        onChange();
    }

    function newProductField(all: Product[]): JSX.Element {
        const choices = line ? alternatives(all, line) : [];
        if (choices.length === 0)
            return <Notice tone="warning">The sale has no other product at this price.</Notice>;

        const describe = (product: Product): string =>
            `${distinctName(product, choices)} (${count(product.current_stock.available)} available)`;
        const options = Object.fromEntries(choices.map((product) => [product.id, describe(product)]));
        return (
            <SelectField label="New product" options={{ "": "Choose…", ...options }} {...form.inputs.to} />
        );
    }

    return (
        <FormDialog title="Exchange units" submitLabel="Exchange" onSubmit={submit} onClose={onClose}>
            <SelectField
                label="Old product"
                options={Object.fromEntries(lines.map(({ product_id }) => [product_id, nameOf(product_id)]))}
                value={form.values.from}
                onChange={(id) => form.reset(valuesFor(id))}
            />
            <Loaded load={products} rows={1}>
                {newProductField}
            </Loaded>
            <TextField
                label="Units"
                inputMode="numeric"
                hint={`The order has ${plural(units, "unit")}.`}
                {...form.inputs.quantity}
            />
            <Checkbox
                label="Put the old units on sale now"
                hint="Only if you have them. Otherwise, choose “Return” when they arrive."
                {...form.inputs.restock}
            />
            <p class="muted">No money moves. The new units go on the packing list.</p>
        </FormDialog>
    );
}

const COLUMNS: Column<Exchange>[] = [
    { header: "Old product", cell: ({ from_product_id }) => <ProductLink id={from_product_id} /> },
    { header: "New product", cell: ({ to_product_id }) => <ProductLink id={to_product_id} /> },
    { header: "Units", cell: ({ quantity }) => count(quantity), numeric: true },
    { header: "Back on sale", cell: ({ returned_quantity }) => count(returned_quantity), numeric: true },
    { header: "Date", cell: ({ created_at }) => dateTime(created_at), numeric: true },
];

export function Exchanges({ exchanges }: { exchanges: Exchange[] }): JSX.Element {
    return (
        <Section title="Exchanges">
            <Table
                label="Exchanges"
                columns={COLUMNS}
                rows={exchanges}
                rowKey={(exchange) => String(exchanges.indexOf(exchange))}
            />
        </Section>
    );
}
