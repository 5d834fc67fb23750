// The list of products, with its search.

import type { ComponentChildren, JSX } from "preact";
import type { Product } from "@flashsale/client";
import { Badge } from "../../shared/controls";
import { count, dateTime, money } from "../../shared/format";
import {
    client,
    type Column,
    Empty,
    href,
    navigate,
    PagedTable,
    PageHeader,
    type Pages,
    usePages,
    useSession,
} from "../kit";
import { SearchBar, useDraft } from "../kit/form";
import { readPage, type Source } from "../kit/search";
import { ProductBadge } from "../sales/state";
import { useSaleTitles } from "../sales/titles";
import { Available } from "./available";
import { CreateDialog } from "./editor";
import { distinctName, groupOf } from "./model";

export const LIST_POLL_MS = 5000;

export function ProductList({ search, isCreating }: { search: string; isCreating: boolean }): JSX.Element {
    const { canEdit, canCount } = useSession();
    const text = useDraft(search);
    const source: Source<Product> = (query, options) =>
        client.products.list({ ...query, search: search || null }, options);
    const pages = usePages(search, (after, signal) => readPage(source, after, signal), {
        pollMs: LIST_POLL_MS,
    });
    const empty = search ? (
        <Empty title="No products match" action={<a href={href(["products"])}>Show all products</a>}>
            Search by a part of the name, id or SKU.
        </Empty>
    ) : (
        <Empty title="No products yet">
            {canEdit ? "Create a product, or import a file from your shop." : "An admin can create products."}
        </Empty>
    );
    return (
        <>
            <PageHeader title="Products">
                {canCount && !canEdit && (
                    <a class="button" href={href(["products", "import"])}>
                        Import a count
                    </a>
                )}
                {canEdit && (
                    <>
                        <a class="button" href={href(["products", "import"])}>
                            Import
                        </a>
                        <a class="button primary" href={href(["products", "create"], { q: search })}>
                            Create product
                        </a>
                    </>
                )}
            </PageHeader>
            <SearchBar
                label="Search products"
                placeholder="Name, id or SKU"
                {...text}
                onSubmit={() => {
                    navigate(href(["products"], { q: text.value.trim() }));
                    pages.reload();
                }}
            />
            <ProductTable pages={pages} empty={empty} />
            {canEdit && isCreating && (
                <CreateDialog
                    currency={pages.data?.data[0]?.price.currency}
                    onCancel={() => navigate(href(["products"], { q: search }), { replace: true })}
                />
            )}
        </>
    );
}

/** An open product of a raffle cannot be reserved, so "On sale" would mislead. */
function describeStatus({ status, opens_at }: Product, isRaffle: boolean): JSX.Element {
    if (isRaffle && status === "open") return <Badge tone="success">In the raffle</Badge>;
    return (
        <>
            <ProductBadge status={status} />
            {status === "scheduled" && opens_at && <span class="subtitle">{dateTime(opens_at)}</span>}
        </>
    );
}

const COLUMNS: Column<Product>[] = [
    { header: "SKU", cell: (product) => product.sku, secondary: true },
    { header: "Price", cell: ({ price }) => money(price.amount, price.currency), numeric: true },
    {
        header: "Available",
        cell: ({ current_stock: stock }) =>
            stock.shortfall > 0 ? <b>{count(stock.shortfall)} short</b> : <Available stock={stock} />,
        numeric: true,
    },
    { header: "Held", cell: (product) => count(product.current_stock.held), numeric: true, secondary: true },
    { header: "Sold", cell: (product) => count(product.current_stock.sold), numeric: true },
];

/** `products` are those from which each must be told apart. */
export function productColumns(products: Product[], isRaffle = false): Column<Product>[] {
    return [
        { header: "Product", cell: (product) => distinctName(product, products) },
        { header: "Status", cell: (product) => describeStatus(product, isRaffle) },
        ...COLUMNS,
    ];
}

function ProductTable({ pages, empty }: { pages: Pages<Product>; empty: ComponentChildren }): JSX.Element {
    const titleOf = useSaleTitles(pages.data?.data.map(({ id }) => groupOf(id)) ?? []);
    const sale: Column<Product> = {
        header: "Sale",
        cell: ({ id }) => <a href={href(["products", "groups", groupOf(id)])}>{titleOf(groupOf(id))}</a>,
    };
    return (
        <PagedTable
            label="Products"
            pages={pages}
            empty={empty}
            columns={productColumns(pages.data?.data ?? []).toSpliced(2, 0, sale)}
            rowKey={(product) => product.id}
            rowHref={(product) => href(["products", "items", product.id])}
        />
    );
}
