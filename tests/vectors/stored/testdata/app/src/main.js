// The app of a recorded service. It leaves one of everything that a node stores for an app.

const notes = ccf.kv.notes;
/** @param {string} key */
const read = (key) => ccf.bufToStr(notes.get(ccf.strToBuf(key)) ?? new ArrayBuffer(0));
/** @type {(key: string, text: string) => void} */
const write = (key, text) => void notes.set(ccf.strToBuf(key), ccf.strToBuf(text));

/** @typedef {(request: any) => {body?: unknown, statusCode?: number}} Handler */

/** @type {Handler} */
export const getNote = ({ params }) => ({ body: read(params.name) });

/** @type {Handler} */
export function putNote({ params, body }) {
  write(params.name, body.text());
  return { body: "stored" };
}

/** Its answer tells a repeat from a second run. @type {Handler} */
export function count({ params }) {
  const name = Object.values(params)[0];
  write(name, `${Number(read(name)) + 1}`);
  return { body: `run ${read(name)}` };
}

/** @type {Handler} */
export function seal({ params, body }) {
  const sealed = concordat.erasure.seal(params.name, body.arrayBuffer());
  ccf.kv.people.set(ccf.strToBuf(params.name), sealed);
  return { body: `sealed ${body.text()}` };
}

/** @type {Handler} */
export function open({ params }) {
  const bytes = concordat.erasure.open(ccf.kv.people.get(ccf.strToBuf(params.name)));
  return { body: bytes === undefined ? "erased" : ccf.bufToStr(bytes) };
}

/** @type {Handler} */
export const erase = ({ params }) => ({ body: `${concordat.erasure.erase(params.name)}` });

/** @type {Handler} */
export function emit({ caller, body }) {
  concordat.events.emit(caller.account, body.text(), { keepSeconds: 100 * 365 * 24 * 3600 });
  return {};
}

/** @type {Handler} */
export const admit = () => ({});

/** @type {Handler} */
export const account = ({ caller }) => ({ body: caller.account });

// Jobs wait for the next recovery, and not for a date, so a recording can be opened at any time.
function countRecoveries() {
  const row = ccf.kv["public:ccf.gov.service.info"].get(new ArrayBuffer(8));
  return ccf.bufToJsonCompatible(row).recovery_count ?? 0;
}

/** @type {Handler} */
export function schedule() {
  const job = { recoveries: countRecoveries() };
  concordat.schedule(concordat.now() + 10_000, "/jobs/waiting", job);
  concordat.schedule(concordat.now(), "/jobs/failing", job);
  concordat.schedule(Date.UTC(9000, 0), "/jobs/waiting?distant", job);
  return {};
}

/** @type {Handler} */
export function waiting({ body }) {
  if (countRecoveries() > body.json().recoveries) return count({ params: { name: "waiting" } });
  concordat.schedule(concordat.now() + 10_000, "/jobs/waiting", body.json());
  return {};
}

/** @type {Handler} */
export function failing({ body }) {
  if (countRecoveries() > body.json().recoveries) return count({ params: { name: "failing" } });
  return { statusCode: 409 };
}

/** @type {Handler} */
export const listJobs = () => ({ body: concordat.jobs.list() });
