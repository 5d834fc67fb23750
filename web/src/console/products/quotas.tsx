// A group's quotas.

import type { Quota } from "@flashsale/client";
import type { JSX } from "preact";
import { count } from "../../shared/format";
import { client, type Column, FormDialog, Loaded, Section, Table, toast, useLoad, useSession } from "../kit";
import { DialogButton, TextField, useForm } from "../kit/form";
import { InputError, parseCount, parseName } from "../kit/parse";
import { LIST_POLL_MS } from "./list";
import { ProductLines } from "./names";
import { ProductPicker } from "./picker";

export function QuotaPanel({ group }: { group: string }): JSX.Element {
    const { canEdit } = useSession();
    const load = useLoad(group, (signal) => client.quotas.list(group, { signal }), { pollMs: LIST_POLL_MS });
    const names = load.data?.data.map(({ name }) => name) ?? [];
    const edit = (label: string, quota?: Quota) => (
        <DialogButton label={label}>
            {(close) => <QuotaDialog {...{ group, quota, names }} onChange={load.reload} onClose={close} />}
        </DialogButton>
    );
    const remove = ({ name }: Quota) => (
        <DialogButton label="Delete">
            {(close) => (
                <FormDialog
                    title={`Delete the quota ${name}?`}
                    submitLabel="Delete quota"
                    danger
                    onSubmit={(idempotencyKey) =>
                        client.quotas.delete(group, name, { idempotencyKey }).then(load.reload)
                    }
                    onClose={close}
                >
                    <p>Its products can then sell all their stock.</p>
                </FormDialog>
            )}
        </DialogButton>
    );
    const columns: Column<Quota>[] = [
        { header: "Quota", cell: ({ name }) => name },
        {
            header: "Products",
            cell: ({ products }) => <ProductLines items={products.map((product_id) => ({ product_id }))} />,
        },
        { header: "Available", cell: ({ usage }) => count(usage.available), numeric: true },
        { header: "Held", cell: ({ usage }) => count(usage.held), numeric: true },
        { header: "Sold", cell: ({ usage }) => count(usage.sold), numeric: true },
        { header: "Capacity", cell: ({ capacity }) => count(capacity), numeric: true },
    ];
    if (canEdit)
        columns.push({
            header: "Actions",
            cell: (quota) => (
                <div class="row">
                    {edit("Change", quota)}
                    {remove(quota)}
                </div>
            ),
        });
    return (
        <Section title="Quotas" actions={canEdit && edit("Add a quota")}>
            <Loaded load={load} rows={1}>
                {({ data }) =>
                    data.length > 0 ? (
                        <Table label="Quotas" columns={columns} rows={data} rowKey={({ name }) => name} />
                    ) : (
                        <p class="muted">
                            None. A quota is a capacity that several products share, such as a hall.
                        </p>
                    )
                }
            </Loaded>
        </Section>
    );
}

type DialogProps = {
    group: string;
    quota?: Quota;
    names: string[];
    onChange: () => void;
    onClose: () => void;
};

function QuotaDialog({ group, quota, names, onChange, onClose }: DialogProps): JSX.Element {
    const form = useForm({
        name: quota?.name ?? "",
        capacity: String(quota?.capacity ?? ""),
        products: quota?.products ?? [],
    });
    async function submit(idempotencyKey: string): Promise<void> {
        const { name, ...body } = form.parse({
            name: (text) => parseName(text, quota ? [] : names),
            capacity: (text) => parseCount(text, 0),
            products: (ids) => {
                if (ids.length === 0) throw new InputError("Choose at least one product.");
                return ids;
            },
        });
        await client.quotas.put(group, name, body, { idempotencyKey });
        toast("Quota saved");
        onChange();
    }
    return (
        <FormDialog
            title={quota ? `Quota ${quota.name}` : "Add a quota"}
            submitLabel="Save"
            onSubmit={submit}
            onClose={onClose}
        >
            {!quota && <TextField label="Name" placeholder="Such as hall" {...form.inputs.name} />}
            <TextField
                label="Capacity"
                inputMode="numeric"
                hint="Existing holds and orders count."
                {...form.inputs.capacity}
            />
            <ProductPicker label="Products" group={group} {...form.inputs.products} />
        </FormDialog>
    );
}
