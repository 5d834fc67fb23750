// The space that images use, and the articles whose photos can be removed to free it.

import type { ImageUsage, Photos } from "@flashsale/client";
import type { JSX } from "preact";
import { Badge, Notice } from "../../shared/controls";
import { count, isolate, plural } from "../../shared/format";
import {
    client,
    type Column,
    FormDialog,
    href,
    type Load,
    Loaded,
    type Page,
    PagedTable,
    Section,
    toast,
    useLoad,
    usePages,
    useSession,
} from "../kit";
import { DialogButton } from "../kit/form";
import { groupOf, listGroup, PRODUCTS_MAX } from "../products/model";
import { SaleTitle } from "../sales/titles";
import { type Article, toArticles } from "./articles";

const PAGE_SIZE = 20;

type Row = Photos & { title: string; isArchived: boolean };

export function describeSpace({ used_bytes, max_bytes }: ImageUsage): string {
    const mebibytes = (bytes: number) => count(Math.ceil((10 * bytes) / 2 ** 20) / 10);
    return `Images use ${mebibytes(used_bytes)} of ${mebibytes(max_bytes)} MiB.`;
}

/** Finds the article of each entry. */
async function toRows(entries: Photos[], signal: AbortSignal): Promise<Row[]> {
    const articles = new Map<string, Article>();
    for (const group of new Set(entries.map(({ product_id }) => groupOf(product_id)))) {
        const products = await listGroup(group, signal);
        // A product beyond the list may still show the photos.
        const isComplete = products.length < PRODUCTS_MAX;
        for (const article of toArticles(products)) {
            article.isArchived &&= isComplete;
            for (const { id } of article.products) articles.set(id, article);
        }
    }

    return entries.map((entry) => {
        const article = articles.get(entry.product_id);
        return { ...entry, title: article?.title ?? entry.product_id, isArchived: !!article?.isArchived };
    });
}

async function readRows(start: number, signal: AbortSignal): Promise<Page<Row>> {
    const { articles } = await client.images.list({ signal });
    const end = start + PAGE_SIZE;
    const data = await toRows(articles.slice(start, end), signal);
    return { data, has_more: end < articles.length, next_cursor: String(end) };
}

const COLUMNS: Column<Row>[] = [
    {
        header: "Article",
        cell: ({ title, isArchived }) => (
            <>
                {isolate(title)} {isArchived && <Badge>Archived</Badge>}
            </>
        ),
    },
    { header: "Sale", cell: ({ product_id }) => <SaleTitle group={groupOf(product_id)} /> },
    { header: "Photos", cell: ({ photos }) => photos.length, numeric: true },
];

export function StoragePanel({ space }: { space: Load<ImageUsage> }): JSX.Element {
    const { canEdit } = useSession();
    const pages = usePages("articles", (after, signal) => readRows(Number(after ?? 0), signal));
    function reload(): void {
        space.reload();
        pages.reload();
    }
    async function remove({ product_id }: Row): Promise<void> {
        await client.photos.put(product_id, { photos: [] });
        toast("Photos removed");
        reload();
    }
    const removeButton = (row: Row) => (
        <DialogButton label="Remove photos">
            {(close) => (
                <FormDialog
                    title={`Remove ${plural(row.photos.length, "photo")}?`}
                    submitLabel="Remove"
                    danger
                    onSubmit={() => remove(row)}
                    onClose={close}
                >
                    <p>
                        To show the photos of <strong>{row.title}</strong> again, you need their files.
                    </p>
                    {!row.isArchived && (
                        <Notice tone="warning">
                            This article is not archived, so buyers may still see it.
                        </Notice>
                    )}
                </FormDialog>
            )}
        </DialogButton>
    );
    const actions = canEdit && (
        <DialogButton label="Remove archived photos" hidden={!space.data?.articles.length}>
            {(close) => <ArchivedDialog onChange={reload} onClose={close} />}
        </DialogButton>
    );
    return (
        <Section
            title="Photos"
            description="Archived products keep their photos until you remove them."
            actions={actions}
        >
            <Loaded load={space} rows={1}>
                {(data) => (
                    <label>
                        {describeSpace(data)}
                        <progress class="progress" max={data.max_bytes} value={data.used_bytes} />
                    </label>
                )}
            </Loaded>
            <PagedTable
                label="Photos"
                pages={pages}
                empty={<p class="muted">No photos. Add them on the page of a product or sale.</p>}
                columns={
                    canEdit ? [...COLUMNS, { header: "Actions", cell: removeButton, numeric: true }] : COLUMNS
                }
                rowKey={({ product_id }) => product_id}
                rowHref={({ product_id }) => href(["products", "photos", groupOf(product_id)])}
            />
        </Section>
    );
}

function ArchivedDialog({ onChange, onClose }: { onChange: () => void; onClose: () => void }): JSX.Element {
    const load = useLoad("archived", async (signal) => {
        const { articles } = await client.images.list({ signal });
        return (await toRows(articles, signal)).filter(({ isArchived }) => isArchived);
    });
    const rows = load.data ?? [];
    const photos = plural(rows.flatMap((row) => row.photos).length, "photo");

    async function submit(): Promise<void> {
        if (rows.length === 0) return;

        try {
            for (const { product_id } of rows) await client.photos.put(product_id, { photos: [] });
        } finally {
            onChange();
        }
        toast(`Removed ${photos}`);
    }

    return (
        <FormDialog
            title="Remove the photos of all archived articles?"
            submitLabel={rows.length > 0 ? `Remove ${photos}` : "Close"}
            danger={rows.length > 0}
            onSubmit={submit}
            onClose={onClose}
        >
            <Loaded load={load} rows={2}>
                {() =>
                    rows.length === 0 ? (
                        <p>No archived article has photos.</p>
                    ) : (
                        <>
                            <p>
                                To show these photos again, you need their files. Other articles keep theirs.
                            </p>
                            <ul tabIndex={0} aria-label="Archived articles">
                                {rows.map(({ product_id, title, photos }) => (
                                    <li key={product_id}>
                                        {isolate(title)}: {plural(photos.length, "photo")}
                                    </li>
                                ))}
                            </ul>
                        </>
                    )
                }
            </Loaded>
        </FormDialog>
    );
}
