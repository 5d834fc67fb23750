// Forms and confirmations in a modal dialog.

import { type ComponentChildren, isValidElement, type JSX } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { FlashsaleError, newIdempotencyKey } from "@flashsale/client";
import { Button, Notice } from "../../shared/controls";
import { InputError } from "./parse";
import { checkSession, errorMessage } from "./session";

export type Submission = {
    busy: boolean;
    /** Why the latest run failed. */
    error: string | undefined;
    /** Runs the action unless one is running, and returns whether it succeeded. */
    run: (action: (idempotencyKey: string) => Promise<unknown>) => Promise<boolean>;
};

/**
 * Tracks a change that the operator submits. The key stays until a run succeeds. The server stores no
 * rejection, so corrected input can use the same key, and a change with an unknown outcome cannot run twice.
 * `retryAdvice` says what to do after an unknown outcome.
 */
export function useSubmission(retryAdvice = "Submit again: it is applied only once."): Submission {
    const [state, setState] = useState<{ busy: boolean; error?: string }>({ busy: false });
    const attempt = useRef({ key: newIdempotencyKey(), running: false });
    const run: Submission["run"] = async (action) => {
        if (attempt.current.running) return false;
        attempt.current.running = true;
        setState({ busy: true });
        try {
            await action(attempt.current.key);
            attempt.current.key = newIdempotencyKey();
            setState({ busy: false });
            return true;
        } catch (error) {
            checkSession(error);
            // An invalid field shows its own message.
            setState({
                busy: false,
                error: error instanceof InputError ? undefined : failure(error, retryAdvice),
            });
            return false;
        } finally {
            attempt.current.running = false;
        }
    };
    return { busy: state.busy, error: state.error, run };
}

function failure(error: unknown, retryAdvice: string): string {
    if (!(error instanceof FlashsaleError)) return errorMessage(error);
    if (error.code === "idempotency_key_reused") {
        return "Your earlier submission succeeded, with the values it had then. Reload the page to see the result.";
    }
    if (error.outcomeUnknown) {
        return `The server did not confirm the change, so it may have succeeded. ${retryAdvice}`;
    }
    return errorMessage(error);
}

type FormDialogProps = {
    title: string;
    submitLabel: string;
    /** Replaces "Cancel" where the action itself can be a cancellation. */
    closeLabel?: string;
    /** Marks a destructive action. */
    danger?: boolean;
    wide?: boolean;
    /** Lets the operator close the dialog while it is busy. Only for an action that changes nothing. */
    cancellable?: boolean;
    /** What to do after an unknown outcome, for an action that is not safe to repeat. */
    retryAdvice?: string;
    /** The dialog closes when this resolves, unless it returns an element to show. It shows the error of a rejection. */
    onSubmit: (idempotencyKey: string, form: FormData) => Promise<unknown>;
    onClose: () => void;
    children: ComponentChildren;
};

/** A dialog that is open for as long as it is rendered. */
export function FormDialog(props: FormDialogProps): JSX.Element {
    const { title, submitLabel, danger, wide, cancellable, onSubmit, onClose, children } = props;
    const id = useId();
    const dialog = useRef<HTMLDialogElement>(null);
    const { busy, error, run } = useSubmission(props.retryAdvice);
    const [result, setResult] = useState<JSX.Element>();

    useLayoutEffect(() => {
        const element = dialog.current;
        element?.showModal();
        // Closing returns the focus to the control that opened the dialog.
        return () => element?.close();
    }, []);

    useLayoutEffect(() => {
        if (result) dialog.current?.querySelector<HTMLElement>("button")?.focus();
    }, [result]);

    async function submit(form: HTMLFormElement): Promise<void> {
        if (result) return onClose();
        let outcome: unknown;
        const hasSucceeded = await run(async (key) => {
            outcome = await onSubmit(key, new FormData(form));
        });
        if (isValidElement(outcome)) setResult(outcome);
        else if (hasSucceeded) onClose();
    }

    return (
        <dialog
            ref={dialog}
            class={wide ? "wide" : undefined}
            aria-labelledby={id}
            onCancel={(event) => busy && !cancellable && event.preventDefault()}
            onClose={() => dialog.current && onClose()}
        >
            <form
                // The second click of a double click must not dismiss the result.
                onClick={(event) => result && event.detail > 1 && event.preventDefault()}
                onSubmit={(event) => {
                    event.preventDefault();
                    void submit(event.currentTarget);
                }}
            >
                <h2 id={id}>{title}</h2>
                <div class="dialog-body stack">{result ?? children}</div>
                <footer class="stack">
                    {error && <Notice tone="danger">{error}</Notice>}
                    <div class="row">
                        {!result && (
                            <Button disabled={busy && !cancellable} onClick={onClose}>
                                {props.closeLabel ?? "Cancel"}
                            </Button>
                        )}
                        <Button type="submit" variant={danger ? "danger" : "primary"} busy={busy}>
                            {result ? "Done" : submitLabel}
                        </Button>
                    </div>
                </footer>
            </form>
        </dialog>
    );
}
