// Loads the scripts of Stripe and CAPTCHA services when they are first needed.

const TIMEOUT_MS = 30_000;
const scripts = new Map<string, Promise<void>>();

/**
 * Loads a script once. A call after a failure tries again.
 * `callback` names a global function that the script calls when it is ready, if that is later than its `load` event.
 */
export function loadScript(url: string, callback?: string): Promise<void> {
    const loading =
        scripts.get(url) ??
        new Promise<void>((resolve, reject) => {
            const script = document.createElement("script");
            const fail = () => reject(new Error(`could not load ${url}`));
            if (callback) Object.assign(window, { [callback]: resolve });
            else script.onload = () => resolve();
            script.onerror = fail;
            setTimeout(fail, TIMEOUT_MS);
            script.src = url;
            document.head.append(script);
        });
    scripts.set(url, loading);
    loading.catch(() => scripts.delete(url));
    return loading;
}
