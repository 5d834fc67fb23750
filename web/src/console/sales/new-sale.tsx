// The form that sets up a whole sale.

import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { FlashsaleError, type GroupDescription } from "@flashsale/client";
import { Button, Notice } from "../../shared/controls";
import { PhotoField } from "../images/photo-field";
import {
    checkSession,
    client,
    Empty,
    errorMessage,
    href,
    navigate,
    PageHeader,
    Section,
    toast,
    useSession,
    useSubmission,
} from "../kit";
import { Checkbox, ChoiceField, type Form, SelectField, TextField, TimeField, useForm } from "../kit/form";
import { timeParser, tryParse } from "../kit/parse";
import { ResellerFields } from "../products/access";
import { PriceFields } from "../products/editor";
import { isOpenNow, lacksProvider, NO_PROVIDER, PAYMENT_MODES, rememberPayment } from "../products/model";
import { LIMIT_LABEL } from "./limit";
import { findSoldSku } from "./model";
import { initialValues, slug, staysPaused, toDescription, type Values } from "./plan";
import { SizeFields } from "./sizes";
import { MODE_SUMMARIES, MODES } from "./state";
import { titleChanged } from "./titles";

export function NewSalePage(): JSX.Element {
    const { canEdit } = useSession();
    return (
        <>
            <PageHeader title="New sale" back={{ href: href(["sales"]), label: "Sales" }} />
            {canEdit ? (
                <SaleForm />
            ) : (
                <Empty title="Only an admin can create a sale">Sign in with an admin token.</Empty>
            )}
        </>
    );
}

/** A request that has created the sale, or may have. The form can then only repeat it. */
type Sent = { body: GroupDescription; isCreated: boolean };

/** Returns the images' ids. It runs before the creation, so that a full store stops the form while nothing exists. */
async function upload(photos: Blob[]): Promise<string[]> {
    const ids = new Set<string>();
    try {
        for (const photo of photos) ids.add((await client.images.upload(photo)).id);
    } catch (cause) {
        checkSession(cause);
        throw new Error(`A photo could not be uploaded. ${errorMessage(cause)}`, { cause });
    }
    return [...ids];
}

/** What was typed into a form that was left before it created its sale. */
let unsaved: Values | undefined;

