// Form state, and the fields that show its errors.

import type { ComponentChildren, JSX } from "preact";
import { useEffect, useId, useState } from "preact/hooks";
import { Button, Field } from "../../shared/controls";
import { InputError, TIME_ZONE } from "./parse";
import "./form.css";

export type Binding<T> = { value: T; error?: string; onChange: (value: T) => void };

type Parsers<V> = { [K in keyof V]?: (value: V[K]) => unknown };
type Parsed<P> = { [K in keyof P]: P[K] extends (value: never) => infer Result ? Result : never };

export type Form<V> = {
    values: V;
    reset: (values: V) => void;
    /** The properties that connect a field to each value. */
    inputs: { [K in keyof V]: Binding<V[K]> };
    /** Converts the named values. If any is invalid, it marks those fields and throws. */
    parse: <P extends Parsers<V>>(parsers: P) => Parsed<P>;
    /** Marks fields with these messages and throws, for values that the server refused. */
    reject: (messages: Partial<Record<keyof V, string>>) => never;
};

export function useForm<V extends object>(initial: V): Form<V> {
    const [values, setValues] = useState(initial);
    const [errors, setErrors] = useState<Partial<Record<keyof V, string>>>({});
    const [rejections, setRejections] = useState(0);

    useEffect(() => {
        const field = rejections ? document.querySelector<HTMLElement>('[aria-invalid="true"]') : null;
        field?.closest("details")?.setAttribute("open", "");
        field?.focus();
        // The message is below the control.
        field?.closest(".field")?.scrollIntoView({ block: "nearest" });
    }, [rejections]);

    function parse<P extends Parsers<V>>(parsers: P): Parsed<P> {
        const parsed: Partial<Record<keyof V, unknown>> = {};
        const found: typeof errors = {};
        for (const name of Object.keys(parsers) as (keyof V)[]) {
            try {
                parsed[name] = (parsers[name] as (value: unknown) => unknown)(values[name]);
            } catch (error) {
                if (!(error instanceof InputError)) throw error;
                found[name] = error.message;
            }
        }
        if (Object.keys(found).length > 0) reject(found);
        setErrors({});
        return parsed as Parsed<P>;
    }

    function reject(messages: typeof errors): never {
        setErrors(messages);
        setRejections((old) => old + 1);
        throw new InputError("a field is invalid");
    }

    const bind = <K extends keyof V>(name: K): Binding<V[K]> => ({
        value: values[name],
        error: errors[name],
        onChange: (value) => {
            setValues((old) => ({ ...old, [name]: value }));
            setErrors((old) => ({ ...old, [name]: undefined }));
        },
    });
    const inputs = {} as Form<V>["inputs"];
    for (const name in values) inputs[name] = bind(name);
    return { values, reset: setValues, parse, reject, inputs };
}

type FieldProps<T> = Binding<T> & { label: string; hint?: ComponentChildren };

type TextFieldProps = FieldProps<string> & {
    placeholder?: string;
    inputMode?: "numeric" | "decimal" | "url";
    /** Makes the field a text area. */
    rows?: number;
};

export function TextField({ label, hint, error, onChange, rows, ...input }: TextFieldProps): JSX.Element {
    const onInput = (event: { currentTarget: { value: string } }): void =>
        onChange(event.currentTarget.value);
    return (
        <Field label={label} hint={hint} error={error}>
            {(attributes) =>
                rows ? (
                    <textarea {...attributes} {...input} rows={rows} onInput={onInput} />
                ) : (
                    <input {...attributes} {...input} autocomplete="off" onInput={onInput} />
                )
            }
        </Field>
    );
}

/** A time in the browser's zone. An incomplete one has no value, so the browser refuses to submit it. */
export function TimeField({ label, hint, error, value, onChange }: FieldProps<string>): JSX.Element {
    return (
        <Field label={`${label} (${TIME_ZONE})`} hint={hint} error={error}>
            {(attributes) => (
                <div class="time-input">
                    <input
                        {...attributes}
                        type="datetime-local"
                        step="any"
                        max="9999-12-31T00:00"
                        value={value}
                        onInput={(event) => onChange(event.currentTarget.value)}
                    />
                    {value && (
                        <Button variant="plain" onClick={() => onChange("")}>
                            Clear
                        </Button>
                    )}
                </div>
            )}
        </Field>
    );
}

