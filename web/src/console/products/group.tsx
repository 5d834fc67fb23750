// A group of products: who may buy, and actions on all its products.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Access, Product } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, plural } from "../../shared/format";
import { Placement } from "../health/placement";
import {
    client,
    Details,
    FormDialog,
    href,
    Loaded,
    PageHeader,
    Section,
    toast,
    useLoad,
    usePages,
    useSession,
} from "../kit";
import { DialogButton, SelectField, useForm } from "../kit/form";
import { readPage, type Source } from "../kit/search";
import { describeLimit, LIMIT_LABEL, LimitDialog } from "../sales/limit";
import { MODE_SUMMARIES, MODES } from "../sales/state";
import { useSaleTitle } from "../sales/titles";
import { AccessDialog } from "./access";
import { CancelledNotice } from "./cancellation";
import { DrawPanel } from "./draw";
import { LIST_POLL_MS, ProductTable } from "./list";
import { distinctName, listGroup } from "./model";
import { QueuePanel } from "./queue";
import { QueueTiming } from "./queue-timing";
import { QuotaPanel } from "./quotas";
import { SaleLink } from "./sale-link";
import { ScheduleDialog } from "./schedule";
import { SettingsPanel } from "./settings";

const POLL_MS = 1000;

export function GroupPage({ group }: { group: string }): JSX.Element {
    const { canEdit } = useSession();
    const access = useLoad(group, (signal) => client.groups.retrieveAccess(group, { signal }), {
        pollMs: POLL_MS,
    });
    const source: Source<Product> = (query, options) => client.products.list({ ...query, group }, options);
    const pages = usePages(group, (after, signal) => readPage(source, after, signal), {
        pollMs: LIST_POLL_MS,
    });
    const title = useSaleTitle(group);
    // The panels describe the whole sale, whichever page of its products the table shows.
    const isPaged = !!(pages.previous ?? pages.next);
    const all = useLoad(
        `${group}/${isPaged}`,
        async (signal) => (isPaged ? listGroup(group, signal) : null),
        {
            pollMs: LIST_POLL_MS,
        },
    );
    const products = all.data ?? pages.data?.data ?? [];
    const example = products.find((product) => product.status !== "archived");
    // A new draw also changes the settings, which are not polled.
    const [changes, setChanges] = useState(0);
    function reload(): void {
        setChanges((number) => number + 1);
        access.reload();
        pages.reload();
        all.reload();
    }
    return (
        <>
            <PageHeader
                title={title}
                back={{ href: href(["sales"]), label: "Sales" }}
                description={<Placement group={group} />}
            >
                {canEdit && example && <Actions group={group} example={example} onChange={reload} />}
                {canEdit && (
                    <a class="button" href={href(["products", "photos", group])}>
                        Photos
                    </a>
                )}
                <a class="button" href={href(["products", "report", group])}>
                    Report
                </a>
            </PageHeader>
            {products.length > 0 && !example && <CancelledNotice group={group} />}
            <Loaded load={access}>
                {(access) => (
                    <>
                        <QueueTiming
                            group={group}
                            times={[access.queue, ...products].map((item) => item?.opens_at)}
                        />
                        {example && <SaleLink group={group} />}
                        <AccessPanel access={access} products={products} onChange={reload} />
                        {access.queue && (
                            <QueuePanel access={access} queue={access.queue} onChange={reload} />
                        )}
                        {access.draw && (
                            <DrawPanel
                                draw={access.draw}
                                products={products}
                                isCurrent={access.mode === "draw"}
                                onChange={reload}
                            />
                        )}
                        <SettingsPanel key={changes} group={group} currency={example?.price.currency} />
                        <QuotaPanel group={group} />
                        <Section
                            title="Products"
                            actions={<a href={href(["orders"], { group })}>View orders</a>}
                        >
                            <ProductTable pages={pages} empty={<p class="muted">No products</p>} />
                        </Section>
                    </>
                )}
            </Loaded>
            {canEdit && (access.data ?? access.error) !== undefined && <CancelPanel group={group} />}
        </>
    );
}

