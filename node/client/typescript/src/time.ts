// Time limits and pauses that a program can cancel.

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 500;
/** A timer for longer than this would fire at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

/** Runs a task with a signal that aborts after a time, or with the parent signal. */
export async function withTimeout<T>(
  ms: number,
  parent: AbortSignal | undefined,
  task: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  // In Node.js 20 the garbage collector can take the timeout out of an AbortSignal.any.
  const controller = new AbortController();
  const cancel = () => controller.abort(parent?.reason);
  const expire = () => controller.abort(new DOMException("the time is over", "TimeoutError"));
  const timer = setTimeout(expire, Math.min(ms, LONGEST_TIMER_MS));
  parent?.addEventListener("abort", cancel);
  if (parent?.aborted) cancel();
  try {
    return await task(controller.signal);
  } finally {
    clearTimeout(timer);
    parent?.removeEventListener("abort", cancel);
  }
}

export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve());
  });
}

/** Pauses twice as long after each failure, with jitter, or until the signal aborts. */
export function backOff(failures: number, signal?: AbortSignal): Promise<void> {
  const ms = Math.min(FIRST_PAUSE_MS * 2 ** failures, LONGEST_PAUSE_MS);
  return withTimeout((ms * (1 + Math.random())) / 2, signal, whenAborted);
}
