// Moves money, in Node.js and in a page. It handles no error but the one refusal that it asks for.
import { RefusedError, verify } from "concordat/browser";

export const timeout = 5 * 60_000;

/**
 * @param {import("concordat").Client} bank
 * @param {string} payer
 * @param {string} ca
 * @param {(name: string, proof: string) => Promise<boolean>} save tells whether to go on
 */
export async function moveMoney(bank, payer, ca, save) {
  /** @type {(name: string, result: import("concordat").Result) => Promise<boolean>} */
  const verifyAndSave = async (name, { proof, transactionId }) => {
    await verify(proof, ca, { transactionId });
    return save(name, new TextDecoder().decode(proof));
  };
  let count = 0;
  for (let goOn = true; goOn;) {
    const result = await bank.submit("POST", "/app/transfer", { payer, amount: 1 });
    count++;
    expectMoved(result, count);
    goOn = await verifyAndSave(`${count}.proof`, result);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  expectMoved(await bank.read(`/app/moved/${payer}`), count);
  await verifyAndSave("refusal.proof", await overdraw(bank, payer));
}

/**
 * @param {import("concordat").Client} bank
 * @param {string} payer
 * @returns {Promise<import("concordat").Result>}
 */
async function overdraw(bank, payer) {
  const transfer = bank.submit("POST", "/app/transfer", { payer, amount: 1001 });
  const error = await transfer.then(
    () => new Error("the overdraft was paid"),
    (error) => error,
  );
  if (error.code !== "InsufficientFunds") throw error;
  // After an election during this call, a refusal leaves the outcome unknown.
  return error instanceof RefusedError ? error.result : overdraw(bank, payer);
}

/**
 * @param {import("concordat").Result} result
 * @param {number} count
 */
function expectMoved(result, count) {
  const { moved } = JSON.parse(result.text());
  if (moved !== count) throw new Error(`${count} transfers moved ${moved}`);
}
