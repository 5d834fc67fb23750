// One product: its stock, settings and actions.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Product } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, dateTime, money } from "../../shared/format";
import { Placement } from "../health/placement";
import { PhotoEditor } from "../images/photo-editor";
import { client, Details, href, Loaded, PageHeader, Section, Tiles, useLoad, useSession } from "../kit";
import { DialogButton } from "../kit/form";
import { formatDuration, TIME_ZONE } from "../kit/parse";
import { ProductBadge } from "../sales/state";
import { SaleTitle } from "../sales/titles";
import { ArchiveDialog, PauseDialog, ResumeDialog, StockDialog } from "./actions";
import { LABELS } from "./draft";
import { EditDialog } from "./editor";
import { groupOf, PAYMENT_MODES } from "./model";
import { QueueTiming } from "./queue-timing";
import { SaleLink } from "./sale-link";
import { ScheduleDialog } from "./schedule";

const POLL_MS = 2000;

export function ProductPage({ id }: { id: string }): JSX.Element {
    const { canEdit } = useSession();
    const load = useLoad(id, (signal) => client.products.retrieve(id, { signal }), { pollMs: POLL_MS });
    const product = load.data;
    return (
        <>
            <PageHeader
                title={product?.name ?? id}
                back={{ href: href(["products"]), label: "Products" }}
                badge={product && <ProductBadge status={product.status} />}
                description={product && money(product.price.amount, product.price.currency)}
            >
                {canEdit && product && product.status !== "archived" && (
                    <Actions product={product} onChange={load.reload} />
                )}
            </PageHeader>
            <Loaded load={load}>{(product) => <ProductDetails product={product} />}</Loaded>
        </>
    );
}

function Actions(props: { product: Product; onChange: () => void }): JSX.Element {
    const { product } = props;
    const archive = (
        <DialogButton label="Archive">{(close) => <ArchiveDialog {...props} onClose={close} />}</DialogButton>
    );
    if (product.status === "frozen") return archive;
    return (
        <>
            {archive}
            {product.status === "paused" || product.status === "draft" ? (
                <DialogButton label={product.draft ? "Publish" : "Resume"}>
                    {(close) => <ResumeDialog {...props} onClose={close} />}
                </DialogButton>
            ) : (
                <DialogButton label="Pause">
                    {(close) => <PauseDialog {...props} onClose={close} />}
                </DialogButton>
            )}
            <DialogButton label="Adjust stock">
                {(close) => <StockDialog {...props} onClose={close} />}
            </DialogButton>
            <DialogButton label="Schedule">
                {(close) => <ScheduleDialog {...props} onClose={close} />}
            </DialogButton>
            <DialogButton label="Edit" variant="primary">
                {(close) => <EditDialog {...props} onClose={close} />}
            </DialogButton>
        </>
    );
}

function ProductDetails({ product }: { product: Product }): JSX.Element {
    const { available, held, sold, total, buyable, shortfall } = product.current_stock;
    const { opens_at, closes_at, max_per_buyer_in_group, offer_seconds, hold_seconds } = product;
    const group = groupOf(product.id);
    const metadata = Object.entries(product.metadata);
    const sale = useLoad(group, (signal) => client.groups.retrieve(group, { signal })).data;
    const limitInAll = Math.min(max_per_buyer_in_group ?? Infinity, sale?.max_per_buyer ?? Infinity);
    return (
        <>
            {product.status === "frozen" && (
                <Notice tone="danger">
                    This product is frozen because its stock counts are inconsistent. Run the audit on the
                    Cluster page.
                </Notice>
            )}
            {shortfall > 0 && (
                <Notice tone="danger">
                    There is a shortfall of {count(shortfall)}: more units are held and sold than exist. Add
                    units, cancel holds, or refund and restock orders.
                </Notice>
            )}
            {buyable !== undefined && buyable < available && (
                <Notice tone="info">A quota leaves room for {count(buyable)} of the available units.</Notice>
            )}
            <QueueTiming group={group} times={[opens_at]} />
            {product.status !== "archived" && <SaleLink group={group} />}
            <Tiles
                items={[
                    { label: "Available", value: count(available) },
                    { label: "Held", value: count(held) },
                    { label: "Sold", value: count(sold) },
                    { label: "Total", value: count(total) },
                ]}
            />
            <PhotoEditor
                key={[product.article, product.requires_code].join()}
                productId={product.id}
                title="Photos"
                description="Up to eight, shared by all variants of this article"
                isArchived={product.status === "archived"}
            />
            <div class="columns panels">
                <Section title="Details">
                    <Details
                        items={[
                            ["Id", <code>{product.id}</code>],
                            ["SKU", product.sku],
                            !!product.article && ["Article", product.article],
                            ["Position", product.position],
                            [
                                "Sale",
                                <a href={href(["products", "groups", group])}>
                                    <SaleTitle group={group} />
                                </a>,
                            ],
                            ["Shard", <Placement group={group} lanes={product.lanes} />],
                            ["Orders", <a href={href(["orders"], { product: product.id })}>View orders</a>],
                            ["Created", dateTime(product.created_at)],
                            ["Description", product.description],
                            !!product.image_url && [
                                "Image",
                                <Picture key={product.image_url} url={product.image_url} />,
                            ],
                        ]}
                    />
                </Section>
                <Section title="Sale">
                    <Details
                        items={[
                            ["Opens", opens_at ? `${dateTime(opens_at)} (${TIME_ZONE})` : "Immediately"],
                            ["Closes", closes_at ? `${dateTime(closes_at)} (${TIME_ZONE})` : "Never"],
                            ["Payment", PAYMENT_MODES[product.payment]],
                            [LABELS.max_per_buyer, count(product.max_per_buyer)],
                            [
                                LABELS.max_per_buyer_in_group,
                                Number.isFinite(limitInAll) ? count(limitInAll) : sale && "None",
                            ],
                            ["Lanes", count(product.lanes)],
                            ["Hold time", formatDuration(hold_seconds)],
                            [
                                "Waitlist",
                                product.waitlist
                                    ? `On, with offers of ${formatDuration(offer_seconds ?? hold_seconds)}`
                                    : "Off",
                            ],
                            [
                                "Waitlist entries",
                                <a href={href(["products", "waitlist", product.id])}>View entries</a>,
                            ],
                            product.requires_code && ["Access code", "Required"],
                            ["Buyers can edit holds", product.buyer_can_edit ? "Yes" : "No"],
                            ["Charges required", product.require_charges ? "Yes" : "No"],
                        ]}
                    />
                </Section>
            </div>
            <Section title="Metadata">
                {metadata.length ? <Details items={metadata} /> : <p class="muted">No metadata</p>}
            </Section>
        </>
    );
}

function Picture({ url }: { url: string }): JSX.Element {
    const [failed, setFailed] = useState(false);
    if (failed) return <span class="muted">Could not load {url}</span>;
    return <img class="product-image" src={url} alt="The product" onError={() => setFailed(true)} />;
}
