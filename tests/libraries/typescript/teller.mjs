// Moves money, in Node.js and in a page. It handles no error but the one refusal that it asks for.
import { RefusedError, verify } from "concordat/browser";

export const timeout = 5 * 60_000;

/**
 * @param {import("concordat").Client} bank
 * @param {{name: string, policy: string, target: string, ca: string}} config
 * @param {(name: string, proof: string) => Promise<boolean>} save tells whether to go on
 */
export async function moveMoney(bank, { name: payer, policy, target, ca }, save) {
  const isSigned = policy === "user_cose_sign1";
  /** @type {(amount: number, idempotencyKey?: string) => Promise<import("concordat").Result>} */
  const transfer = (amount, idempotencyKey) =>
    bank.submit("POST", target, { payer, amount }, { idempotencyKey });
  /** @type {(name: string, result: import("concordat").Result) => Promise<boolean>} */
  const verifyAndSave = async (name, { proof, transactionId }) => {
    const { answer } = await verify(proof, ca, { transactionId });
    if (answer?.unsigned.length !== (isSigned ? 0 : 3)) throw new Error("other parts are signed");
    return save(name, new TextDecoder().decode(proof));
  };
  let count = 0;
  for (let goOn = true; goOn;) {
    const result = await transfer(1, count === 0 ? payer : undefined);
    count++;
    expectMoved(result, count);
    goOn = await verifyAndSave(`${count}.proof`, result);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  if (!isSigned) expectMoved(await transfer(1, payer), 1); // A new signature would differ.
  expectMoved(await bank.read(`/app/moved/${payer}`), count);
  await verifyAndSave("refusal.proof", await overdraw(transfer));
}

/**
 * @param {(amount: number) => Promise<unknown>} transfer
 * @returns {Promise<import("concordat").Result>}
 */
async function overdraw(transfer) {
  const error = await transfer(1001).then(
    () => new Error("the overdraft was paid"),
    (error) => error,
  );
  if (error.code !== "InsufficientFunds") throw error;
  // After an election during this call, a refusal leaves the outcome unknown.
  return error instanceof RefusedError ? error.result : overdraw(transfer);
}

/**
 * @param {import("concordat").Result} result
 * @param {number} count
 */
function expectMoved(result, count) {
  const { moved } = JSON.parse(result.text());
  if (moved !== count) throw new Error(`${count} transfers moved ${moved}`);
}
