export { FlashsaleHold } from "./hold";
export type { FlashsaleOptions } from "./options";
export { FlashsalePlugin } from "./plugin";
