// Formats times in zones, in this engine and in Node.js alike.

const zones = ["Europe/Zurich", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe"];
const times = [
  "2026-03-29T00:59:59Z", "2026-03-29T01:00:00Z", "2026-10-25T00:59:59Z", "2026-10-25T01:00:00Z",
  "2025-12-31T23:05:07Z", "2024-02-29T11:00:00Z", "1975-07-01T12:00:00Z", "2150-07-01T12:00:00Z",
];
const two = "2-digit";
const options = [
  {},
  { hourCycle: "h12", hour: "numeric", minute: two },
  { hour: "numeric", hourCycle: "h23" },
  { year: "numeric", month: two, day: two, hour: two, minute: two, second: two, era: "short" },
  { weekday: "long" },
  { weekday: "short", hour: two, minute: two },
  { month: "long", year: "numeric" },
  { month: "short", day: "numeric" },
  { month: "numeric" },
  { minute: two, second: two },
  { timeZoneName: "longOffset" },
  { hour: two, minute: two, timeZoneName: "shortOffset" },
  { dateStyle: "short", timeStyle: "short" },
  { dateStyle: "medium", timeStyle: "medium" },
  { dateStyle: "long", timeStyle: "short" },
];

function* formatAll(date, locale, timeZone) {
  yield date.toLocaleDateString(locale, { timeZone });
  yield date.toLocaleTimeString(locale, { timeZone, timeZoneName: "shortOffset" });
  for (const fields of timeZone === zones[0] ? options : []) {
    const format = new Intl.DateTimeFormat(locale, { ...fields, timeZone });
    yield format.formatToParts(date).map(({ type, value }) => `${type}(${value})`).join("");
  }
}

export function generate() {
  const inZone = (zone, locale) => times.flatMap((at) => [...formatAll(new Date(at), locale, zone)]);
  const lines = zones.flatMap((zone) => [...inZone(zone, "en-US"), ...inZone(zone, "en-GB")]);
  return lines.join("\n").replaceAll("\u202f", " ");
}
