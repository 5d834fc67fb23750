// An order, as its mail links to it, and the request to withdraw from it.

import type { Order } from "@flashsale/client";
import type { JSX } from "preact";
import { Button, Notice } from "../../shared/controls";
import { dateTime } from "../../shared/format";
import type { Buyer } from "../buyer";
import { t } from "../messages";
import { Facts, GiveUp, Step } from "../parts";
import { sale } from "../sale";
import { selection } from "../selection";
import { SignIn } from "../sign-in";
import { contactFacts } from "./contact";

export function Withdrawal({ buyer, order }: { buyer: Buyer; order: Order | undefined }): JSX.Element | null {
    const time = order?.withdrawal_requested_at;
    if (time) return <Notice tone="info">{t("withdrawal.received", { time: dateTime(time) })}</Notice>;
    const isOpen = order?.status === "confirmed" || order?.status === "partially_refunded";
    return isOpen && sale.page?.shop.withdrawal_url ? (
        <GiveUp
            buyer={buyer}
            label={t("withdrawal.button")}
            confirm={t("withdrawal.confirm")}
            warning={t("withdrawal.warning")}
            action={() => buyer.requestWithdrawal(order)}
        />
    ) : null;
}

export function OrderDetails({
    buyer,
    order,
}: {
    buyer: Buyer | null;
    order: Order | undefined;
}): JSX.Element {
    const back = <Button onClick={() => selection.showOrder(null)}>{t("page.back")}</Button>;
    if (!buyer || !order) {
        return (
            <Step
                icon="lock"
                title={t(buyer ? "order.missing.title" : "order.title")}
                lead={t("order.missing.lead")}
            >
                {!buyer && <SignIn label="sign_in.to_see_order" />}
                {back}
            </Step>
        );
    }
    return (
        <Step
            icon="bag"
            title={t(`order.status.${order.status}`)}
            lead={dateTime(order.created_at)}
            buyer={buyer}
        >
            <Facts rows={{ [t("order.number")]: <code>{order.id}</code>, ...contactFacts(order) }} />
            {back}
            <Withdrawal buyer={buyer} order={order} />
        </Step>
    );
}
