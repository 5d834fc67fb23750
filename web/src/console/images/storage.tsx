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
    usePages,
    useSession,
} from "../kit";
import { DialogButton } from "../kit/form";
import { groupOf } from "../products/model";
import { SaleTitle } from "../sales/titles";
import { listArticles } from "./articles";

const PAGE_SIZE = 20;

type Row = Photos & { title: string; isArchived: boolean };

export function describeSpace({ used_bytes, max_bytes }: ImageUsage): string {
    const mebibytes = (bytes: number) => count(Math.ceil((10 * bytes) / 2 ** 20) / 10);
    return `Images use ${mebibytes(used_bytes)} of ${mebibytes(max_bytes)} MiB.`;
}

async function readRows(start: number, signal: AbortSignal): Promise<Page<Row>> {
    const { articles: all } = await client.images.list({ signal });
    const end = start + PAGE_SIZE;
    const entries = all.slice(start, end);
    const groups = new Set(entries.map(({ product_id }) => groupOf(product_id)));
    const articles = (await Promise.all([...groups].map((group) => listArticles(group, signal)))).flat();
    const data = entries.map((entry) => {
        const article = articles.find(({ products }) => products.some(({ id }) => id === entry.product_id));
        return { ...entry, title: article?.title ?? entry.product_id, isArchived: !!article?.isArchived };
    });
    return { data, has_more: end < all.length, next_cursor: String(end) };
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
    async function remove({ product_id }: Row): Promise<void> {
        await client.photos.put(product_id, { photos: [] });
        toast("Photos removed");
        space.reload();
        pages.reload();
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
    return (
        <Section title="Photos" description="Archived products keep their photos until you remove them.">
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
