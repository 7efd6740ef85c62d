// Intl.DateTimeFormat, and the methods of Date that take its options. It has all time zones, but of
// the world's locales only en-US and en-GB. What it cannot honour, it reports to host.ignore.

/** @import {Host} from "./install.js" */
/** @typedef {{type: string, value: string}} Part */
/** @typedef {Record<string, any>} Options */

/** @type {Host} */
let host;

const DIGITS = ["numeric", "2-digit"];
const WIDTHS = ["long", "short", "narrow"];
const DATE_FIELDS = ["weekday", "year", "month", "day"];
const TIME_FIELDS = ["hour", "minute", "second"];
const NUMERIC_DATE = { year: "numeric", month: "numeric", day: "numeric" };
const NUMERIC_TIME = { hour: "numeric", minute: "numeric", second: "numeric" };

/** @type {Options} */
const DATE_STYLES = {
  full: { ...NUMERIC_DATE, month: "long", weekday: "long" },
  long: { ...NUMERIC_DATE, month: "long" },
  medium: { ...NUMERIC_DATE, month: "short" },
  short: NUMERIC_DATE,
};
/** @type {Options} */
const TIME_STYLES = { medium: NUMERIC_TIME, short: { hour: "numeric", minute: "numeric" } };

/** @type {Record<string, unknown[]>} The values that are honoured, of each option but timeZone. */
const HONOURED = {
  weekday: WIDTHS,
  era: ["short"],
  year: DIGITS,
  month: [...DIGITS, ...WIDTHS],
  day: DIGITS,
  hour: DIGITS,
  minute: DIGITS,
  second: DIGITS,
  // The standard lets an offset stand for a name that the locale's data lacks.
  timeZoneName: ["short", "long", "shortOffset", "longOffset"],
  hour12: [true, false],
  hourCycle: ["h12", "h23"],
  dateStyle: Object.keys(DATE_STYLES),
  timeStyle: Object.keys(TIME_STYLES),
  calendar: ["gregory"],
  numberingSystem: ["latn"],
};

const WEEKDAYS = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");
const MONTHS =
  "January February March April May June July August September October November December".split(" ");

/** @param {unknown} locales @returns {string | undefined} the first that exists here */
function chooseLocale(locales) {
  const list = [locales ?? []].flat().map((tag) => `${tag}`);
  const found = list.find((tag) => /^en(-US|-GB)?$/i.test(tag));
  if (found !== list[0]) host.ignore(`the locale ${list[0]}: dates have only en-US and en-GB`);
  return found && (/GB$/i.test(found) ? "en-GB" : "en-US");
}

/** @param {string} zone @param {number} time @returns {[name: string, offsetSeconds: number]} */
function lookUpZone(zone, time) {
  const [, sign, hours, minutes = "00"] = /^([+-])([01]\d|2[0-3])(?::?([0-5]\d))?$/.exec(zone) ?? [];
  if (sign) return [`${sign}${hours}:${minutes}`, Number(sign + 60) * (+hours * 60 + +minutes)];
  const found = host.lookUpZone(zone.slice(0, 64), time);
  if (!found) throw new RangeError(`Invalid time zone specified: ${zone}`);
  return found;
}

/** @param {unknown} given @returns {Options} those that are honoured */
function readOptions(given) {
  const options = Object(given ?? {});
  const { timeZone = "UTC" } = options;
  /** @type {Options} */
  const read = { timeZone: lookUpZone(`${timeZone}`, 0)[0] };
  for (const name of new Set([...Object.keys(HONOURED), ...Object.keys(options)])) {
    const value = options[name];
    if (value === undefined || name === "timeZone") continue;
    if (Object.hasOwn(HONOURED, name) && HONOURED[name].includes(value)) read[name] = value;
    else host.ignore(`the option ${name}: ${String(value)} of a date's format`);
  }
  return read;
}

/**
 * @param {string | undefined} locale @param {unknown} given
 * @param {string[]} required If the options name none of these fields, they get the defaults.
 * @param {Options} defaults @returns {Options}
 */
function resolveOptions(locale = "en-US", given, required, defaults) {
  const { dateStyle, timeStyle, ...read } = readOptions(given);
  const options = { locale, calendar: "gregory", numberingSystem: "latn" };
  /** @type {Options} */
  const o = { ...options, ...DATE_STYLES[dateStyle], ...TIME_STYLES[timeStyle], ...read };
  if (dateStyle === "short" && locale === "en-US") o.year = read.year ?? "2-digit";
  if (!required.some((name) => o[name])) Object.assign(o, defaults);
  o.hour12 ??= o.hourCycle ? o.hourCycle === "h12" : locale === "en-US";
  o.hourCycle = o.hour12 ? "h12" : "h23";
  return o;
}

/** @param {number} n @param {boolean} [twoDigits] */
const formatNumber = (n, twoDigits = true) => (twoDigits ? `0${n}`.slice(-2) : `${n}`);

/** @param {string} name @param {string} width */
const formatName = (name, width) => name.slice(0, { short: 3, narrow: 1 }[width]);

/** @param {number} offset in seconds @param {Options} o */
function formatOffset(offset, { timeZoneName = "", timeZone }) {
  if (timeZone === "UTC" && timeZoneName === "short") return "UTC";
  const [size, isLong] = [Math.abs(offset), timeZoneName.startsWith("long")];
  let text = `GMT${offset < 0 ? "-" : "+"}${formatNumber(Math.floor(size / 3600), isLong)}`;
  if (isLong || size % 3600) text += `:${formatNumber(Math.floor(size / 60) % 60)}`;
  return size % 60 ? `${text}:${formatNumber(size % 60)}` : text;
}

