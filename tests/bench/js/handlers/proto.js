// The orders to protobuf and back. Version 8 of protobufjs needs TextDecoder.
import protobuf from "protobufjs/light.js";

/** @param {number} id */
const text = (id) => ({ type: "string", id });

const Batch = protobuf.Root.fromJSON({
  nested: {
    Line: {
      fields: { sku: text(1), qty: { type: "uint32", id: 2 }, price: { type: "double", id: 3 } },
    },
    Order: {
      fields: {
        id: text(1),
        email: text(2),
        at: text(3),
        status: text(4),
        note: text(5),
        lines: { rule: "repeated", type: "Line", id: 6 },
      },
    },
    Batch: { fields: { orders: { rule: "repeated", type: "Order", id: 1 } } },
  },
}).lookupType("Batch");
Batch.decode(Batch.encode({ orders: [{ lines: [{}] }] }).finish()); // generates the codecs

/** @param {import("../orders.js").OrdersRequest} request */
export function run(request) {
  const bytes = Batch.encode(request.body.json()).finish();
  const { orders } = /** @type {protobuf.Message & {orders: unknown[]}} */ (Batch.decode(bytes));
  return { body: { bytes: bytes.length, orders: orders.length } };
}
