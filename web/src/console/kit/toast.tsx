// Brief confirmations of completed actions.

import type { JSX } from "preact";
import { Store, useStore } from "./store";

const VISIBLE_MS = 5000;
const MAX_VISIBLE = 3;

const toasts = new Store<{ id: number; text: string }[]>([]);
let nextId = 0;

export function toast(text: string): void {
    const id = nextId++;
    toasts.set([...toasts.value, { id, text }].slice(-MAX_VISIBLE));
    setTimeout(() => toasts.set(toasts.value.filter((item) => item.id !== id)), VISIBLE_MS);
}

export function Toasts(): JSX.Element {
    return (
        <div class="toasts" role="status">
            {useStore(toasts).map(({ id, text }) => (
                <p key={id}>{text}</p>
            ))}
        </div>
    );
}
