// Time limits and pauses that a program can cancel.

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 500;
const SENT_BYTES_PER_MS = 32;
/** Below this rate a node counts as silent. */
const MIN_RECEIVED_BYTES_PER_MS = 1;
/** A timer for longer than this would fire at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

/**
 * Runs a task with a signal that aborts after a time, or with the parent signal. The task can begin
 * another time with `restart`.
 */
export async function withTimeout<T>(
  ms: number,
  parent: AbortSignal | undefined,
  task: (signal: AbortSignal, restart: (ms: number) => void) => Promise<T>,
): Promise<T> {
  // In Node.js 20 the garbage collector can take the timeout out of an AbortSignal.any.
  const controller = new AbortController();
  const cancel = () => controller.abort(parent?.reason);
  const expire = () => controller.abort(new DOMException("the time is over", "TimeoutError"));
  let timer: ReturnType<typeof setTimeout> | undefined;
  const restart = (ms: number) => {
    clearTimeout(timer);
    timer = setTimeout(expire, Math.min(ms, LONGEST_TIMER_MS));
  };
  restart(ms);
  parent?.addEventListener("abort", cancel);
  if (parent?.aborted) cancel();
  try {
    return await task(controller.signal, restart);
  } finally {
    clearTimeout(timer);
    parent?.removeEventListener("abort", cancel);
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
  return withTimeout(ms + sentBytes / SENT_BYTES_PER_MS, parent, (signal, restart) => {
    let due = Infinity;
    return transfer(signal, (bytes) => {
      const now = performance.now();
      due = Math.min(due + bytes / MIN_RECEIVED_BYTES_PER_MS, now + ms);
      restart(due - now);
    });
  });
}

export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve());
  });
}

/** Pauses twice as long after each failure, with jitter, or until the signal aborts. */
export function backOff(failures: number, signal?: AbortSignal, extraMs = 0): Promise<void> {
  const ms = Math.min(FIRST_PAUSE_MS * 2 ** failures, LONGEST_PAUSE_MS);
  return withTimeout(extraMs + (ms * (1 + Math.random())) / 2, signal, whenAborted);
}
