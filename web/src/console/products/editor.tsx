// Dialogs that create and edit a product.

import type { ComponentChildren, JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { money } from "../../shared/format";
import { client, FormDialog, href, navigate, toast } from "../kit";
import {
    type Binding,
    Checkbox,
    type Form,
    MoreOptions,
    SelectField,
    TextField,
    TimeField,
    useForm,
} from "../kit/form";
import { MetadataFields } from "../kit/metadata";
import {
    closingParser,
    parseAmount,
    parseCount,
    parseCurrency,
    parseProductId,
    timeParser,
    tryParse,
} from "../kit/parse";
import type { ProductDialogProps } from "./actions";
import {
    changedFields,
    describeChanges,
    type Draft,
    draftParsers,
    LABELS,
    rebase,
    toDraft,
    toPatch,
} from "./draft";
import {
    confirmWrite,
    defaultPayment,
    isOpenNow,
    isStale,
    lacksProvider,
    NO_PROVIDER,
    PAYMENT_MODES,
    rememberPayment,
} from "./model";
import { rememberName } from "./names";

const LANES_MAX = 64;

type CreateProps = { currency: string | undefined; onCancel: () => void };

export function CreateDialog({ currency = "", onCancel }: CreateProps): JSX.Element {
    const form = useForm({
        ...toDraft({ payment: defaultPayment() }),
        currency: currency.toUpperCase(),
        id: "",
        stock: "",
        lanes: "1",
        opens_at: "",
        closes_at: "",
        paused: false,
    });
    const { values, inputs } = form;
    const isCreated = useRef(false);

    async function submit(): Promise<void> {
        const { id, currency, price, ...parsed } = form.parse({
            ...draftParsers(values),
            id: parseProductId,
            stock: (text: string) => parseCount(text, 0),
            lanes: (text: string) => parseCount(text, 1, LANES_MAX),
            opens_at: timeParser(),
            closes_at: closingParser(values.opens_at),
            paused: Boolean,
        });
        // The sale provides what is left empty.
        const { opens_at, paused, max_per_buyer, max_per_buyer_in_group, ...fields } = parsed;
        const own = Object.entries({ opens_at, paused, max_per_buyer, max_per_buyer_in_group }).filter(
            ([, value]) => value,
        );
        const body = { ...fields, ...Object.fromEntries(own), price: { amount: price, currency } };
        try {
            await confirmWrite(id, body, client.products.put(id, body, { ifNoneMatch: "*" }));
        } catch (error) {
            if (lacksProvider(error)) form.reject({ payment: NO_PROVIDER });
            if (!isStale(error)) throw error;
            const message = error.outcomeUnknown
                ? `The product ${id} exists, probably from your earlier submission, but has other values. Check and edit that product.`
                : `The id ${id} is taken. Choose another, or edit that product.`;
            throw new Error(message, { cause: error });
        }
        rememberPayment(body.payment);
        toast("Product created");
        isCreated.current = true;
        navigate(href(["products", "items", id]), { replace: true });
    }

    const opensNow =
        !values.paused &&
        !values.draft &&
        tryParse(() => isOpenNow({ opens_at: timeParser()(values.opens_at) }));
    const lanes = (
        <TextField
            label="Lanes"
            inputMode="numeric"
            hint="Permanent. The number of shards that share the stock. More than 1 rules out queues, raffles, waitlists, a limit over all sizes, carts, quotas and codes."
            {...inputs.lanes}
        />
    );
    return (
        <FormDialog
            title="Create a product"
            submitLabel={opensNow ? "Create and open the sale" : "Create product"}
            wide
            onSubmit={submit}
            onClose={() => isCreated.current || onCancel()}
        >
            <div class="columns">
                <TextField
                    label="Id"
                    placeholder="Such as sneaker.42"
                    hint="Permanent. Variants share the part before the first dot, which is the id of their sale."
                    {...inputs.id}
                />
                <TextField label="Stock" inputMode="numeric" {...inputs.stock} />
            </div>
            <Fields inputs={inputs} moreOptions={lanes}>
                <div class="columns times">
                    <TimeField
                        label="Opens"
                        hint="Leave empty to open with its sale, or now."
                        {...inputs.opens_at}
                    />
                    <TimeField
                        label="Closes"
                        hint="Leave empty to close with its sale."
                        {...inputs.closes_at}
                    />
                </div>
                <Checkbox
                    label="Create paused"
                    hint="For example, to set up a queue or raffle first."
                    {...inputs.paused}
                />
                {opensNow && (
                    <Notice tone="warning">
                        The product goes on sale as soon as you create it, unless its sale is scheduled or
                        paused.
                    </Notice>
                )}
            </Fields>
        </FormDialog>
    );
}

export function EditDialog({ product, onChange, onClose }: ProductDialogProps): JSX.Element {
    // The page polls the product, but the edit applies to the version that the operator saw.
    const [base, setBase] = useState(product);
    const form = useForm(toDraft(base));

    async function submit(): Promise<void> {
        const { currency, price, ...settings } = form.parse(draftParsers(form.values, base.price.currency));
        const wanted = { ...settings, price: { amount: price, currency } };
        const fields = changedFields(toDraft(base), form.values);
        if (fields.length === 0) return;
        const patch = toPatch(base, wanted, fields);
        try {
            await confirmWrite(
                base.id,
                patch,
                client.products.update(base.id, patch, { ifMatch: base.revision }),
            );
        } catch (error) {
            if (lacksProvider(error)) form.reject({ payment: NO_PROVIDER });
            if (!isStale(error)) throw error;
            const latest = await client.products.retrieve(base.id);
            setBase(latest);
            form.reset(rebase(latest, patch));
            const changes = describeChanges(base, latest).join("; ") || "its schedule";
            const reason = error.outcomeUnknown
                ? "The product has changed, possibly through your earlier submission"
                : "Nothing was saved, because the product changed while you were editing";
            throw new Error(
                `${reason} (${changes}). The form now has your edits on top of those changes. Check it and save again.`,
                { cause: error },
            );
        }
        rememberName(base.id, wanted.name);
        toast("Product saved");
        onChange();
    }

    return (
        <FormDialog title="Edit product" submitLabel="Save" wide onSubmit={submit} onClose={onClose}>
            <Fields inputs={form.inputs} />
        </FormDialog>
    );
}

export function PriceFields({ price, currency }: Record<"price" | "currency", Binding<string>>): JSX.Element {
    const amount = tryParse(() => {
        const code = parseCurrency(currency.value);
        return money(parseAmount(price.value, code), code);
    });
    return (
        <>
            <TextField
                label={LABELS.price}
                inputMode="decimal"
                hint={amount ? `${amount} per unit` : "Such as 19.99 or 19,99"}
                {...price}
            />
            <TextField label="Currency" hint="Such as EUR or USD" {...currency} />
        </>
    );
}

type FieldsProps = {
    inputs: Form<Draft>["inputs"];
    /** Fields that precede the rare ones. */
    children?: ComponentChildren;
    /** Additional rare fields. */
    moreOptions?: ComponentChildren;
};

function Fields({ inputs, children, moreOptions }: FieldsProps): JSX.Element {
    const field = <K extends keyof typeof LABELS>(name: K) => ({ label: LABELS[name], ...inputs[name] });
    return (
        <>
            <TextField {...field("name")} />
            <div class="columns">
                <PriceFields price={inputs.price} currency={inputs.currency} />
                <TextField {...field("max_per_buyer")} inputMode="numeric" placeholder="The sale's, or 1" />
            </div>
            <div class="columns">
                <SelectField {...field("payment")} options={PAYMENT_MODES} />
                <TextField {...field("sku")} placeholder="Optional" />
            </div>
            {children}
            <MoreOptions>
                <TextField {...field("description")} rows={3} />
                <TextField
                    {...field("article")}
                    hint="The sale page shows the products of one article as its variants. The sale settings can make them share the limit per customer."
                />
                <TextField
                    {...field("position")}
                    inputMode="numeric"
                    hint="The sale page shows lower numbers first, and products without one last."
                />
                <TextField
                    {...field("image_url")}
                    hint="For an image that is hosted elsewhere. Upload photos on the product's page."
                    inputMode="url"
                    placeholder="https://"
                />
                <div class="columns">
                    <TextField
                        {...field("max_per_buyer_in_group")}
                        inputMode="numeric"
                        placeholder="No limit"
                    />
                    <TextField {...field("hold_seconds")} hint="The time that a buyer has to pay." />
                    <TextField {...field("offer_seconds")} placeholder="Same as the hold time" />
                </div>
                <Checkbox
                    {...field("waitlist")}
                    hint="Units that become free go to the buyers who waited longest."
                />
                <Checkbox {...field("draft")} hint="It is neither on sale nor shown to any buyer." />
                <Checkbox {...field("requires_code")} hint="Hides the product from buyers who have none." />
                <Checkbox
                    {...field("buyer_can_edit")}
                    hint="They can change the quantity and the metadata."
                />
                <Checkbox
                    {...field("require_charges")}
                    hint="Your shop must set shipping and tax on each hold."
                />
                {moreOptions}
                <MetadataFields hint="Buyers can read a product's metadata." {...inputs.metadata} />
            </MoreOptions>
        </>
    );
}