function SaleForm(): JSX.Element {
    const form = useForm(unsaved ?? initialValues());
    const { values, inputs } = form;
    const { busy, error, run } = useSubmission();
    const [isAddingPhotos, setAddingPhotos] = useState(false);
    const [sent, setSent] = useState<Sent>();

    useLayoutEffect(() => {
        unsaved = sent?.isCreated ? undefined : values;
    }, [values, sent]);

    function changeTitle(title: string): void {
        inputs.title.onChange(title);
        if (values.link === slug(values.title)) inputs.link.onChange(slug(title));
    }

    async function create(body: GroupDescription, idempotencyKey: string): Promise<void> {
        try {
            await client.groups.create(body, { idempotencyKey });
            unsaved = undefined;
            setSent({ body, isCreated: true });
        } catch (error) {
            if (!(error instanceof FlashsaleError)) throw error;
            // The server would have replayed an earlier success, so a conflict also settles an unknown outcome.
            if (error.code === "conflict") setSent(undefined);
            else if (error.outcomeUnknown) setSent({ body, isCreated: false });

            if (error.problem.reason === "group_exists")
                form.reject({ link: "Another sale has this link. Choose another." });
            if (lacksProvider(error)) form.reject({ payment: NO_PROVIDER });
            throw error;
        }
    }

    async function submit(idempotencyKey: string): Promise<void> {
        const body = sent?.body ?? toDescription(form);
        const taken = !sent && (await findSoldSku(body.products.map(({ sku }) => sku)));
        if (taken) form.reject({ sizes: taken });

        const photos = await upload(values.photos);
        if (!sent?.isCreated) await create(body, idempotencyKey);
        rememberPayment(values.payment);

        // The products have no `article`, so they share their photos.
        const [first] = body.products;
        if (first && photos.length > 0) await client.photos.put(first.id, { photos });

        titleChanged(body.group);
        toast("Sale created");
        navigate(href(["products", "groups", body.group]), { replace: true });
    }

    const opensNow =
        !staysPaused(values) && tryParse(() => isOpenNow({ opens_at: timeParser()(values.opens_at) }));
    return (
        <form
            class="stack new-sale"
            onSubmit={(event) => {
                event.preventDefault();
                if (!isAddingPhotos) void run(submit);
            }}
            // Enter after a size would otherwise open a sale that is only half described.
            onKeyDown={(event) => {
                if (event.key === "Enter" && event.target instanceof HTMLInputElement) event.preventDefault();
            }}
        >
            <fieldset class="stack" disabled={!!sent}>
                <div class="columns times">
                    <TextField label="Title" {...inputs.title} onChange={changeTitle} />
                    <TextField
                        label="Link"
                        hint={`Buyers open /shop/${values.link.trim() || "…"}. It cannot change later.`}
                        {...inputs.link}
                    />
                </div>
                <TextField label="Description" placeholder="Optional" rows={2} {...inputs.description} />
                <PhotoField {...inputs.photos} busy={isAddingPhotos} onBusy={setAddingPhotos} />
                <SizeFields {...inputs.sizes} />
                <div class="columns">
                    <PriceFields price={inputs.price} currency={inputs.currency} />
                    <SelectField label="Payment" options={PAYMENT_MODES} {...inputs.payment} />
                </div>
                <Section title="Who can buy">
                    <AccessFields form={form} />
                </Section>
                <Checkbox label="List on the front page" {...inputs.listed} />
                {values.mode !== "draw" && (
                    <Checkbox
                        label="Create paused"
                        hint="For example, to set shipping and tax on the next page first."
                        {...inputs.paused}
                    />
                )}
            </fieldset>
            {opensNow && !error && !sent && (
                <Notice tone="warning">The sale opens as soon as you create it.</Notice>
            )}
            {error && (
                <Notice tone="danger">
                    {sent?.isCreated ? (
                        <>
                            The sale is created, but its photos are not saved. {error} Try again, or{" "}
                            <a href={href(["products", "groups", sent.body.group])}>go to the sale</a> and add
                            them there.
                        </>
                    ) : (
                        `${error} ${sent ? "The sale may be open." : "No sale was created."}`
                    )}
                </Notice>
            )}
            <div class="row">
                <Button type="submit" variant="primary" busy={busy || isAddingPhotos}>
                    {sent ? "Try again" : opensNow ? "Create and open the sale" : "Create sale"}
                </Button>
            </div>
        </form>
    );
}

function AccessFields({ form: { values, inputs } }: { form: Form<Values> }): JSX.Element {
    const { mode } = values;
    const shuffle = mode === "queue" ? "Buyers who join earlier are shuffled. " : "";
    return (
        <>
            <ChoiceField label="Mode" options={MODES} {...inputs.mode} />
            <p class="muted">{MODE_SUMMARIES[mode]}</p>
            <div class="columns times">
                <TimeField
                    label={mode === "draw" ? "Entries open" : "Opens"}
                    hint={`${shuffle}Leave empty to open now.`}
                    {...inputs.opens_at}
                />
                {mode === "draw" && <TimeField label="Entries close" {...inputs.closes_at} />}
                <TextField
                    label={LIMIT_LABEL}
                    inputMode="numeric"
                    hint="How many units one customer may buy in all, whatever their sizes."
                    {...inputs.limit}
                />
                {mode === "queue" && (
                    <TextField label="Buyers admitted at once" inputMode="numeric" {...inputs.max_active} />
                )}
                {mode === "draw" && (
                    <TextField
                        label="Time to pay"
                        hint="For winners and runners-up."
                        {...inputs.offer_seconds}
                    />
                )}
            </div>
            {mode === "draw" && (
                <ResellerFields mailbox={inputs.one_entry_per_mailbox} cards={inputs.limits_cards} />
            )}
        </>
    );
}
