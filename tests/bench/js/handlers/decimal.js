// A loan of 360 months with decimal.js.
import Decimal from "decimal.js";

export function run() {
  const rate = new Decimal("0.0425").div(12);
  let debt = new Decimal("350000.00");
  let paid = new Decimal(0);
  const payment = debt.mul(rate).div(new Decimal(1).sub(rate.add(1).pow(-360))).toDP(2);
  for (let month = 0; month < 360; month++) {
    const interest = debt.mul(rate).toDP(2);
    paid = paid.add(interest);
    debt = debt.add(interest).sub(payment);
  }
  return { body: { payment: payment.toFixed(2), interest: paid.toFixed(2) } };
}
