// The globals that "web_globals": true in app.json adds. Without it there are only log, info, warn
// and error of console.

interface TextEncoder {
  readonly encoding: "utf-8";
  encode(input?: string): Uint8Array<ArrayBuffer>;
  encodeInto(source: string, destination: Uint8Array): { read: number; written: number };
}

declare var TextEncoder: {
  new (): TextEncoder;
  readonly prototype: TextEncoder;
};

interface TextDecoder {
  readonly encoding: string;
  readonly fatal: boolean;
  readonly ignoreBOM: boolean;
  decode(input?: ArrayBufferLike | ArrayBufferView, options?: { stream?: boolean }): string;
}

declare var TextDecoder: {
  /** `label` names utf-8, utf-16le, utf-16be or windows-1252 (latin1). */
  new (label?: string, options?: { fatal?: boolean; ignoreBOM?: boolean }): TextDecoder;
  readonly prototype: TextDecoder;
};

interface URL {
  href: string;
  readonly origin: string;
  protocol: string;
  username: string;
  password: string;
  host: string;
  hostname: string;
  port: string;
  pathname: string;
  search: string;
  readonly searchParams: URLSearchParams;
  hash: string;
  toString(): string;
  toJSON(): string;
}

declare var URL: {
  new (url: string | URL, base?: string | URL): URL;
  canParse(url: string | URL, base?: string | URL): boolean;
  parse(url: string | URL, base?: string | URL): URL | null;
  readonly prototype: URL;
};

interface URLSearchParams {
  readonly size: number;
  append(name: string, value: string): void;
  delete(name: string, value?: string): void;
  get(name: string): string | null;
  getAll(name: string): string[];
  has(name: string, value?: string): boolean;
  set(name: string, value: string): void;
  sort(): void;
  entries(): IteratorObject<[string, string], undefined>;
  keys(): IteratorObject<string, undefined>;
  values(): IteratorObject<string, undefined>;
  [Symbol.iterator](): IteratorObject<[string, string], undefined>;
  forEach(visit: (value: string, name: string, params: this) => void, thisArg?: unknown): void;
  toString(): string;
}

declare var URLSearchParams: {
  new (init?: string | Iterable<readonly string[]> | Record<string, string>): URLSearchParams;
  readonly prototype: URLSearchParams;
};

interface DOMException extends Error, DOMException.Codes {
  readonly code: number;
}

declare var DOMException: DOMException.Codes & {
  new (message?: string, name?: string): DOMException;
  readonly prototype: DOMException;
};

declare namespace DOMException {
  type Codes = Readonly<Record<`${Code}_ERR`, number>>;
  type Code =
    | "INDEX_SIZE" | "DOMSTRING_SIZE" | "HIERARCHY_REQUEST" | "WRONG_DOCUMENT" | "INVALID_CHARACTER"
    | "NO_DATA_ALLOWED" | "NO_MODIFICATION_ALLOWED" | "NOT_FOUND" | "NOT_SUPPORTED"
    | "INUSE_ATTRIBUTE" | "INVALID_STATE" | "SYNTAX" | "INVALID_MODIFICATION" | "NAMESPACE"
    | "INVALID_ACCESS" | "VALIDATION" | "TYPE_MISMATCH" | "SECURITY" | "NETWORK" | "ABORT"
    | "URL_MISMATCH" | "QUOTA_EXCEEDED" | "TIMEOUT" | "INVALID_NODE_TYPE" | "DATA_CLONE";
}

declare function atob(base64: string): string;
declare function btoa(latin1: string): string;
declare function structuredClone<T>(value: T, options?: { transfer?: ArrayBuffer[] }): T;

/** There is no `subtle`: use `ccf.crypto`. */
declare var crypto: {
  /** Fills an array of integers of at most 65536 bytes. */
  getRandomValues<T extends ArrayBufferView>(array: T): T;
  randomUUID(): string;
};

/** Operators can read the output, so never print private data. */
declare var console: {
  log(...data: unknown[]): void;
  info(...data: unknown[]): void;
  warn(...data: unknown[]): void;
  error(...data: unknown[]): void;
  debug(...data: unknown[]): void;
  trace(...data: unknown[]): void;
  assert(condition?: unknown, ...data: unknown[]): void;
  dir(item?: unknown, options?: object): void;
  dirxml(...data: unknown[]): void;
  table(rows?: unknown, columns?: string[]): void;
  clear(): void;
  group(...data: unknown[]): void;
  groupCollapsed(...data: unknown[]): void;
  groupEnd(): void;
  count(label?: string): void;
  countReset(label?: string): void;
  time(label?: string): void;
  timeLog(label?: string, ...data: unknown[]): void;
  timeEnd(label?: string): void;
};
