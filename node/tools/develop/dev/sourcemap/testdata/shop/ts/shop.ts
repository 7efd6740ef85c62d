import { Stock } from "./stock.js";

interface Order { item: string; count: number }

interface Request { body: { json(): unknown } }

declare const console: { log(...args: unknown[]): void };

export function order(request: Request): { body: unknown } {
  const { item, count } = request.body.json() as Order;
  console.log("ordering", count, "of", item);
  return { body: new Stock().take(item, count) };
}
