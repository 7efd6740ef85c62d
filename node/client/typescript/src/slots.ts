// The queue in which calls wait for one of a bounded number of slots.
import { onAbort } from "./time.js";

interface Waiter {
  /** Absent once the call has left the queue. */
  admit?: () => void;
  next?: Waiter;
}

export class Slots {
  #free: number;
  #first?: Waiter;
  #last?: Waiter;

  constructor(count: number) {
    this.#free = count;
  }

  /** Runs a task in its turn. If the signal aborts first, the task runs at once, to report that. */
  async run<T>(signal: AbortSignal, task: () => Promise<T>): Promise<T> {
    const hasSlot = await this.#take(signal);
    try {
      return await task();
    } finally {
      if (hasSlot) this.#release();
    }
  }

  #take(signal: AbortSignal): Promise<boolean> | boolean {
    if (signal.aborted) return false;
    if (this.#free > 0) {
      this.#free--;
      return true;
    }
    return new Promise((resolve) => {
      const waiter: Waiter = { admit: () => resolve(true) };
      onAbort(signal, () => {
        waiter.admit = undefined;
        resolve(false);
      });
      if (this.#first && this.#last) this.#last.next = waiter;
      else this.#first = waiter;
      this.#last = waiter;
    });
  }

  #release(): void {
    while (this.#first) {
      const { admit, next } = this.#first;
      this.#first = next;
      if (admit) return admit();
    }
    this.#free++;
  }
}
