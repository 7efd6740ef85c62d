// Reads profiles. That of the working folder counts only if it is named: it may come from anybody.
import { existsSync, readFileSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";

const MAX_FILE_BYTES = 64 << 10;

/** Returns the addresses of a profile's service, and the path of its certificate. */
export function readProfile(name?: string): { urls: string[]; serviceCert: string } {
  const file = name && name !== basename(name) ? name : storedFile(name);
  const { urls, service_cert: serviceCert } = parse(file) ?? {};
  if (typeof serviceCert !== "string" || !Array.isArray(urls)) {
    throw new TypeError(`the profile ${file} names no service: run concordat login`);
  }
  return { urls: urls.map(String), serviceCert: resolve(dirname(file), serviceCert) };
}

function storedFile(name = process.env.CONCORDAT_PROFILE || undefined): string {
  const config = process.env.XDG_CONFIG_HOME ?? "";
  const store = join(
    isAbsolute(config) ? config : join(homedir(), ".config"),
    "concordat/profiles",
  );
  name ??= readText(join(store, "current"));
  if (name === "none" || !/^[\p{L}\p{N}][\p{L}\p{N}_.-]{0,63}$/u.test(name)) {
    throw new TypeError(`${JSON.stringify(name)} names no profile: concordat login lists them`);
  }
  return join(store, `${name}.json`);
}

function parse(file: string): Record<string, unknown> | null {
  const text = readText(file);
  try {
    return JSON.parse(text) as Record<string, unknown> | null;
  } catch {
    // The parser's error quotes the file, which may be a key.
    throw new TypeError(`the profile ${file} is not JSON`);
  }
}

function readText(file: string): string {
  if (!existsSync(file)) throw new TypeError(`there is no profile ${file}: run concordat login`);
  const info = statSync(file);
  if (!info.isFile() || info.size > MAX_FILE_BYTES) throw new TypeError(`${file} is no profile`);
  return readFileSync(file, "utf8").trim();
}
