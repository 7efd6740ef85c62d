import { assert, test } from "concordat:test";

const DAY = 86_400_000;
const evaluate = (service, body, method = "POST") =>
  service.anonymous.call(method, "/app/eval", { body }).json().value;
const times = (runs, field = "time") =>
  runs.map(({ text }) => new Date(JSON.parse(text)[field]).toISOString().slice(5, 16)).join(" ");

test("the cut-off fires once on the days on which the clocks change", (service) => {
  assert.equal(service.setTime("2026-03-28").length, 31 + 28 + 27);
  assert.equal(times(service.advanceTime(3 * DAY), "now"), "03-28T15:00 03-29T14:00 03-30T14:00");
  service.setTime("2026-10-24");
  assert.equal(times(service.advanceTime(3 * DAY), "now"), "10-24T14:00 10-25T15:00 10-26T15:00");
});

test("a mended app runs the failed job at once, and then the missed ones", (service) => {
  assert.deepEqual(service.deploy("test/broken"), []);
  assert.equal(service.anonymous.call("POST", "/app/eval").status, 404);
  assert.ok(service.advanceTime(3 * DAY).every(({ done }) => !done));
  assert.equal(times(service.deploy(".")), "01-01T15:00");
  assert.equal(times(service.advanceTime(0)), "01-02T15:00 01-03T15:00");
  assert.throws(() => service.deploy("missing"), /missing/);
  assert.throws(() => service.deploy(), /needs a path/);
});

test("an app lists and cancels its jobs", (service) => {
  const failing = evaluate(service, `concordat.schedule(0, "/close/1")`);
  const waiting = evaluate(service, `concordat.schedule(concordat.now() + 5, "/close/2", [7])`);
  service.advanceTime(0);
  const [first, second, cutoff] = evaluate(service, "concordat.jobs.list()", "PUT");
  assert.deepEqual([first.id, first.failures, first.body], [failing, 1, undefined]);
  assert.deepEqual([second.id, second.time, second.body], [waiting, service.now() + 5, [7]]);
  assert.deepEqual(evaluate(service, `concordat.jobs.list({prefix: "/cut"})`), [cutoff]);
  const page = `concordat.jobs.list({after: "${first.cursor}", limit: 1})`;
  assert.deepEqual(evaluate(service, page), [second]);
  for (const id of [failing, waiting, cutoff.id]) {
    const cancel = `concordat.jobs.cancel("${id}")`;
    assert.match(evaluate(service, cancel, "PUT"), /^TypeError: Only .* readwrite/);
    assert.deepEqual(evaluate(service, `[${cancel}, ${cancel}]`), [true, false]);
  }
  assert.equal(times(service.advanceTime(2 * DAY)), "01-02T15:00");
});

test("wrong arguments are refused", (service) => {
  const options = ["null", "'/a'", "{path: '/a'}", "{prefix: 1}", "{after: 'x'}", "{limit: 0}"];
  for (const call of [...options.map((o) => `list(${o})`), "cancel()", "cancel({})"]) {
    assert.match(evaluate(service, `concordat.jobs.${call}`), /^TypeError/, call);
  }
});
