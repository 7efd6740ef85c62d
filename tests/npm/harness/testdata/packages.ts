// Takes the place of the template's functions. The packages are as their authors publish them.
import { string, typedKv } from "@microsoft/ccf-app";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { nanoid } from "nanoid";
import { v4, v5, v7 } from "uuid";
import * as valibot from "valibot";
import * as zod from "zod";

export function put(request: ccf.Request): ccf.Response {
  const text = request.body.text();
  typedKv("texts", string, string).set("last", text);
  return {
    body: {
      zod: zod.url().safeParse(text).success,
      valibot: valibot.is(valibot.pipe(valibot.string(), valibot.url()), text),
      digest: bytesToHex(sha256(utf8ToBytes(text))),
      name: v5(text, v5.DNS),
    },
  };
}

export function get(): ccf.Response {
  return { body: [v4(), v7(), nanoid(), bytesToHex(randomBytes(16))] };
}
