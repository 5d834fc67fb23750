// Below the step: who the buyer is, and their other orders and waitlists.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button, Field } from "../shared/controls";
import { count, label } from "../shared/format";
import type { Buyer } from "./buyer";
import { setTestIdentity, signOut } from "./identity";
import { Form } from "./parts";
import { sale } from "./sale";

export function Account({ buyer }: { buyer: Buyer }): JSX.Element {
    const { name, token } = buyer.identity;
    const [isEditing, setEditing] = useState<boolean>();
    const input = useRef<HTMLInputElement>(null);
    const button = useRef<HTMLButtonElement>(null);
    useEffect(() => {
        if (isEditing) input.current?.select();
        if (isEditing !== undefined) (input.current ?? button.current)?.focus();
    }, [isEditing]);

    const submit = () => {
        setTestIdentity(input.current?.value.trim() ?? name);
        setEditing(false);
    };
    return (
        <footer class="account">
            {isEditing ? (
                <Form onSubmit={submit}>
                    <Field label="Test buyer" hint="Any id without spaces. Each id is a separate buyer.">
                        {(attributes) => (
                            <input
                                {...attributes}
                                ref={input}
                                defaultValue={name}
                                required
                                pattern=" *[!-~]{1,255} *"
                            />
                        )}
                    </Field>
                    <Button type="submit">Switch buyer</Button>
                </Form>
            ) : (
                <p>
                    {token ? "Signed in as" : "Test buyer"} <b>{name}</b> ·{" "}
                    <button
                        type="button"
                        class="link"
                        ref={button}
                        onClick={() => (token ? signOut() : setEditing(true))}
                    >
                        {token ? "Sign out" : "Change buyer"}
                    </button>
                </p>
            )}
        </footer>
    );
}

/** Lists the buyer's orders, and the waitlists of other products than `shownId`. */
export function History({ buyer, shownId }: { buyer: Buyer; shownId?: string }): JSX.Element | null {
    const name = (id: string) => sale.reserved(id)?.name ?? id;
    const waiting = [...buyer.waitlists.values()].filter(
        ({ status, product_id }) => status === "waiting" && product_id !== shownId,
    );
    if (waiting.length + buyer.orders.length === 0) return null;
    return (
        <section class="history">
            <h2>In this sale</h2>
            <ul>
                {waiting.map(({ product_id, position }) => (
                    <li key={product_id}>
                        {name(product_id)}
                        <span class="muted">On the waitlist{position && `, place ${count(position)}`}</span>
                    </li>
                ))}
                {buyer.orders.map(({ id, product_id, quantity, status }) => (
                    <li key={id}>
                        {count(quantity)} × {name(product_id)}
                        <span class="muted">
                            {label(status)} · <code>{id}</code>
                        </span>
                    </li>
                ))}
            </ul>
        </section>
    );
}
