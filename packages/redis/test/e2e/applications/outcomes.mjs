import { EventEmitter, once } from 'node:events';

/** Records the names of finished jobs, and lets a caller wait for one. */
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
