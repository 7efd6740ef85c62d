import { assert, test } from "concordat:test";

test("packages", (service) => {
  const user = service.user("alice");
  const put = (body: string) => user.call("PUT", "/app/notes/1", { body }).json();
  const [valid, invalid] = [put("https://bücher.example/a?b"), put("www.example.com")];
  assert.deepEqual([valid.zod, valid.valibot], [true, true]);
  assert.deepEqual([invalid.zod, invalid.valibot], [false, false]);
  assert.equal(invalid.name, "2ed6657d-e927-568b-95e1-2665a8aea6a2");
  assert.match(put("abc").digest, /^ba7816bf8f01cfea/);

  const draw = (): string[] => user.call("GET", "/app/notes/1").json();
  assert.deepEqual(draw().map((id) => id.length), [36, 36, 21, 32]);
  assert.equal(new Set([...draw(), ...draw()]).size, 8);
});

test("fails at a line of TypeScript", (service) => {
  assert.equal(service.anonymous.call("GET", "/app/notes/1").status, 200);
});
