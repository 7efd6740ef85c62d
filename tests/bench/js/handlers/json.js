// The orders in, and the same with totals out.

/** @param {import("../orders.js").OrdersRequest} request */
export function run(request) {
  const orders = request.body.json().orders.map((order) => ({
    ...order,
    total: order.lines.reduce((sum, line) => sum + line.qty * line.price, 0),
  }));
  return { body: { orders } };
}
