// Text to copy, such as a link or a secret.

import type { ComponentChildren, JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { Button, Field } from "../../shared/controls";

type Props = {
    label: string;
    text: string;
    /** Further actions. */
    children?: ComponentChildren;
};

export function CopyField({ label, text, children }: Props): JSX.Element {
    const input = useRef<HTMLInputElement>(null);
    const [outcome, setOutcome] = useState("");
    async function copy(): Promise<void> {
        try {
            await navigator.clipboard.writeText(text);
            setOutcome("Copied");
        } catch {
            // A page on plain HTTP has no `navigator.clipboard`.
            input.current?.focus();
            input.current?.select();
            setOutcome(document.execCommand("copy") ? "Copied" : "Copy the selected text by hand.");
        }
    }
    return (
        <Field label={label}>
            {(attributes) => (
                <div class="row copy-field">
                    <input {...attributes} ref={input} readOnly autocomplete="off" value={text} />
                    <Button onClick={copy}>Copy</Button>
                    {children}
                    <span class="muted" role="status">
                        {outcome}
                    </span>
                </div>
            )}
        </Field>
    );
}
