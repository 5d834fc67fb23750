// Turns a merchant's file into an image to upload. Drawing it applies the camera's orientation, and drops Exif
// data such as the place where it was taken.

type Use = "photo" | "logo";

const SIDE_PIXELS_MAX: Record<Use, number> = { photo: 1600, logo: 480 };
const UPLOAD_BYTES_MAX = 2 * 2 ** 20;
/** Three times the size at which the sale page shows it. */
const THUMBNAIL_PIXELS = 168;
const THUMBNAIL_BYTES_MAX = 32_000;
const FILE_BYTES_MAX = 100_000_000;
const QUALITY = 0.85;
const HEAD_BYTES = 4096;

const JPEG = /^\xff\xd8\xff/;
const PNG_OR_WEBP = /^(\x89PNG|RIFF.{4}WEBP)/s;

/** The first match counts: a web page can contain an SVG drawing. */
const REFUSED: [RegExp, string][] = [
    [/^$/, "The file is empty. Save or download it again."],
    [/^GIF8/, "This is a GIF. Save it as PNG or JPEG."],
    [/^.{4}ftypavi[fs]/s, "This is an AVIF image. Export it as JPEG or PNG."],
    [/^.{4}ftyp(hei|hev|mif1|msf1)/s, "This is a HEIC photo. Export it as JPEG from your photo app."],
    [/^%PDF/, "This is a PDF document. Export the image as JPEG or PNG."],
    [/<(!doctype html|html|body)/i, "This is a web page. Open it, and save the image itself as JPEG or PNG."],
    [/<svg/i, "This is an SVG drawing, which can contain scripts. Export it as PNG."],
];

/** Throws an error with the cause and the remedy if the content is not JPEG, PNG or WebP. */
export async function prepareImage(file: File, use: Use): Promise<Blob> {
    const head = await readHead(file);
    if (!JPEG.test(head) && !PNG_OR_WEBP.test(head)) {
        const message = REFUSED.find(([pattern]) => pattern.test(head))?.[1];
        throw new Error(
            message ?? "This is not a JPEG, PNG or WebP image. Export it in one of these formats.",
        );
    }
    if (file.size > FILE_BYTES_MAX) throw new Error("The file is larger than 100 MB. Export a smaller copy.");

    const bitmap = await createImageBitmap(file).catch((cause: unknown) => {
        throw new Error("The image is damaged, or too large for this browser. Export it again.", { cause });
    });
    let drawing = scale(bitmap, SIDE_PIXELS_MAX[use]);
    bitmap.close();

    let type = "image/jpeg";
    // Mail shows the logo, and some mail programs cannot show WebP.
    if (use === "logo" && !JPEG.test(head)) type = "image/png";
    if (use === "photo" && hasTransparency(drawing)) type = "image/webp";

    const trailer = use === "photo" ? await thumbnailTrailer(drawing.canvas) : new Blob();

    // Safari cannot encode WebP. It returns a PNG instead, which can exceed the limit.
    let image = await encode(drawing.canvas, type);
    while (image.size + trailer.size > UPLOAD_BYTES_MAX) {
        drawing = scale(drawing.canvas, 0.8 * Math.max(drawing.canvas.width, drawing.canvas.height));
        image = await encode(drawing.canvas, type);
    }
    return new Blob([image, trailer], { type: image.type });
}

/** Browsers ignore what follows an image. `appended_thumbnail` in catalog/src/image.rs reads it. */
async function thumbnailTrailer(photo: HTMLCanvasElement): Promise<Blob> {
    const drawing = scale(photo, THUMBNAIL_PIXELS);
    // JPEG would turn a transparent background black.
    drawing.globalCompositeOperation = "destination-over";
    drawing.fillStyle = "white";
    drawing.fillRect(0, 0, THUMBNAIL_PIXELS, THUMBNAIL_PIXELS);

    const thumbnail = await encode(drawing.canvas, "image/jpeg");
    if (thumbnail.size > THUMBNAIL_BYTES_MAX) return new Blob();
    return new Blob([thumbnail, Uint8Array.of(thumbnail.size >> 8, thumbnail.size & 0xff), "THUMBNAIL"]);
}

async function readHead(file: File): Promise<string> {
    try {
        return String.fromCharCode(...new Uint8Array(await file.slice(0, HEAD_BYTES).arrayBuffer()));
    } catch (cause) {
        throw new Error("The file cannot be read. Copy it to this device, and choose it again.", { cause });
    }
}

/** Each step at most halves the size, because some browsers skip pixels in a larger one. */
function scale(source: ImageBitmap | HTMLCanvasElement, sideMax: number): CanvasRenderingContext2D {
    const wanted = Math.min(sideMax / Math.max(source.width, source.height), 1);
    const factor = Math.max(wanted, 0.5);
    const canvas = document.createElement("canvas");
    canvas.width = Math.round(source.width * factor);
    canvas.height = Math.round(source.height * factor);
    const context = canvas.getContext("2d");
    if (!context) throw new Error("The image is too large for this browser. Export a smaller copy.");
    context.imageSmoothingQuality = "high";
    context.drawImage(source, 0, 0, canvas.width, canvas.height);
    return factor === wanted ? context : scale(canvas, sideMax);
}

function hasTransparency(context: CanvasRenderingContext2D): boolean {
    const { data } = context.getImageData(0, 0, context.canvas.width, context.canvas.height);
    for (let alpha = 3; alpha < data.length; alpha += 4) {
        if (data[alpha] !== 255) return true;
    }
    return false;
}

async function encode(canvas: HTMLCanvasElement, type: string): Promise<Blob> {
    const image = await new Promise<Blob | null>((resolve) => canvas.toBlob(resolve, type, QUALITY));
    if (!image) throw new Error("The browser could not convert the image. Export a smaller copy.");
    return image;
}
