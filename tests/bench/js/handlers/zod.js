// The orders, validated by a schema.
import { z } from "zod";

const line = z.object({
  sku: z.string().regex(/^SKU-\d+$/),
  qty: z.number().int().positive(),
  price: z.number().min(0),
});
const order = z.object({
  id: z.string().min(1),
  email: z.string().email(),
  at: z.string().datetime(),
  status: z.enum(["new", "paid", "sent"]),
  note: z.string().max(200).optional(),
  lines: z.array(line).min(1),
});
const schema = z.object({ orders: z.array(order) });

/** @param {import("../orders.js").OrdersRequest} request */
export function run(request) {
  return { body: { valid: schema.parse(request.body.json()).orders.length } };
}
