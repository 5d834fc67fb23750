import type { RequestOptions } from "../options.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

export const images = (transport: Transport) => ({
    /** Stores a JPEG, PNG or WebP file of up to 2 MiB as it is. Use it as a photo or logo within 10 minutes. */
    upload: (file: Blob, options?: RequestOptions): Promise<api.Image> =>
        transport.send({ method: "POST", path: v1`/images`, body: file, timeout: 120_000 }, options),

    /** Returns the space that images use, and the photos of every article. */
    list: (options?: RequestOptions): Promise<api.ImageUsage> => transport.get(v1`/images`, options),
});

export const photos = (transport: Transport) => ({
    /** Returns the photos of the product's article. */
    retrieve: (productId: string, options?: RequestOptions): Promise<api.Photos> =>
        transport.get(v1`/products/${productId}/photos`, options),

    /** Replaces the photos of the product's article with up to eight uploaded images. */
    put: (productId: string, body: api.PhotosRequest, options?: RequestOptions): Promise<api.Photos> =>
        transport.send({ method: "PUT", path: v1`/products/${productId}/photos`, body }, options),
});

export const brand = (transport: Transport) => ({
    /** Returns the shop's logo and color. */
    retrieve: (options?: RequestOptions): Promise<api.Brand> => transport.get(v1`/brand`, options),

    /** Changes the given fields. `null` restores the value from the configuration. */
    update: (body: api.BrandPatch, options?: RequestOptions): Promise<api.Brand> =>
        transport.send({ method: "PATCH", path: v1`/brand`, body }, options),
});
