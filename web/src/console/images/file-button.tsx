import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { Button } from "../../shared/controls";

type Props = { label: string; multiple?: boolean; busy: boolean; onChoose: (files: File[]) => unknown };

/** Opens the browser's chooser for image files. */
export function FileButton({ label, multiple, busy, onChoose }: Props): JSX.Element {
    const input = useRef<HTMLInputElement>(null);
    return (
        <>
            <Button busy={busy} onClick={() => input.current?.click()}>
                {label}
            </Button>
            <input
                ref={input}
                type="file"
                hidden
                multiple={multiple}
                // A narrower filter would hide other formats without naming the remedy.
                accept="image/*"
                onChange={({ currentTarget }) => {
                    onChoose([...(currentTarget.files ?? [])]);
                    // Otherwise choosing the same file again fires no event.
                    currentTarget.value = "";
                }}
            />
        </>
    );
}
