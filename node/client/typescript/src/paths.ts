// Paths with their queries, in the form in which they are sent and signed.

/** It only completes paths for the URL parser. Nothing is sent there. */
const ANY_ORIGIN = "https://node.invalid";

export function urlOf(path: string): URL {
  if (!path.startsWith("/") || path.includes("#")) {
    throw new TypeError("a path begins with / and has no #, as /app/notes/1");
  }
  return new URL(ANY_ORIGIN + path);
}

export function pathOf(url: URL): string {
  return url.pathname + url.search;
}

/** Returns the path of the page after this one. A link's host is dropped, so any node can answer. */
export function nextPath(page: unknown, path: string): string | undefined {
  const malformed = "the response is no page of a list: check the path";
  if (typeof page !== "object" || !page || Array.isArray(page)) throw new TypeError(malformed);
  const { nextLink, "@nextLink": odataLink, next } = page as Record<string, unknown>;
  const [url, link] = [urlOf(path), nextLink || odataLink];
  if (link && typeof link !== "string") throw new TypeError(malformed);
  if (link) return pathOf(new URL(link as string, url));
  if (next == null || next === "") return undefined;
  const key = typeof next === "string" || typeof next === "number" ? String(next) : undefined;
  if (key === undefined || key === url.searchParams.get("after")) {
    throw new TypeError("the page's `next` is no key that leads on: it must be the next `after`");
  }
  url.searchParams.set("after", key);
  return pathOf(url);
}
