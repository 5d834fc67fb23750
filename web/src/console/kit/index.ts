// What the console's pages share. Its styles are in kit.css.

export * from "./dialog";
export * from "./freshness";
export * from "./layout";
export * from "./load";
export * from "./router";
export * from "./session";
export * from "./store";
export * from "./table";
export * from "./toast";
