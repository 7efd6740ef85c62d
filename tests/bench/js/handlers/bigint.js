// Twenty loans in fixed point with 18 places, and ten powers modulo a prime of 255 bits.
const ONE = 10n ** 18n;
const PRIME = 2n ** 255n - 19n;

export function run() {
  let sum = 0n;
  for (let loan = 1n; loan <= 20n; loan++) {
    let debt = loan * 10000n * ONE;
    for (let month = 0; month < 360; month++) {
      debt += (debt * 3541666666666667n) / ONE - loan * 49n * ONE;
    }
    sum += debt;
  }
  for (let k = 2n; k < 12n; k++) {
    let power = 1n;
    for (let e = PRIME - 2n, base = k; e; e >>= 1n, base = (base * base) % PRIME) {
      if (e & 1n) power = (power * base) % PRIME;
    }
    sum += power;
  }
  return { body: { sum: sum.toString() } };
}
