// Moves money with a token, straight from the page to the nodes.
import { connect } from "concordat/browser";
import { moveMoney, timeout } from "./teller.mjs";

/** @type {(path: string, body?: string) => Promise<any>} */
const post = async (path, body) => (await fetch(path, { method: "POST", body })).json();

try {
  const config = await post("config");
  await moveMoney(connect(config.urls, { token: config.token }, { timeout }), config, post);
  await post("end");
} catch (error) {
  await post("end", String(error));
}
