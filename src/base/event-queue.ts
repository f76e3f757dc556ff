/**
 * Passes events to a handler one at a time, so that the handler is never re-entered. If handling an event causes
 * another event, the new event waits until the handler has returned.
 */
export class EventQueue<Event> {
  readonly #handle: (event: Event) => void;
  #events: Event[] = [];
  #handling = false;

  constructor(handle: (event: Event) => void) {
    this.#handle = handle;
  }

  /** True if no event waits. The event that is being handled does not count. */
  get isEmpty(): boolean {
    return this.#events.length === 0;
  }

  /**
   * Adds an event and handles all waiting events. If called from within the handler, only queues the event and returns
   * false.
   */
  push(event: Event): boolean {
    if (this.#handling) {
      this.#events.push(event);
      return false;
    }
    this.#handling = true;
    try {
      if (this.#events.length === 0) this.#handle(event);
      else this.#events.push(event); // A handler threw earlier and left events in the queue. Those go first.
      while (this.#events.length > 0) this.#handle(this.#events.shift() as Event);
    } finally {
      this.#handling = false;
    }
    return true;
  }

  clear(): void {
    this.#events = [];
  }
}
