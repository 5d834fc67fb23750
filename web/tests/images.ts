// Image files for tests, drawn by the browser.

import type { Locator, Page } from "@playwright/test";

export const file = (name: string, content: string | Buffer) => ({
    name,
    mimeType: "image/jpeg",
    buffer: Buffer.from(content),
});

/** Draws a shirt. Its background is transparent, except in a JPEG. */
export async function drawImage(page: Page, format: string, color: string, width = 400, height = 500) {
    const url = await page.evaluate(
        ({ format, color, width, height }) => {
            const canvas = Object.assign(document.createElement("canvas"), { width, height });
            const context = canvas.getContext("2d")!;
            context.scale(width / 10, height / 10);
            context.fillStyle = format === "jpeg" ? "linen" : "transparent";
            context.fillRect(0, 0, 10, 10);
            context.fillStyle = color;
            context.fill(new Path2D("M4 1.5q1 1 2 0l2 1 1 4-1 .3-1-3V9H3V3.8l-1 3-1-.3 1-4z"));
            return canvas.toDataURL(`image/${format}`);
        },
        { format, color, width, height },
    );
    return Buffer.from(url.split(",")[1]!, "base64");
}

/** Adds the Exif segment of a phone that was held upright: orientation 6, a quarter turn. */
export function withExif(jpeg: Buffer) {
    const segment = "ffe10022 457869660000 4d4d002a00000008 0001 011200030000000100060000 00000000";
    return Buffer.concat([
        jpeg.subarray(0, 2),
        Buffer.from(segment.replaceAll(" ", ""), "hex"),
        jpeg.subarray(2),
    ]);
}

export async function chooseFiles(button: Locator, files: ReturnType<typeof file>[] | string[]) {
    const [chooser] = await Promise.all([button.page().waitForEvent("filechooser"), button.click()]);
    await chooser.setFiles(files);
}

/** Describes the file that an `img` shows. */
export function describeImage(image: Locator) {
    return image.evaluate(async ({ src }: HTMLImageElement) => {
        const blob = await (await fetch(src)).blob();
        const bitmap = await createImageBitmap(blob);
        const context = new OffscreenCanvas(1, 1).getContext("2d")!;
        context.drawImage(bitmap, 0, 0);
        return {
            type: blob.type,
            size: [bitmap.width, bitmap.height],
            isTransparent: context.getImageData(0, 0, 1, 1).data[3] === 0,
            hasExif: (await blob.text()).includes("Exif"),
        };
    });
}
