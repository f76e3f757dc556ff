import { EventEmitter, once } from 'node:events';

/** What an application has finished, for those who wait for it. */
export function outcomes() {
  const finished = new Set();
  const received = new EventEmitter();
  return {
    add(name) {
      finished.add(name);
      received.emit(name);
    },
    wait: async (name) => finished.has(name) || (await once(received, name)),
  };
}
