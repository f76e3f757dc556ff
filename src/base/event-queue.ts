/** Hands events to a state machine one at a time. An event that arrives while another one is handled has to wait. */
export class EventQueue<Event> {
  readonly #handle: (event: Event) => void;
  #events: Event[] = [];
  #handling = false;

  constructor(handle: (event: Event) => void) {
    this.#handle = handle;
  }

  /** Adds an event and handles all waiting events. Returns false if an earlier call is already handling them. */
  push(event: Event): boolean {
    if (this.#handling) {
      this.#events.push(event);
      return false;
    }
    this.#handling = true;
    try {
      if (this.#events.length === 0) this.#handle(event);
      else this.#events.push(event); // behind those that a handler has left by throwing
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
