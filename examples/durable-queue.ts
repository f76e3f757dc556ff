/**
 * A durable queue on an embedded log. Tasks are handled in order and at least once. A task is removed from the disk
 * only when its handler has finished, so a task that a crash interrupts is handled again. The queue supports one
 * process at a time, and one consumer.
 *
 *   node dist/examples/durable-queue.js ./tasks put "feed the cat"
 *   node dist/examples/durable-queue.js ./tasks work
 */
import { argv } from 'node:process';
import { pathToFileURL } from 'node:url';
import { DurableLog } from 'scriptorium/journal';

export class DurableQueue {
  readonly #log: DurableLog;

  private constructor(log: DurableLog) {
    this.#log = log;
  }

  static async open(directory: string): Promise<DurableQueue> {
    return new DurableQueue(await DurableLog.open({ directory, create: true }));
  }

  get size(): number {
    return this.#log.lastIndex - this.#log.firstIndex + 1;
  }

  /** Resolves when the task is on the disk. */
  async put(task: string): Promise<void> {
    await this.#log.append(Buffer.from(task));
  }

  /** Handles the stored tasks in order. With `until`, also waits for new tasks until that signal is aborted. */
  async work(handle: (task: string) => Promise<void>, until?: AbortSignal): Promise<void> {
    const records = until ? this.#log.follow({ signal: until }) : this.#log.read();
    for await (const { index, bytes } of records) {
      await handle(Buffer.from(bytes).toString());
      await this.#log.truncatePrefix(index);
    }
  }

  close(): Promise<void> {
    return this.#log.close();
  }
}

if (import.meta.url === pathToFileURL(argv[1] ?? '').href) {
  const [directory = './tasks', command, ...words] = argv.slice(2);
  const queue = await DurableQueue.open(directory);
  if (command === 'put') await queue.put(words.join(' '));
  else await queue.work(async (task) => console.log(task));
  await queue.close();
}
