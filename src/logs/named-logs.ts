/** The named logs of a cluster. Its workers run the state machine `NAMED_LOGS`. */
import type { LogService } from '../client/log-service.ts';
import { type Access, checkName, NamedLog } from './named-log.ts';
import { OPERATION } from './operations.ts';
import { decodeNames, encodeList } from './queries.ts';
import { type LogsOptions, Sender } from './sender.ts';
import { TailWatcher } from './tail-watcher.ts';

export class NamedLogs {
  readonly #access: Access;

  /** `service` is a `Client` or a `WorkerNode`. */
  constructor(service: LogService, options: LogsOptions = {}) {
    const read = (query: Uint8Array): Promise<Uint8Array> => service.read(query, options);
    this.#access = { sender: new Sender(service, options), tails: new TailWatcher(read), read };
  }

  /**
   * The log of that name: 1 to 200 characters of ASCII without spaces. A log is there as soon as something is
   * written to it. This call does not ask the cluster.
   */
  log(name: string): NamedLog {
    return new NamedLog(name, this.#access);
  }

  /** Yields the names that begin with `prefix` and come after `after`, in order. Asks for 1,000 at a time. */
  async *list({ prefix = '', after = '' } = {}): AsyncGenerator<string, void> {
    for (const name of [prefix, after]) if (name !== '') checkName(name);
    for (let last = after; ; ) {
      const names = decodeNames(await this.#access.read(encodeList(prefix, last)));
      if (names.length === 0) return;
      for (const name of names) yield name;
      last = names.at(-1) as string;
    }
  }

  /**
   * Sets how many bytes the logs may take in the memory of each worker: 1 GiB unless it was set before. Beyond that,
   * what needs memory is refused with FULL, and `trim` and `delete` still work.
   */
  async limitMemory(bytes: number): Promise<void> {
    await this.#access.sender.ask({ kind: OPERATION.limit, bytes });
  }
}
