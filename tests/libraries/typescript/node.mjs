// Moves money with a client certificate, or by signed requests.
import { readFileSync } from "node:fs";
import { connect } from "concordat";
import { ca, config, save } from "./config.mjs";
import { moveMoney, timeout } from "./teller.mjs";

const user = { cert: readFileSync(config.cert), key: readFileSync(config.key) };
const credential = config.policy === "user_cose_sign1" ? { signer: user } : user;
await moveMoney(connect(config.urls, ca, credential, { timeout }), { ...config, ca }, save);
