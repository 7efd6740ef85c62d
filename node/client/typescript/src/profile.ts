// Reads the command line's profiles (docs/spec/tools.md): the service, and never the member.
import { existsSync, lstatSync, readFileSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";

const FOLDER_FILE = "concordat.profile.json";
const MAX_FILE_BYTES = 64 << 10;

/** Returns the addresses of a profile's service, and the path of its certificate. */
export function readProfile(name?: string): { urls: string[]; serviceCert: string } {
  const file = name && name !== basename(name) ? name : findFile(name);
  const { urls, service_cert: serviceCert } = parse(file) ?? {};
  if (typeof serviceCert !== "string" || !Array.isArray(urls)) {
    throw new TypeError(`the profile ${file} names no service: run concordat login`);
  }
  const { nodes, retired } = readLearntUrls(file, urls);
  const known = [...new Set([...urls.map(String), ...nodes])];
  const current = known.filter((url) => !retired.includes(url));
  return { urls: current, serviceCert: resolve(dirname(file), serviceCert) };
}

/** Commands keep the addresses from the ledger beside a profile, since nodes move and retire. */
function readLearntUrls(file: string, urls: unknown): { nodes: string[]; retired: string[] } {
  try {
    const { seeds, nodes, retired } = parse(file.replace(/(\.json)?$/, ".nodes")) ?? {};
    const read = (list: unknown) =>
      isDeepStrictEqual(seeds, urls) && Array.isArray(list) ? list.map(String) : [];
    return { nodes: read(nodes), retired: read(retired) };
  } catch {
    return { nodes: [], retired: [] };
  }
}

function folderNamesService(): boolean {
  if (!existsSync(FOLDER_FILE)) return false;
  const info = lstatSync(FOLDER_FILE);
  const isOwn = !process.geteuid || (info.uid === process.geteuid() && !(info.mode & 0o022));
  if (!info.isFile() || !isOwn) {
    throw new TypeError(`${FOLDER_FILE} must be a plain file that only you can write`);
  }
  return parse(FOLDER_FILE)?.urls !== undefined;
}

function findFile(name = process.env.CONCORDAT_PROFILE || undefined): string {
  if (name === undefined && folderNamesService()) return FOLDER_FILE;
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
