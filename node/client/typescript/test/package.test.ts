import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

test("a git URL installs the same dependencies as the tarball", () => {
  const of = (path: string) => (JSON.parse(read(path)) as { dependencies: object }).dependencies;
  assert.deepEqual(of("../../../package.json"), of("package.json"));
});

test("the lock file names no registry", () => {
  assert.doesNotMatch(read("package-lock.json"), /"resolved"/);
});

test("the first example has at most five lines, and is the one that tests/browser runs", () => {
  const example = /```js\n(.*?)```/s.exec(read("README.md"))![1]!;
  assert.ok(read("../../../js-apps/examples/clients/notes.mjs").endsWith(example));
  assert.ok(example.split("\n").filter((line) => line && !line.startsWith("import ")).length <= 5);
});

test("the files import each other in no circle, not even for types", () => {
  const importsOf = (file: string) =>
    [...read(`src/${file}`).matchAll(/"\.\/(.+)\.js"/g)].map(([, name]) => `${name}.ts`);
  const left = new Set(readdirSync(new URL("../../src", import.meta.url)));
  assert.ok(importsOf("client.ts").includes("result.ts"));
  while (left.size > 0) {
    const leaf = [...left].find((file) => !importsOf(file).some((other) => left.has(other)));
    assert.ok(leaf, `there is a circle among ${[...left].join(", ")}`);
    left.delete(leaf);
  }
});
