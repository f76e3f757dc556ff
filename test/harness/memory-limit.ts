/** A limit on the memory of one process, as a container has: a control group of version 1 or 2. Needs root. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

export class MemoryLimit {
  readonly #home: string;
  readonly #group: string;

  private constructor(home: string, group: string) {
    this.#home = home;
    this.#group = group;
  }

  /** Why there can be no limit here, or the limit. */
  static create(name: string, bytes: number): MemoryLimit | string {
    try {
      const groups = readFileSync('/proc/self/cgroup', 'utf8');
      const version1 = /^\d+:memory:(.*)$/m.exec(groups)?.[1];
      const home = `/sys/fs/cgroup${version1 === undefined ? /^0::(.*)$/m.exec(groups)?.[1] : `/memory${version1}`}`;
      // In version 2, a group that has processes cannot have limited groups below it.
      const group = `${version1 === undefined ? dirname(home) : home}/scriptorium-${process.pid}-${name}`;
      if (!existsSync(`${dirname(group)}/cgroup.procs`)) return 'there is no control group to put one into';
      mkdirSync(group);
      try {
        writeFileSync(`${group}/${version1 === undefined ? 'memory.max' : 'memory.limit_in_bytes'}`, `${bytes}`);
      } catch (error) {
        rmdirSync(group);
        throw error;
      }
      return new MemoryLimit(home, group);
    } catch (error) {
      return (error as Error).message;
    }
  }

  /** What `start` starts is limited from its first instruction, so Node.js sizes its heap as in a container. */
  async around(start: () => Promise<void>): Promise<void> {
    writeFileSync(`${this.#group}/cgroup.procs`, `${process.pid}`);
    await start().finally(() => writeFileSync(`${this.#home}/cgroup.procs`, `${process.pid}`));
  }

  /** Once none of its processes is left. */
  remove(): void {
    rmdirSync(this.#group);
  }
}
