// A sale's figures and its table of sizes.

import type { Group, Product } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button } from "../../shared/controls";
import { count } from "../../shared/format";
import { type Column, href, Section, Table, Tiles, useSession } from "../kit";
import { DialogButton } from "../kit/form";
import { revenueTiles } from "../live/figures";
import { StockDialog } from "../products/actions";
import { quotaNote } from "../products/available";
import { productColumns } from "../products/list";
import { PRODUCTS_MAX } from "../products/model";
import type { SaleProps } from "./model";
import { AddSizeDialog, PricesDialog } from "./stock-dialogs";

const PAGE_SIZE = 25;

export function Totals({
    totals: { stock, revenue },
}: {
    totals: NonNullable<Group["totals"]>;
}): JSX.Element {
    const note = stock.shortfall ? `Shortfall of ${count(stock.shortfall)}` : quotaNote(stock);
    return (
        <Tiles
            items={[
                { label: "Sold", value: count(stock.sold), note: `Of ${count(stock.total)}` },
                { label: "Held", value: count(stock.held), note: "Not paid yet" },
                { label: "Available", value: count(stock.available), note },
                ...revenueTiles(revenue),
            ]}
        />
    );
}

export function StockPanel(props: SaleProps): JSX.Element {
    const { canEdit } = useSession();
    const { settings, access, products, archived } = props.sale;
    const [shown, setShown] = useState(PAGE_SIZE);
    const all = [...products, ...archived];
    const canChange = canEdit && products.length > 0;

    const adjustment: Column<Product> = {
        header: "Stock",
        cell: (product) => (
            <DialogButton label="Adjust stock" hidden={["archived", "frozen"].includes(product.status)}>
                {(close) => <StockDialog product={product} onChange={props.onChange} onClose={close} />}
            </DialogButton>
        ),
        numeric: true,
    };
    const actions = canChange && (
        <>
            <DialogButton label="Change prices">
                {(close) => <PricesDialog {...props} onClose={close} />}
            </DialogButton>
            <DialogButton label="Add a size">
                {(close) => <AddSizeDialog {...props} onClose={close} />}
            </DialogButton>
        </>
    );
    return (
        <div class="sale-stock">
            <Section title="Sizes and stock" actions={actions}>
                <Table
                    label="Products"
                    rows={all.slice(0, shown)}
                    columns={[
                        ...productColumns(all, access.mode === "draw"),
                        ...(canChange ? [adjustment] : []),
                    ]}
                    rowKey={({ id }) => id}
                    rowHref={({ id }) => href(["products", "items", id])}
                />
                {all.length > shown && (
                    <Button onClick={() => setShown(shown + 4 * PAGE_SIZE)}>Show more</Button>
                )}
                {all.length >= PRODUCTS_MAX && (
                    <p class="muted">
                        This page reads {count(PRODUCTS_MAX)} products. Find any other under{" "}
                        <a href={href(["products"], { q: settings.group })}>Products</a>.
                    </p>
                )}
            </Section>
        </div>
    );
}
