// Time limits and pauses that a program can cancel.

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 500;
const SENT_BYTES_PER_MS = 32;
/** Below this rate a node counts as silent. */
const MIN_RECEIVED_BYTES_PER_MS = 1;
/** A timer for longer than this would fire at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls a function when the signal aborts, and returns one that prevents this. Thousands of calls
 * may share a signal, and Node.js searches all its listeners for each new one.
 */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) signal.addEventListener("abort", () => all.forEach((each) => each()));
  listeners.set(signal, all.add(listener));
  if (signal.aborted) listener();
  return () => all.delete(listener);
}

/**
 * Runs a task with a signal that aborts after a time, or with a parent signal. The task can begin
 * another time with `restart`.
 */
export async function withTimeout<T>(
  ms: number,
  parents: (AbortSignal | undefined)[],
  task: (signal: AbortSignal, restart: (ms: number) => void) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const expire = () => controller.abort(new DOMException("the time is over", "TimeoutError"));
  let timer: ReturnType<typeof setTimeout> | undefined;
  const restart = (ms: number) => {
    clearTimeout(timer);
    if (ms <= 0) expire();
    else if (ms <= LONGEST_TIMER_MS) timer = setTimeout(expire, ms);
  };
  restart(ms);
  const removers = parents.map((p) => p && onAbort(p, () => controller.abort(p.reason)));
  try {
    return await task(controller.signal, restart);
  } finally {
    clearTimeout(timer);
    for (const remove of removers) remove?.();
  }
}

/**
 * Runs a transfer with a signal that aborts after a time of silence. No HTTP stack tells when sent
 * bytes have left, so they get the time that a bad link needs for them.
 */
export function withSilenceTimeout<T>(
  ms: number,
  sentBytes: number,
  parent: AbortSignal | undefined,
  transfer: (signal: AbortSignal, onReceived: (bytes: number) => void) => Promise<T>,
): Promise<T> {
  return withTimeout(ms + sentBytes / SENT_BYTES_PER_MS, [parent], (signal, restart) => {
    let due = Infinity;
    return transfer(signal, (bytes) => {
      const now = performance.now();
      due = Math.min(due + bytes / MIN_RECEIVED_BYTES_PER_MS, now + ms);
      restart(due - now);
    });
  });
}

export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => onAbort(signal, resolve));
}

/** Pauses twice as long after each failure, with jitter, or until a signal aborts. */
export function backOff(
  failures: number,
  signals: (AbortSignal | undefined)[],
  extraMs = 0,
): Promise<void> {
  const ms = Math.min(FIRST_PAUSE_MS * 2 ** failures, LONGEST_PAUSE_MS);
  return withTimeout(extraMs + (ms * (1 + Math.random())) / 2, signals, whenAborted);
}
