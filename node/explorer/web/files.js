// @ts-check
// The files of a ledger as Go's os package asks for them, in the manner of Node. Import this
// before wasm_exec.js, which otherwise brings a file system that refuses everything.

/** @typedef {{name: string, size: number, file?: File, url?: string}} Part */
/** @typedef {{part: Part, at: number, kept?: {from: number, bytes: Uint8Array<ArrayBuffer>}}} Open */
/** @typedef {(error: Error | null, value?: unknown) => void} Done */

/** The only folder there is. */
const folder = "/ledger";
/** @type {Map<string, Part>} */
const parts = new Map();
/** @type {Map<number, Open>} */
const open = new Map();
let next = 3; // after standard input, output and error

/** @param {Part[]} list */
export function offer(list) {
  parts.clear();
  for (const p of list) parts.set(folder + "/" + p.name, p);
}

/** @param {string} code */
const failed = (code) => Object.assign(new Error(code), { code });

/** @param {string} path @param {Done} done */
function look(path, done) {
  const part = parts.get(path);
  if (path !== folder && !part) return done(failed("ENOENT"));
  return done(null, stat(part));
}

/** @param {Part | undefined} part nothing for the folder */
const stat = (part) => ({
  mode: part ? 0o100444 : 0o40555,
  size: part?.size ?? 0,
  isDirectory: () => !part,
  ...{ dev: 0, ino: 0, nlink: 1, uid: 0, gid: 0, rdev: 0, blksize: 4096, blocks: 0 },
  ...{ atimeMs: 0, mtimeMs: 0, ctimeMs: 0 },
});

/** The last file of a server without ranges. @type {{part: Part, file: Blob} | undefined} */
let whole;

/** @param {Part} part @param {number} from @param {number} to @returns {Promise<ReadableStream>} */
async function piece(part, from, to) {
  const file = part.file ?? (whole?.part === part ? whole.file : undefined);
  if (file) return file.slice(from, to).stream();
  const answer = await fetch(part.url ?? "", { headers: { range: `bytes=${from}-${to - 1}` } });
  if (answer.status === 206 && answer.body) return answer.body;
  if (answer.status !== 200) throw failed("EIO");
  whole = { part, file: await answer.blob() };
  return piece(part, from, to);
}

/**
 * Reads up to size bytes into a buffer, which only the result has afterwards. New memory for each
 * piece would cost a tenth of an audit.
 * @param {ReadableStream} stream @param {ArrayBuffer} buffer @param {number} size
 */
async function fill(stream, buffer, size) {
  let reader;
  try {
    reader = stream.getReader({ mode: "byob" });
  } catch {
    // this browser brings its own buffers
    return new Uint8Array(await new Response(stream).arrayBuffer()).subarray(0, size);
  }
  let filled = 0;
  while (filled < size) {
    const { value, done } = await reader.read(new Uint8Array(buffer, filled, size - filled));
    if (!value) throw failed("EIO");
    buffer = value.buffer;
    filled += value.length;
    if (done) break;
  }
  return new Uint8Array(buffer, 0, filled);
}

/** How much is fetched at once from a file that is read through. Each request is costly. */
const ahead = 2 << 20;
/** The buffer of a file that was closed. @type {ArrayBuffer | undefined} */
let spare;

/** @param {Open} file @param {number} from @param {number} to @returns {Promise<Uint8Array>} */
async function read(file, from, to) {
  const { part, kept } = file;
  const [first, last] = kept ? [kept.from, kept.from + kept.bytes.length] : [0, 0];
  if (kept && from >= first && to <= last) return kept.bytes.subarray(from - first, to - first);
  if (from < first || from > last || to - from > ahead) {
    // a table of positions, a large entry, or one block for a page
    return fill(await piece(part, from, to), new ArrayBuffer(to - from), to - from);
  }
  let buffer = kept?.bytes.buffer;
  if (!buffer) [buffer, spare] = [spare, undefined];
  if (buffer?.byteLength !== ahead) buffer = new ArrayBuffer(ahead);
  file.kept = undefined;
  const end = Math.min(from + ahead, part.size);
  file.kept = { from, bytes: await fill(await piece(part, from, end), buffer, end - from) };
  return file.kept.bytes.subarray(0, to - from);
}

/** The last read. Reads take turns, because they share buffers. */
let turn = Promise.resolve();

/** @type {any} */ (globalThis).fs = {
  constants: {
    O_WRONLY: 1,
    O_RDWR: 2,
    O_CREAT: 64,
    O_TRUNC: 512,
    O_APPEND: 1024,
    O_EXCL: 128,
    O_DIRECTORY: 65536,
  },
  stat: look,
  lstat: look,
  /** @param {number} fd @param {Done} done */
  fstat: (fd, done) => done(null, stat(open.get(fd)?.part)),
  /** @param {string} path @param {number} flags @param {number} mode @param {Done} done */
  open(path, flags, mode, done) {
    const part = parts.get(path);
    if (!part && path !== folder) return done(failed("ENOENT"));
    if (part) open.set(next, { part, at: 0 });
    return done(null, next++);
  },
  /** @param {number} fd @param {Done} done */
  close(fd, done) {
    spare = open.get(fd)?.kept?.bytes.buffer ?? spare;
    open.delete(fd);
    done(null);
  },
  /** @param {string} path @param {Done} done */
  readdir: (path, done) =>
    path === folder
      ? done(
          null,
          [...parts.values()].map((p) => p.name),
        )
      : done(failed("ENOENT")),
  /**
   * @param {number} fd @param {Uint8Array} buffer @param {number} offset @param {number} length
   * @param {number | null} position @param {Done} done
   */
  read(fd, buffer, offset, length, position, done) {
    const file = open.get(fd);
    if (!file) return done(failed("EBADF"));
    const from = position ?? file.at;
    const to = Math.min(from + length, file.part.size);
    if (position === null) file.at = Math.max(from, to);
    if (to <= from) return done(null, 0);
    turn = turn
      .then(() => read(file, from, to))
      .then(
        (bytes) => {
          buffer.set(bytes, offset);
          done(null, bytes.length);
        },
        () => done(failed("EIO")),
      );
  },
  /** @param {number} fd @param {Uint8Array} bytes */
  writeSync(fd, bytes) {
    console.log(new TextDecoder().decode(bytes));
    return bytes.length;
  },
  /**
   * @param {number} fd @param {Uint8Array} bytes @param {number} offset @param {number} length
   * @param {number | null} position @param {Done} done
   */
  write(fd, bytes, offset, length, position, done) {
    done(null, this.writeSync(fd, bytes.subarray(offset, offset + length)));
  },
};
