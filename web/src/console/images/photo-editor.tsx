// Adds, orders and removes the photos of one article. Each change is saved at once.

import type { Image, Photos } from "@flashsale/client";
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { isolate, plural } from "../../shared/format";
import {
    checkSession,
    client,
    errorMessage,
    FormDialog,
    Loaded,
    Section,
    toast,
    useLoad,
    useSession,
    useSubmission,
} from "../kit";
import { FileButton } from "./file-button";
import { prepareImage } from "./prepare";
import "./images.css";

const PHOTOS_MAX = 8;

type Props = {
    productId: string;
    title: string;
    description?: string;
    isArchived: boolean;
    onChange?: () => void;
};

export function PhotoEditor({ productId, title, description, isArchived, onChange }: Props): JSX.Element {
    const { canEdit } = useSession();
    const load = useLoad(productId, (signal) => client.photos.retrieve(productId, { signal }));
    const [saved, setSaved] = useState<Photos>();
    const [progress, setProgress] = useState<string>();
    const [refusals, setRefusals] = useState<string[]>([]);
    const [removing, setRemoving] = useState<Image>();
    const { busy, error, run } = useSubmission();
    const root = useRef<HTMLDivElement>(null);
    const lastButton = useRef<HTMLElement | null>(null);

    // A button loses the focus when its photo moves or goes.
    useLayoutEffect(() => {
        if (busy || removing || !lastButton.current) return;
        const target = lastButton.current.isConnected ? lastButton.current : root.current;
        if (document.activeElement === document.body) target?.focus();
        lastButton.current = null;
    }, [busy, removing, saved]);

    /** Starts from the stored list, to keep what a colleague has added since this page loaded. */
    async function change(edit: (ids: string[]) => string[] | Promise<string[]>): Promise<void> {
        const stored = await client.photos.retrieve(productId);
        setSaved(stored);
        const photos = await edit(stored.photos.map(({ id }) => id));
        setSaved(await client.photos.put(productId, { photos }));
        onChange?.();
    }

    async function add(files: File[]): Promise<void> {
        const refused: string[] = [];
        setRefusals([]);
        for (const [index, file] of files.entries()) {
            setProgress(`Adding ${index + 1} of ${files.length}`);
            try {
                const image = await prepareImage(file, "photo");
                await change((ids) => append(ids, image));
            } catch (error) {
                checkSession(error);
                refused.push(`${isolate(file.name)}: ${errorMessage(error)}`);
            }
        }
        setProgress(undefined);
        setRefusals(refused);
        if (refused.length < files.length) toast(`Added ${plural(files.length - refused.length, "photo")}`);
    }

    async function move({ id }: Image, index: number): Promise<void> {
        await change((ids) => (ids.includes(id) ? without(ids, id).toSpliced(index, 0, id) : ids));
        toast(`Photo moved to place ${index + 1}`);
    }

    const action = (symbol: string, name: string, isPossible: boolean, act: () => unknown) => (
        <button
            type="button"
            class="button"
            aria-label={name}
            title={name}
            aria-disabled={busy || !isPossible}
            onClick={({ currentTarget }) => {
                if (busy || !isPossible) return;
                lastButton.current = currentTarget;
                act();
            }}
        >
            {symbol}
        </button>
    );
    const tile = (photo: Image, index: number, all: Image[]) => (
        <li key={photo.id}>
            <img src={photo.url} alt={`Photo ${index + 1}`} loading="lazy" />
            {canEdit && (
                <div>
                    {action("←", `Move photo ${index + 1} earlier`, index > 0, () =>
                        run(() => move(photo, index - 1)),
                    )}
                    {action("→", `Move photo ${index + 1} later`, index < all.length - 1, () =>
                        run(() => move(photo, index + 1)),
                    )}
                    {action("×", `Remove photo ${index + 1}`, true, () => setRemoving(photo))}
                </div>
            )}
        </li>
    );
    const addButton = canEdit && !isArchived && (
        <FileButton
            label={progress ?? "Add photos"}
            multiple
            busy={busy}
            onChoose={(files) => run(() => add(files))}
        />
    );
    return (
        <div ref={root} role="group" aria-label={title} tabIndex={-1}>
            <Section title={title} description={description} actions={addButton}>
                {error && <Notice tone="danger">{error}</Notice>}
                <Refusals refusals={refusals} />
                <Loaded load={{ ...load, data: saved ?? load.data }} rows={1}>
                    {({ photos }) =>
                        photos.length > 0 ? (
                            <ol class="photos">{photos.map(tile)}</ol>
                        ) : (
                            <p class="muted">No photos</p>
                        )
                    }
                </Loaded>
            </Section>
            {removing && (
                <FormDialog
                    title="Remove this photo?"
                    submitLabel="Remove"
                    danger
                    onSubmit={() => change((ids) => without(ids, removing.id))}
                    onClose={() => setRemoving(undefined)}
                >
                    <img class="product-image" src={removing.url} alt="" />
                    <p>To show it again, you need its file.</p>
                </FormDialog>
            )}
        </div>
    );
}

export function Refusals({ refusals }: { refusals: string[] }): JSX.Element | null {
    if (refusals.length === 0) return null;
    return (
        <Notice tone="danger">
            <strong>Could not add {plural(refusals.length, "file")}</strong>
            <ul>
                {refusals.map((text) => (
                    <li key={text}>{text}</li>
                ))}
            </ul>
        </Notice>
    );
}

export function checkRoomForPhoto(photoCount: number): void {
    if (photoCount >= PHOTOS_MAX)
        throw new Error(`An article can have ${PHOTOS_MAX} photos. Remove one first.`);
}

async function append(ids: string[], image: Blob): Promise<string[]> {
    checkRoomForPhoto(ids.length);
    const { id } = await client.images.upload(image);
    if (ids.includes(id)) throw new Error("The article already has this photo.");
    return [...ids, id];
}

function without(ids: string[], id: string): string[] {
    return ids.filter((other) => other !== id);
}