type SelectProps<T extends string> = FieldProps<T> & { options: Record<T, string> };

export function SelectField<T extends string>(props: SelectProps<T>): JSX.Element {
    const { label, hint, error, value, onChange, options } = props;
    return (
        <Field label={label} hint={hint} error={error}>
            {(attributes) => (
                <select
                    {...attributes}
                    value={value}
                    onChange={(event) => onChange(event.currentTarget.value as T)}
                >
                    {Object.entries<string>(options).map(([option, text]) => (
                        <option key={option} value={option}>
                            {text}
                        </option>
                    ))}
                </select>
            )}
        </Field>
    );
}

/** Radio buttons side by side. */
export function ChoiceField<T extends string>({
    label,
    value,
    onChange,
    options,
}: SelectProps<T>): JSX.Element {
    const name = useId();
    return (
        <div class="choices" role="radiogroup" aria-label={label}>
            {Object.entries<string>(options).map(([option, text]) => (
                <label key={option}>
                    <input
                        type="radio"
                        name={name}
                        checked={option === value}
                        onChange={() => onChange(option as T)}
                    />
                    {text}
                </label>
            ))}
        </div>
    );
}

export function Checkbox(props: FieldProps<boolean> & { disabled?: boolean }): JSX.Element {
    const { label, hint, value, onChange, disabled } = props;
    return (
        <label class="checkbox">
            <input
                type="checkbox"
                checked={value}
                disabled={disabled}
                onChange={(event) => onChange(event.currentTarget.checked)}
            />
            <span>
                {label} {hint && <small class="muted">{hint}</small>}
            </span>
        </label>
    );
}

export function MoreOptions({
    title = "More options",
    children,
}: {
    title?: string;
    children: ComponentChildren;
}): JSX.Element {
    return (
        <details class="more-options">
            <summary>{title}</summary>
            <div class="stack">{children}</div>
        </details>
    );
}

/** Text that the operator is typing. It resets when `applied` changes, as after the Back button. */
export function useDraft(applied: string): Binding<string> {
    const [draft, setDraft] = useState({ applied, value: applied });
    if (draft.applied !== applied) setDraft({ applied, value: applied });
    return { value: draft.value, onChange: (value) => setDraft({ applied, value }) };
}

type SearchBarProps = Binding<string> & {
    label: string;
    placeholder: string;
    onSubmit: () => void;
    /** Further filters. */
    children?: ComponentChildren;
};

export function SearchBar(props: SearchBarProps): JSX.Element {
    const { label, placeholder, value, onChange, onSubmit, children } = props;
    return (
        <form
            class="search-bar"
            role="search"
            onSubmit={(event) => {
                event.preventDefault();
                onSubmit();
            }}
        >
            <input
                type="search"
                aria-label={label}
                placeholder={placeholder}
                value={value}
                onInput={(event) => onChange(event.currentTarget.value)}
            />
            {children}
            <Button type="submit">Search</Button>
        </form>
    );
}

type DialogButtonProps = {
    label: string;
    variant?: "primary";
    /** Hides the button, but not its open dialog. */
    hidden?: boolean;
    /** Renders the dialog. Its state resets each time that it opens. */
    children: (close: () => void) => ComponentChildren;
};

export function DialogButton({ label, variant, hidden, children }: DialogButtonProps): JSX.Element {
    // One button can replace another, as "Resume" replaces "Pause". That must close the dialog.
    const [openFor, setOpenFor] = useState<string>();
    if (openFor !== undefined && openFor !== label) setOpenFor(undefined);
    return (
        <>
            {!hidden && (
                <Button variant={variant} onClick={() => setOpenFor(label)}>
                    {label}
                </Button>
            )}
            {openFor === label && children(() => setOpenFor(undefined))}
        </>
    );
}
