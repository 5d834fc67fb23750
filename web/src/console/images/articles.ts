// Finds the products that share their photos, by the API's rule.

import type { Product } from "@flashsale/client";
import { byPosition, listGroup } from "../products/model";

/** `productId` stands for the article in requests. */
export type Article = { title: string; productId: string; products: Product[]; isArchived: boolean };

export async function listArticles(group: string, signal: AbortSignal): Promise<Article[]> {
    return toArticles(await listGroup(group, signal));
}

/** Returns the articles of a group's products, by position. */
export function toArticles(products: Product[]): Article[] {
    const hasArticles = products.some((it) => it.article && !it.requires_code && it.status !== "archived");
    const articles = new Map<string | Product, Article>();
    for (const product of byPosition(products)) {
        const key = product.article ?? (hasArticles || product.requires_code ? product : "");
        const article = articles.get(key) ?? {
            title: product.name,
            productId: product.id,
            products: [],
            isArchived: true,
        };
        article.title = product.article ?? commonTitle(article.title, product.name);
        article.products.push(product);
        if (product.status !== "archived") {
            article.isArchived = false;
            article.productId = product.id;
        }
        articles.set(key, article);
    }
    return [...articles.values()];
}

/** Returns the words with which both names start, or else the first name. */
function commonTitle(first: string, second: string): string {
    const words = first.split(" ");
    const others = second.split(" ");
    const end = words.findIndex((word, index) => word !== others[index]);
    return end > 0
        ? words
              .slice(0, end)
              .join(" ")
              .replace(/[\s,:/|·–—-]+$/, "")
        : first;
}
