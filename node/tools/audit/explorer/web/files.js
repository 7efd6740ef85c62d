// @ts-check
// The files of a ledger as Go's os package asks for them, in the manner of Node. A worker may read
// synchronously. Import this before wasm_exec.js, which otherwise brings one that refuses everything.

/** @typedef {{name: string, size: number, file?: File, url?: string}} Part */
/** @typedef {{part: Part, at: number, kept?: {from: number, bytes: Uint8Array}}} Open */
/** @typedef {(error: Error | null, value?: unknown) => void} Done */

/** The only folder there is. */
const folder = "/ledger";
/** @type {Map<string, Part>} */
const parts = new Map();
/** @type {Map<number, Open>} */
const open = new Map();
let next = 3; // after standard input, output and error
const reader = new /** @type {any} */ (globalThis).FileReaderSync();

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

/** The last file of a server without ranges. @type {{part: Part, bytes: ArrayBuffer} | undefined} */
let whole;

/** @param {Part} part @param {number} from @param {number} to @returns {ArrayBuffer} */
function piece(part, from, to) {
  if (part.file) return reader.readAsArrayBuffer(part.file.slice(from, to));
  if (whole?.part === part) return whole.bytes.slice(from, to);
  const request = new XMLHttpRequest(); // synchronous: only workers may
  request.open("GET", part.url ?? "", false);
  request.responseType = "arraybuffer";
  request.setRequestHeader("range", `bytes=${from}-${to - 1}`);
  request.send();
  if (request.status === 206) return request.response;
  if (request.status !== 200) throw failed("EIO");
  whole = { part, bytes: request.response };
  return whole.bytes.slice(from, to);
}

/** How much is fetched at once from a file that is read through. Each request is costly. */
const ahead = 2 << 20;

/** @param {Open} file @param {number} from @param {number} to @returns {Uint8Array} */
function read(file, from, to) {
  let kept = file.kept;
  if (!kept || from < kept.from || to > kept.from + kept.bytes.length) {
    const through = kept || from === 0; // a page reads one block, from the middle of a file
    const end = through ? Math.min(Math.max(to, from + ahead), file.part.size) : to;
    kept = file.kept = { from, bytes: new Uint8Array(piece(file.part, from, end)) };
  }
  return kept.bytes.subarray(from - kept.from, to - kept.from);
}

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
    try {
      buffer.set(read(file, from, to), offset);
    } catch {
      return done(failed("EIO"));
    }
    return done(null, to - from);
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
