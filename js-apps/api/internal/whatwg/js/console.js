// console, of the Console Standard. CCF's console prints the lines, and bounds them.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  Object.defineProperty(console, Symbol.toStringTag, { value: "console", configurable: true });
  return { console };
}

/** @type {Map<string, number>} */
const counts = new Map();
/** @type {Map<string, number>} */
const timers = new Map();
let indent = "";

/** @param {"log" | "warn" | "error"} level @param {string} text */
function print(level, text) {
  host.printer[level](indent + text.replaceAll("\n", `\n${indent}`));
}

/** Objects appear as JSON, as in CCF, but no value throws. @param {unknown} value */
function show(value) {
  try {
    if (typeof value === "bigint") return `${value}n`;
    if (typeof value === "function") return `[Function ${value.name}]`;
    if (typeof value !== "object" || hasOwnText(value)) return String(value);
    return `${JSON.stringify(value, newReplacer())}`;
  } catch {
    return `[${host.className(value)}]`;
  }
}

/** @param {unknown} value */
function hasOwnText(value) {
  return value instanceof Error || value instanceof RegExp;
}

/** @returns {(this: unknown, key: string, value: unknown) => unknown} */
function newReplacer() {
  /** @type {{value: unknown, shown: unknown}[]} */
  const ancestors = [];
  return function (_key, value) {
    if (typeof value === "bigint" || hasOwnText(value)) return show(value);
    if (Object(value) !== value) return value;
    while (ancestors.length > 0 && ancestors.at(-1)?.shown !== this) ancestors.pop();
    if (ancestors.some((ancestor) => ancestor.value === value)) return "[Circular]";
    const shown = value instanceof Map || value instanceof Set ? [...value] : value;
    ancestors.push({ value, shown });
    return shown;
  };
}

/** @param {string} specifier @param {unknown} value */
function convert(specifier, value) {
  switch (specifier) {
    case "%s":
      return String(value);
    case "%d":
    case "%i":
      return `${parseInt(String(value), 10)}`;
    case "%f":
      return `${parseFloat(String(value))}`;
    case "%c":
      return "";
  }
  return show(value);
}

/** @param {unknown[]} data */
function format(data) {
  const [first, ...rest] = data;
  if (typeof first !== "string" || rest.length === 0) return data.map(show).join(" ");
  const text = first.replace(/%[%sdifoOc]/g, (specifier) => {
    if (specifier === "%%") return "%";
    return rest.length > 0 ? convert(specifier, rest.shift()) : specifier;
  });
  return [text, ...rest].map(show).join(" ");
}

/** @param {"log" | "warn" | "error"} level @param {unknown[]} data */
function log(level, data) {
  if (data.length > 0) print(level, format(data));
}

/** @param {unknown[]} data */
function group(...data) {
  log("log", data);
  indent += "  ";
}

/** @param {string} label @param {unknown[]} data */
function printTimer(label, data) {
  const start = timers.get(label);
  if (start === undefined) print("warn", `Timer '${label}' does not exist`);
  else print("log", [`${label}: ${Date.now() - start}ms`, ...data].map(show).join(" "));
}

/** @param {object} data @param {string[]} [properties] */
function formatTable(data, properties) {
  const rows = Object.entries(data).map(([index, row]) => ({
    index,
    cells: Object(row) === row ? row : { Values: row },
  }));
  const columns = properties ?? [...new Set(rows.flatMap((row) => Object.keys(row.cells)))];
  const lines = rows.map(({ index, cells }) => [
    index,
    ...columns.map((name) => (Object.hasOwn(cells, name) ? show(cells[name]) : "")),
  ]);
  return [["(index)", ...columns], ...lines].map((line) => line.join(" | ")).join("\n");
}

/** @type {Record<string, (...data: any[]) => void>} */
const console = {
  log: (...data) => log("log", data),
  info: (...data) => log("log", data),
  debug: (...data) => log("log", data),
  dirxml: (...data) => log("log", data),
  warn: (...data) => log("warn", data),
  error: (...data) => log("error", data),
  dir: (item = undefined) => print("log", show(item)),
  group,
  groupCollapsed: group,
  groupEnd() {
    indent = indent.slice(2);
  },
  clear() {
    indent = "";
  },
  assert(condition = false, ...data) {
    if (condition) return;
    const detail = typeof data[0] === "string" ? `: ${data.shift()}` : "";
    log("error", [`Assertion failed${detail}`, ...data]);
  },
  table(data = undefined, properties = undefined) {
    const isTabular = ["Array", "Object"].includes(`${host.className(data)}`);
    print("log", isTabular ? formatTable(data, properties) : show(data));
  },
  trace(...data) {
    const callers = `${new Error().stack}`.trimEnd().split("\n").slice(1);
    print("log", [data.length > 0 ? `Trace: ${format(data)}` : "Trace", ...callers].join("\n"));
  },
  count(label = "default") {
    const count = (counts.get(`${label}`) ?? 0) + 1;
    counts.set(`${label}`, count);
    print("log", `${label}: ${count}`);
  },
  countReset(label = "default") {
    if (counts.has(`${label}`)) counts.set(`${label}`, 0);
    else print("warn", `Count for '${label}' does not exist`);
  },
  time(label = "default") {
    if (timers.has(`${label}`)) print("warn", `Timer '${label}' exists already`);
    else timers.set(`${label}`, Date.now());
  },
  timeLog: (label = "default", ...data) => printTimer(`${label}`, data),
  timeEnd(label = "default") {
    printTimer(`${label}`, []);
    timers.delete(`${label}`);
  },
};
