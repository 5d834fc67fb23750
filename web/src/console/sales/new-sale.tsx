// The form that sets up a whole sale.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, Notice } from "../../shared/controls";
import { PhotoField } from "../images/photo-field";
import { Empty, href, navigate, PageHeader, Section, toast, useSession, useSubmission } from "../kit";
import { Checkbox, ChoiceField, type Form, SelectField, TextField, TimeField, useForm } from "../kit/form";
import { timeParser, tryParse } from "../kit/parse";
import { ResellerFields } from "../products/access";
import { PriceFields } from "../products/editor";
import { isOpenNow, lacksProvider, NO_PROVIDER, PAYMENT_MODES, rememberPayment } from "../products/model";
import { createSale, type Progress } from "./create";
import { LIMIT_LABEL } from "./limit";
import { initialValues, staysPaused, toPlan, type Values } from "./plan";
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

function SaleForm(): JSX.Element {
    const form = useForm(initialValues());
    const { values, inputs } = form;
    const { busy, error, run } = useSubmission();
    const [isAddingPhotos, setAddingPhotos] = useState(false);
    const [progress] = useState<Progress>({ group: "", ids: new Set() });

    async function submit(): Promise<void> {
        const request = progress.unconfirmedOpening?.() ?? createSale(toPlan(form), progress);
        await request.catch((error: unknown) => {
            if (lacksProvider(error)) form.reject({ payment: NO_PROVIDER });
            throw error;
        });

        rememberPayment(values.payment);
        titleChanged(progress.group);
        toast("Sale created");
        navigate(href(["products", "groups", progress.group]), { replace: true });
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
            <fieldset class="stack" disabled={!!progress.unconfirmedOpening}>
                <TextField label="Title" hint="The sale's link is made from it." {...inputs.title} />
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
            {opensNow && !error && <Notice tone="warning">The sale opens as soon as you create it.</Notice>}
            {error && (
                <Notice tone="danger">
                    {error} {describeProgress(progress)}
                </Notice>
            )}
            <div class="row">
                <Button type="submit" variant="primary" busy={busy || isAddingPhotos}>
                    {opensNow ? "Create and open the sale" : "Create sale"}
                </Button>
            </div>
        </form>
    );
}

function describeProgress({ ids, unconfirmedOpening }: Progress): string {
    if (unconfirmedOpening) return "The sale is complete, and may be open.";
    if (ids.size === 0) return "Nothing is on sale.";
    return "Nothing is on sale. Submit this form again to finish, or the incomplete sale stays under Sales, closed to buyers.";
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
