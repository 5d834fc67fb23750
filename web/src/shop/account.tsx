// Below the step: who the buyer is, their other orders and waitlists, and who the seller is.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button, Field } from "../shared/controls";
import { count, isolate } from "../shared/format";
import type { Buyer } from "./buyer";
import { type Identity, setTestIdentity } from "./identity";
import { t } from "./messages";
import { endSession } from "./openid";
import { Form } from "./parts";
import { sale } from "./sale";
import { selection } from "./selection";
import { orderNumber, statusName } from "./steps/order";

export function Account({ identity }: { identity: Identity }): JSX.Element {
    const { name, token } = identity;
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
                    <Field label={t("account.test_buyer")} hint={t("account.test_hint")}>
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
                    <Button type="submit">{t("account.switch")}</Button>
                </Form>
            ) : (
                <p>
                    {token ? t("account.signed_in") : t("account.test_buyer")} <b>{name}</b> ·{" "}
                    <button
                        type="button"
                        class="link"
                        ref={button}
                        onClick={() => (token ? endSession() : setEditing(true))}
                    >
                        {token ? t("account.sign_out") : t("account.change")}
                    </button>
                </p>
            )}
        </footer>
    );
}

/** Lists the buyer's orders, and the waitlists of other products than `shownId`. */
export function History({ buyer, shownId }: { buyer: Buyer; shownId?: string }): JSX.Element | null {
    const name = (id: string) => isolate(sale.reserved(id)?.name ?? id);
    const waiting = [...buyer.waitlists.values()].filter(
        ({ status, product_id }) => status === "waiting" && product_id !== shownId,
    );
    if (waiting.length + buyer.orders.length === 0) return null;
    return (
        <section class="history">
            <h2>{t("account.history")}</h2>
            <ul>
                {waiting.map(({ product_id, position }) => (
                    <li key={product_id}>
                        {name(product_id)}
                        <span class="muted">
                            {position
                                ? t("account.waitlisted_at", { position: count(position) })
                                : t("account.waitlisted")}
                        </span>
                    </li>
                ))}
                {buyer.orders.map((order) => (
                    <li key={order.id}>
                        {order.lines
                            .map((line) => `${count(line.quantity)} × ${line.name ?? name(line.product_id)}`)
                            .join(", ")}
                        <span class="muted">
                            {statusName(order)} ·{" "}
                            <button type="button" class="link" onClick={() => selection.showOrder(order.id)}>
                                <code>{orderNumber(order.id)}</code>
                            </button>
                        </span>
                    </li>
                ))}
            </ul>
        </section>
    );
}
