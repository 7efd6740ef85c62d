// The shared vectors, and mock nodes on the loopback interface.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import {
  createServer as createPlainServer,
  type IncomingMessage,
  type ServerResponse,
} from "node:http";
import { createServer } from "node:https";
import { type AddressInfo, connect as dial, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";

export function vectors<T>(name: string): T {
  const url = new URL(`../../../../../tests/vectors/testdata/${name}.json`, import.meta.url);
  return JSON.parse(readFileSync(url, "utf8")) as T;
}

export function newIdentity(name: string, curve = "P-256"): { cert: string; key: string } {
  const line = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:${curve} -nodes -keyout -
    -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1`;
  const pem = execFileSync("openssl", line.split(/\s+/), { encoding: "utf8", stdio: "pipe" });
  const start = pem.indexOf("-----BEGIN CERTIFICATE");
  return { key: pem.slice(0, start), cert: pem.slice(start) };
}

export type Reply = (response: ServerResponse) => void;

export function reply(status: number, body: unknown = {}, headers = {}): Reply {
  return (response) => response.writeHead(status, headers).end(JSON.stringify(body));
}

/** Repeats the attempt's id, as Concordat's nodes do. */
export function replying(next: Reply): Reply {
  return (response) =>
    next(response.setHeader("x-concordat-reply-to", response.req.headers["x-concordat-attempt"]!));
}

export const hangUp: Reply = (response) => response.destroy();

/** Starts a node that gives the replies in turn, and then the last one again and again. */
export async function mockNode(
  t: TestContext,
  tls: { cert: string; key: string },
  ...replies: Reply[]
) {
  const requests: (IncomingMessage & { body: Buffer })[] = [];
  const options = { ...tls, requestCert: true, rejectUnauthorized: false };
  const server = createServer(options, (request, response) => {
    const answer = (body: Buffer) => {
      const next = replies[requests.length] ?? replies.at(-1);
      requests.push(Object.assign(request, { body }));
      next?.(response);
    };
    buffer(request).then(answer, () => response.destroy());
  });
  const sockets: unknown[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, requests, sockets };
}

/** Starts a proxy that admits one user, and leaves another waiting. */
export async function mockProxy(t: TestContext) {
  const tunnels: Socket[] = [];
  const server = createPlainServer();
  server.on("connect", ({ url, headers }: IncomingMessage, to: Socket) => {
    tunnels.push(to.on("error", () => {}));
    const name = atob(headers["proxy-authorization"]!.replace("Basic ", ""));
    if (name === "ignored:s3cret") return;
    if (name !== "me:s3cret") return to.end("HTTP/1.1 407 No\r\n\r\n");
    to.write("HTTP/1.1 200 OK\r\n\r\n");
    const node = dial(Number(url!.split(":")[1]), "127.0.0.1").on("error", () => {});
    to.pipe(node).pipe(to);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => [server.close(), tunnels.map((socket) => socket.destroy())]);
  const { port } = server.address() as AddressInfo;
  return { tunnels, as: (name: string) => ({ proxy: `http://${name}:s3cret@127.0.0.1:${port}` }) };
}