/** @param {Options} o @param {string} type @param {string} value @returns {Part[]} */
const field = (o, type, value) => (o[type] ? [{ type, value }] : []);

/** Puts a literal between the groups that have parts. @param {string} value @param {Part[][]} groups */
function join(value, ...groups) {
  const filled = groups.filter((group) => group.length > 0);
  return filled.flatMap((group, n) => (n > 0 ? [{ type: "literal", value }, ...group] : group));
}

/** @param {Options} o @param {Date} wall the zone's time, as one in UTC */
function dateParts(o, wall) {
  const [fullYear, monthIndex] = [wall.getUTCFullYear(), wall.getUTCMonth()];
  const [isBritish, isText] = [o.locale === "en-GB", WIDTHS.includes(o.month)];
  const pads = Boolean(isBritish && !isText && o.month && (o.day || o.year));
  const monthText = isText
    ? formatName(MONTHS[monthIndex], o.month)
    : formatNumber(monthIndex + 1, pads || o.month === "2-digit");
  const yearText = formatNumber(fullYear > 0 ? fullYear : 1 - fullYear, o.year === "2-digit");
  const [year, month] = [field(o, "year", yearText), field(o, "month", monthText)];
  const day = field(o, "day", formatNumber(wall.getUTCDate(), pads || o.day === "2-digit"));
  const separator = isText ? " " : "/";
  const date = isBritish
    ? join(separator, day, month, year)
    : join(isText && o.day ? ", " : separator, join(separator, month, day), year);
  const weekday = field(o, "weekday", formatName(WEEKDAYS[wall.getUTCDay()], o.weekday));
  return join(" ", join(", ", weekday, date), field(o, "era", fullYear > 0 ? "AD" : "BC"));
}

/** @param {Options} o @param {Date} wall */
function timeParts(o, wall) {
  const hours = wall.getUTCHours();
  const shown = o.hour12 ? hours % 12 || 12 : hours;
  const time = join(
    ":",
    field(o, "hour", formatNumber(shown, !o.hour12 || o.hour === "2-digit")),
    field(o, "minute", formatNumber(wall.getUTCMinutes(), Boolean(o.hour || o.second))),
    field(o, "second", formatNumber(wall.getUTCSeconds(), Boolean(o.minute))),
  );
  const period = hours < 12 ? "AM" : "PM";
  const value = o.locale === "en-GB" ? period.toLowerCase() : period;
  return join(" ", time, o.hour && o.hour12 ? [{ type: "dayPeriod", value }] : []);
}

/** @param {Options} o @param {unknown} date @returns {Part[]} */
function formatToParts(o, date = Date.now()) {
  const time = new Date(Number(date)).getTime();
  const [, offset] = lookUpZone(o.timeZone, time || 0);
  const wall = new Date(time + offset * 1000);
  if (Number.isNaN(wall.getTime())) throw new RangeError("Invalid time value");
  const clock = timeParts(o, wall);
  const beforeClock = o.year || o.month || o.day || clock.length === 0 ? ", " : " ";
  const zoned = join(" ", clock, field(o, "timeZoneName", formatOffset(offset, o)));
  return join(o.month === "long" ? " at " : beforeClock, dateParts(o, wall), zoned);
}

/** @param {Options} o @param {unknown} date */
const format = (o, date) => formatToParts(o, date).reduce((text, { value }) => text + value, "");

class DateTimeFormat {
  #options;

  /** @param {unknown} [locales] @param {unknown} [options] */
  constructor(locales, options) {
    const fields = [...DATE_FIELDS, ...TIME_FIELDS];
    this.#options = resolveOptions(chooseLocale(locales), options, fields, NUMERIC_DATE);
  }

  /** The function works without its object. @returns {(date?: unknown) => string} */
  get format() {
    return (date) => format(this.#options, date);
  }

  /** @param {unknown} [date] */
  formatToParts(date) {
    return formatToParts(this.#options, date);
  }

  resolvedOptions() {
    return { ...this.#options };
  }
}

/** @type {Options} The last two arguments of resolveOptions, for each method of Date. */
const METHODS = {
  toLocaleString: [[...DATE_FIELDS, ...TIME_FIELDS], { ...NUMERIC_DATE, ...NUMERIC_TIME }],
  toLocaleDateString: [DATE_FIELDS, NUMERIC_DATE],
  toLocaleTimeString: [TIME_FIELDS, NUMERIC_TIME],
};

/**
 * Returns undefined where the engine's own method has the answer.
 * @param {string} method @param {Date} date @param {unknown} locales @param {unknown} options
 */
function formatDate(method, date, locales, options) {
  const [time, locale] = [Date.prototype.getTime.call(date), chooseLocale(locales)];
  if (Number.isNaN(time) || (!locale && options === undefined)) return undefined;
  const [required, defaults] = METHODS[method];
  return format(resolveOptions(locale, options, required, defaults), time);
}

/** @param {Host} given */
export function connect(given) {
  host = given;
  // The constructor may be called without new.
  const callable = new Proxy(DateTimeFormat, { apply: (Type, _, args) => new Type(...args) });
  return { DateTimeFormat: callable, formatDate };
}
