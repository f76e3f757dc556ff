import { EventEmitter, once } from 'node:events';

/** What an application has finished, for those who wait for it. */
export function outcomes() {
  const finished = new Set();
  const news = new EventEmitter();
  return {
    add(name) {
      finished.add(name);
      news.emit(name);
    },
    wait: async (name) => finished.has(name) || (await once(news, name)),
  };
}
