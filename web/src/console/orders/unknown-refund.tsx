// The notice for a refund whose outcome is unknown, and the dialog that abandons it.

import type { JSX } from "preact";
import type { Refund } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { money } from "../../shared/format";
import { client, FormDialog, toast, useSession } from "../kit";
import { DialogButton } from "../kit/form";

type Props = { refund: Refund; onChange: () => void };

export function UnknownRefundNotice(props: Props): JSX.Element {
    const { canSupport } = useSession();
    const { amount, currency } = props.refund;
    return (
        <Notice tone="warning">
            <div class="row spread">
                <span>
                    The payment provider has neither made nor refused the refund of {money(amount, currency)},
                    and may still make it. Do not refund it again.
                </span>
                <DialogButton label="Abandon refund" hidden={!canSupport}>
                    {(close) => <AbandonDialog {...props} onClose={close} />}
                </DialogButton>
            </div>
        </Notice>
    );
}

function AbandonDialog({ refund, onChange, onClose }: Props & { onClose: () => void }): JSX.Element {
    async function submit(): Promise<void> {
        await client.refunds.abandon(refund.order_id, refund.id);
        toast("The refund is abandoned");
        onChange();
    }
    return (
        <FormDialog
            title="Abandon this refund?"
            submitLabel="Abandon"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                It counts as failed, and you can refund the amount again. This cancels nothing at the payment
                provider, so first ask the provider's support whether the refund will be made. Otherwise the
                buyer may get the money twice.
            </p>
        </FormDialog>
    );
}
