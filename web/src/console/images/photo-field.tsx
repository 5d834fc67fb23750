// Chooses the photos of an article that does not exist yet. Nothing is uploaded.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button } from "../../shared/controls";
import { isolate } from "../../shared/format";
import { errorMessage } from "../kit";
import type { Binding } from "../kit/form";
import { FileButton } from "./file-button";
import { checkRoomForPhoto, Refusals } from "./photo-editor";
import { prepareImage } from "./prepare";

type Props = Binding<Blob[]> & {
    /** True while files are being converted. A form that was submitted then would lack them. */
    busy: boolean;
    onBusy: (busy: boolean) => void;
};

export function PhotoField({ value: photos, onChange, busy, onBusy }: Props): JSX.Element {
    const [refusals, setRefusals] = useState<string[]>([]);

    async function add(files: File[]): Promise<void> {
        onBusy(true);

        const all = [...photos];
        const refused: string[] = [];
        for (const file of files) {
            try {
                checkRoomForPhoto(all.length);
                all.push(await prepareImage(file, "photo"));
            } catch (error) {
                refused.push(`${isolate(file.name)}: ${errorMessage(error)}`);
            }
        }

        onChange(all);
        setRefusals(refused);
        onBusy(false);
    }

    const tile = (photo: Blob, index: number) => (
        <li key={index}>
            <Preview photo={photo} label={`Photo ${index + 1}`} />
            <Button variant="plain" disabled={busy} onClick={() => onChange(photos.toSpliced(index, 1))}>
                Remove<span class="visually-hidden"> photo {index + 1}</span>
            </Button>
        </li>
    );
    return (
        <div class="field" role="group" aria-label="Photos">
            <h3>Photos</h3>
            {photos.length > 0 && <ol class="photos chosen">{photos.map(tile)}</ol>}
            <Refusals refusals={refusals} />
            <p>Up to eight, as JPEG, PNG or WebP.</p>
            <div>
                <FileButton label="Add photos" multiple busy={busy} onChoose={add} />
            </div>
        </div>
    );
}

/** Draws the photo, because the console's content security policy allows no `blob:` URL. */
function Preview({ photo, label }: { photo: Blob; label: string }): JSX.Element {
    const canvas = useRef<HTMLCanvasElement>(null);
    useEffect(() => {
        let isCurrent = true;
        void createImageBitmap(photo, { resizeWidth: 240, resizeQuality: "high" }).then((bitmap) => {
            if (isCurrent && canvas.current) {
                canvas.current.width = bitmap.width;
                canvas.current.height = bitmap.height;
                canvas.current.getContext("2d")?.drawImage(bitmap, 0, 0);
            }
            bitmap.close();
        });
        return () => {
            isCurrent = false;
        };
    }, [photo]);
    return <canvas ref={canvas} role="img" aria-label={label} />;
}
