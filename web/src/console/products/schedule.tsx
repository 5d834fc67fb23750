// Sets when one product is on sale.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ProductPatch } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { client, FormDialog, href, toast } from "../kit";
import { TimeField, useForm } from "../kit/form";
import { closingParser, localTime, timeParser, tryParse } from "../kit/parse";
import type { ProductDialogProps } from "./actions";
import { groupOf, isOpenNow } from "./model";

export function ScheduleDialog({ product, onChange, onClose }: ProductDialogProps): JSX.Element {
    const [stored] = useState({ opens_at: product.opens_at ?? null, closes_at: product.closes_at ?? null });
    const form = useForm({ opens_at: localTime(stored.opens_at), closes_at: localTime(stored.closes_at) });
    const parsers = {
        opens_at: timeParser(stored.opens_at),
        closes_at: closingParser(form.values.opens_at, stored.closes_at),
    };

    async function submit(): Promise<JSX.Element | null> {
        const times = form.parse(parsers);
        const patch: ProductPatch = {};
        for (const name of ["opens_at", "closes_at"] as const) {
            if (times[name] !== stored[name]) patch[name] = times[name];
        }

        const saved = await client.products.update(product.id, patch);
        toast("Schedule saved");
        onChange();

        const opensLater =
            saved.opens_at &&
            Date.parse(saved.opens_at) > Math.max(Date.now(), Date.parse(times.opens_at ?? "") || 0);
        const closesEarlier =
            saved.closes_at && Date.parse(saved.closes_at) < (Date.parse(times.closes_at ?? "") || Infinity);
        const limit = (opensLater && "opens_at" in patch) || (closesEarlier && "closes_at" in patch);
        return limit ? (
            <Notice tone="warning">
                The sale's times apply too, so the product is not on sale outside them. To change them, choose
                “Schedule” on the sale's page.
            </Notice>
        ) : null;
    }

    const willBeOpen = tryParse(() =>
        isOpenNow({
            opens_at: parsers.opens_at(form.values.opens_at),
            closes_at: parsers.closes_at(form.values.closes_at),
        }),
    );
    const opens = willBeOpen === true && !isOpenNow(product) && !["paused", "draft"].includes(product.status);
    const stops = willBeOpen === false && ["open", "sold_out"].includes(product.status);
    return (
        <FormDialog
            title="Schedule this product"
            submitLabel={opens ? "Open the sale now" : "Save schedule"}
            onSubmit={submit}
            onClose={onClose}
        >
            <TimeField label="Opens" hint="Leave empty to open now." {...form.inputs.opens_at} />
            <TimeField label="Closes" hint="Leave empty to stay open." {...form.inputs.closes_at} />
            <p class="muted">
                To move all sizes, or a raffle, choose “Schedule” on{" "}
                <a href={href(["products", "groups", groupOf(product.id)])}>the sale's page</a>.
            </p>
            {product.status === "paused" && <p class="muted">The product stays paused.</p>}
            {opens && <Notice tone="warning">The product is on sale as soon as you save.</Notice>}
            {stops && (
                <Notice tone="warning">The product is on sale now. That stops as soon as you save.</Notice>
            )}
        </FormDialog>
    );
}