function CancelPanel({ group }: { group: string }): JSX.Element {
    const link = (
        <a class="button" href={href(["products", "cancellation", group])}>
            Cancel sale
        </a>
    );
    return (
        <Section title="Cancellation" actions={link}>
            <p class="muted">Ends the sale for good, and refunds every order. You see the amount first.</p>
        </Section>
    );
}

type ActionsProps = { group: string; example: Product; onChange: () => void };

function Actions({ group, example, onChange }: ActionsProps): JSX.Element {
    const title = useSaleTitle(group);
    const submit = (action: "pause" | "resume") => async (idempotencyKey: string) => {
        const { changed } = await client.groups[action](group, { idempotencyKey });
        toast(`${action === "pause" ? "Paused" : "Resumed"} ${plural(changed, "product")}`);
        onChange();
    };
    return (
        <>
            <DialogButton label="Pause all">
                {(close) => (
                    <FormDialog
                        title="Pause all products?"
                        submitLabel="Pause all"
                        danger
                        onSubmit={submit("pause")}
                        onClose={close}
                    >
                        <p>
                            Buyers cannot reserve any product of <strong>{title}</strong> until you resume it.
                            Existing holds and payments continue, and so does a draw.
                        </p>
                    </FormDialog>
                )}
            </DialogButton>
            <DialogButton label="Resume all">
                {(close) => (
                    <FormDialog
                        title="Resume all products?"
                        submitLabel="Resume all"
                        onSubmit={submit("resume")}
                        onClose={close}
                    >
                        <p>
                            Every paused product of <strong>{title}</strong> goes on sale now, unless its
                            schedule says otherwise. That includes products that were paused individually.
                        </p>
                    </FormDialog>
                )}
            </DialogButton>
            <DialogButton label="Schedule">
                {(close) => (
                    <ScheduleDialog product={example} scope="group" onChange={onChange} onClose={close} />
                )}
            </DialogButton>
        </>
    );
}

type PanelProps = { access: Access; products: Product[]; onChange: () => void };

function AccessPanel({ access, products, onChange }: PanelProps): JSX.Element {
    const { canEdit } = useSession();
    const current = products.filter(({ status }) => status !== "archived");
    const actions = canEdit && (
        <>
            {access.waitlisted > 0 && (
                <DialogButton label="Clear a waitlist">
                    {(close) => <WaitlistDialog products={products} onChange={onChange} onClose={close} />}
                </DialogButton>
            )}
            <DialogButton label="Change limit" hidden={current.length === 0}>
                {(close) => (
                    <LimitDialog
                        group={access.group}
                        products={current}
                        onChange={onChange}
                        onClose={close}
                    />
                )}
            </DialogButton>
            <DialogButton label="Change mode">
                {(close) => (
                    <AccessDialog access={access} products={products} onChange={onChange} onClose={close} />
                )}
            </DialogButton>
        </>
    );
    return (
        <Section title="Access" actions={actions}>
            {access.mail_warning && <Notice tone="warning">{`Warning: ${access.mail_warning}.`}</Notice>}
            <Details
                items={[
                    ["Mode", `${MODES[access.mode]}. ${MODE_SUMMARIES[access.mode]}`],
                    current.length > 0 && [LIMIT_LABEL, describeLimit(current)],
                    ["On waitlists", count(access.waitlisted)],
                    ["Access codes", <a href={href(["products", "codes", access.group])}>View codes</a>],
                ]}
            />
        </Section>
    );
}

type WaitlistProps = { products: Product[]; onChange: () => void; onClose: () => void };

function WaitlistDialog({ products, onChange, onClose }: WaitlistProps): JSX.Element {
    const form = useForm({ id: (products.find((product) => product.waitlist) ?? products[0])?.id ?? "" });
    async function submit(): Promise<void> {
        await client.waitlist.clear(form.values.id);
        toast("Waitlist cleared");
        onChange();
    }
    return (
        <FormDialog
            title="Clear a waitlist?"
            submitLabel="Clear waitlist"
            retryAdvice="Check the result first: submitting again also removes buyers who have joined since."
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <SelectField
                label="Product"
                options={Object.fromEntries(
                    products.map((product) => [product.id, distinctName(product, products)]),
                )}
                {...form.inputs.id}
            />
            <p>
                Every buyer on this product's waitlist loses their place. Holds that were already offered
                stay.
            </p>
        </FormDialog>
    );
}
