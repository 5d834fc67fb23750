// Controls that the console and the sale page share. Their styles are in base.css.

import type { ComponentChildren, JSX } from "preact";
import { useId } from "preact/hooks";

export type Tone = "neutral" | "success" | "warning" | "danger" | "info";

type ToneProps = { tone?: Tone; children: ComponentChildren };

export function Badge({ tone = "neutral", children }: ToneProps): JSX.Element {
    return (
        <span class="badge" data-tone={tone}>
            {children}
        </span>
    );
}

/** A message that screen readers announce. */
export function Notice({ tone = "neutral", children }: ToneProps): JSX.Element {
    return (
        <div class="notice" data-tone={tone} role={tone === "danger" ? "alert" : "status"}>
            {children}
        </div>
    );
}

type ButtonProps = {
    variant?: "primary" | "danger" | "plain";
    type?: "button" | "submit";
    /** Shows a spinner and ignores clicks. Unlike `disabled`, it keeps the keyboard focus. */
    busy?: boolean;
    disabled?: boolean;
    onClick?: () => unknown;
    children: ComponentChildren;
};

export function Button({ variant, type, busy, disabled, onClick, children }: ButtonProps): JSX.Element {
    return (
        <button
            class={`button ${variant ?? ""}`}
            type={type ?? "button"}
            disabled={disabled}
            aria-disabled={busy}
            onClick={(event) => (busy ? event.preventDefault() : onClick?.())}
        >
            {busy && <span class="spinner" />}
            {children}
        </button>
    );
}

type ControlAttributes = { id: string; "aria-describedby"?: string; "aria-invalid": boolean };

type FieldProps = {
    label: string;
    hint?: ComponentChildren;
    error?: string;
    /** Renders the control, with the attributes that link it to the label and the message. */
    children: (attributes: ControlAttributes) => ComponentChildren;
};

export function Field({ label, hint, error, children }: FieldProps): JSX.Element {
    const id = useId();
    const message = error ?? hint;
    return (
        <div class="field">
            <label for={id}>{label}</label>
            {children({
                id,
                "aria-describedby": message ? `${id}-message` : undefined,
                "aria-invalid": !!error,
            })}
            {message && (
                <p id={`${id}-message`} class={error ? "error" : undefined}>
                    {message}
                </p>
            )}
        </div>
    );
}
