// The page on which a merchant runs a sale: its state, stock and link, and then its settings.

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Product } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count } from "../../shared/format";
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
    useSession,
} from "../kit";
import { DialogButton, SelectField, useForm } from "../kit/form";
import { AccessDialog } from "../products/access";
import { CancelledNotice } from "../products/cancellation";
import { DrawPanel } from "../products/draw";
import { LIST_POLL_MS } from "../products/list";
import { byPosition, distinctName, listGroup } from "../products/model";
import { QueuePanel } from "../products/queue";
import { QueueTiming } from "../products/queue-timing";
import { QuotaPanel } from "../products/quotas";
import { SaleLink } from "../products/sale-link";
import { SettingsPanel } from "../products/settings";
import { describeLimit, LIMIT_LABEL, LimitDialog } from "./limit";
import type { Sale, SaleProps } from "./model";
import { Overview } from "./overview";
import { SetupWarnings } from "./setup-warnings";
import { MODE_SUMMARIES, MODES } from "./state";
import { StockPanel, Totals } from "./stock";
import { useSaleTitle } from "./titles";

const POLL_MS = 1000;
/** More products take several requests, so the page reads them less often. */
const QUICK_PRODUCTS_MAX = 100;

async function readSale(group: string, signal: AbortSignal): Promise<Sale> {
    const [settings, access, listed] = await Promise.all([
        client.groups.retrieve(group, { signal }),
        client.groups.retrieveAccess(group, { signal }),
        listGroup(group, signal),
    ]);

    const all = byPosition(listed);
    const products = all.filter(({ status }) => status !== "archived");
    const archived = all.filter(({ status }) => status === "archived");
    return { settings, access, products, archived };
}

export function SalePage({ group }: { group: string }): JSX.Element {
    const { canEdit } = useSession();
    const title = useSaleTitle(group);
    const [pollMs, setPollMs] = useState(POLL_MS);
    const load = useLoad(group, (signal) => readSale(group, signal), { pollMs });
    const size = load.data ? load.data.products.length + load.data.archived.length : 0;
    useEffect(() => setPollMs(size > QUICK_PRODUCTS_MAX ? LIST_POLL_MS : POLL_MS), [size]);

    return (
        <>
            <PageHeader title={title} back={{ href: href(["sales"]), label: "Sales" }}>
                <a href={href(["orders"], { group })}>View orders</a>
                {canEdit && (
                    <a class="button" href={href(["products", "photos", group])}>
                        Photos
                    </a>
                )}
            </PageHeader>
            <Loaded load={load}>{(sale) => <Panels sale={sale} onChange={load.reload} />}</Loaded>
            {canEdit && (load.data ?? load.error) !== undefined && <CancelPanel group={group} />}
            <p class="muted">
                <Placement group={group} />
            </p>
        </>
    );
}

function Panels(props: SaleProps): JSX.Element {
    const { sale, onChange } = props;
    const { settings, access, products } = sale;
    const { group, state, totals } = settings;
    return (
        <>
            {products.length === 0 && <CancelledNotice group={group} />}
            <Overview {...props} />
            <SetupWarnings {...props} />
            {state !== "ended" && (
                <QueueTiming
                    group={group}
                    times={[access.queue, ...products].map((item) => item?.opens_at)}
                />
            )}
            {totals && <Totals totals={totals} />}
            <StockPanel {...props} />
            {products.length > 0 && <SaleLink group={group} />}
            {access.queue && <QueuePanel access={access} queue={access.queue} onChange={onChange} />}
            {access.draw && <DrawPanel draw={access.draw} {...props} />}
            <AccessPanel {...props} />
            <SettingsPanel settings={settings} currency={products[0]?.price.currency} onChange={onChange} />
            <QuotaPanel group={group} />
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
            <p class="muted">
                Archives the sale for good, and refunds every order. You see the amount first.
            </p>
        </Section>
    );
}

function AccessPanel({ sale, onChange }: SaleProps): JSX.Element {
    const { canEdit } = useSession();
    const { access, products } = sale;
    const actions = canEdit && (
        <>
            {access.waitlisted > 0 && (
                <DialogButton label="Clear a waitlist">
                    {(close) => <WaitlistDialog products={products} onChange={onChange} onClose={close} />}
                </DialogButton>
            )}
            <DialogButton label="Change limit" hidden={products.length === 0}>
                {(close) => <LimitDialog sale={sale} onChange={onChange} onClose={close} />}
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
                    products.length > 0 && [LIMIT_LABEL, describeLimit(sale)],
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
