export { Flashsale } from "./client.js";
export { type ErrorCode, FlashsaleError } from "./error.js";
export type { List, Page } from "./list.js";
export type * from "./options.js";
export type { Stream } from "./stream.js";
export { newIdempotencyKey } from "./transport.js";
export type * from "./types.js";
