// Creates and revokes the tokens with which staff sign in.

import type { Token } from "@flashsale/client";
import type { JSX } from "preact";
import { Badge, Notice } from "../shared/controls";
import { dateTime, label } from "../shared/format";
import {
    client,
    type Column,
    Empty,
    FormDialog,
    href,
    Loaded,
    PageHeader,
    Table,
    toast,
    useLoad,
    useSession,
} from "./kit";
import { CopyField } from "./kit/copy";
import { ChoiceField, DialogButton, TextField, useForm } from "./kit/form";
import { parseText } from "./kit/parse";

const ROLES = {
    viewer: "Can read and export everything, including buyers' addresses, but can change nothing.",
    support: "Can read everything, and correct, refund and return orders.",
    stock: "For an ERP. Can only read products and adjust their stock.",
    admin: "Can do everything, including changing prices, cancelling a sale and creating tokens.",
};

export function StaffPage(): JSX.Element {
    if (useSession().canEdit) return <Tokens />;
    return (
        <>
            <PageHeader title="Staff" />
            <Empty title="Only an admin can manage staff">Sign in with an admin token.</Empty>
        </>
    );
}

function Tokens(): JSX.Element {
    const load = useLoad("tokens", (signal) => client.tokens.list({ signal }), { pollMs: 5000 });
    const columns: Column<Token>[] = [
        { header: "Name", cell: ({ name }) => <a href={href(["activity"], { operator: name })}>{name}</a> },
        { header: "Role", cell: ({ role }) => label(role) },
        {
            header: "Created",
            cell: ({ created_at, created_by }) =>
                created_at ? (
                    <>
                        {dateTime(created_at)} <span class="subtitle">by {created_by}</span>
                    </>
                ) : (
                    "In the configuration"
                ),
        },
        {
            header: "Access",
            cell: ({ name, revoked_at }) =>
                revoked_at ? (
                    <Badge tone="danger">Revoked {dateTime(revoked_at)}</Badge>
                ) : (
                    <DialogButton label="Revoke">
                        {(close) => <RevokeDialog name={name} onChange={load.reload} onClose={close} />}
                    </DialogButton>
                ),
            numeric: true,
        },
    ];
    return (
        <>
            <PageHeader
                title="Staff"
                description="Give each person their own token. They sign in with it, as with a password."
            >
                <DialogButton label="Create token" variant="primary">
                    {(close) => <CreateDialog onChange={load.reload} onClose={close} />}
                </DialogButton>
            </PageHeader>
            <Loaded load={load} rows={3}>
                {({ data }) => (
                    <Table
                        label="Tokens"
                        columns={columns}
                        rows={data.toSorted((a, b) => Number(!!a.revoked_at) - Number(!!b.revoked_at))}
                        // The name of a revoked token can be used again.
                        rowKey={({ name, created_at }) => [name, created_at].join()}
                    />
                )}
            </Loaded>
        </>
    );
}

type DialogProps = { onChange: () => void; onClose: () => void };

function CreateDialog({ onChange, onClose }: DialogProps): JSX.Element {
    const form = useForm<{ name: string; role: keyof typeof ROLES }>({ name: "", role: "support" });
    const { role } = form.values;
    async function submit(): Promise<JSX.Element> {
        const { name } = form.parse({ name: parseText });
        const { token } = await client.tokens.create({ name, role }).finally(onChange);
        return (
            <>
                <Notice tone="warning">
                    Copy the token now, and pass it on privately. It is not shown again.
                </Notice>
                <CopyField label={`Token of ${name}`} text={token ?? ""} />
            </>
        );
    }
    return (
        <FormDialog
            title="Create a token"
            submitLabel="Create"
            retryAdvice="If the list now has this name, revoke that token and create it again."
            onSubmit={submit}
            onClose={onClose}
        >
            <TextField
                label="Name"
                hint="The activity log shows it beside this person's changes."
                {...form.inputs.name}
            />
            <ChoiceField
                label="Role"
                options={{ viewer: "Viewer", support: "Support", admin: "Admin", stock: "Stock" }}
                {...form.inputs.role}
            />
            <p class="muted">{ROLES[role]}</p>
        </FormDialog>
    );
}

function RevokeDialog({ name, onChange, onClose }: DialogProps & { name: string }): JSX.Element {
    const isOwn = useSession().name === name;
    async function submit(): Promise<void> {
        await client.tokens.revoke(name);
        toast("Token revoked");
        onChange();
    }
    return (
        <FormDialog
            title="Revoke this token?"
            submitLabel="Revoke"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                The token <strong>{name}</strong> stops working, and whoever uses it is signed out. This
                cannot be undone.
            </p>
            {isOwn && <Notice tone="warning">You are signed in with this token.</Notice>}
        </FormDialog>
    );
}
