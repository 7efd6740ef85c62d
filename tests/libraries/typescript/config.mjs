// What the test gives a program, and how the program reports to it.
import { existsSync, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { basename, join } from "node:path";

export const config = JSON.parse(readFileSync(process.argv[process.argv.length - 1], "utf8"));
export const ca = readFileSync(config.ca, "utf8");

/**
 * Saves a proof, and tells whether to go on.
 * @param {string} name
 * @param {string} proof
 */
export async function save(name, proof) {
  await writeFile(join(config.out, basename(name)), proof);
  return !existsSync(join(config.out, "stop"));
}
