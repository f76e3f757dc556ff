/** Hot reloading: a value that is read from files, and again when they change. */
import { followFiles, timesOf } from '../../../hosting.ts';
import type { Logger } from '../../../service.ts';

export interface Followed<T> {
  readonly value: T;
  /** Why the files cannot be used as they are now. `value` is then from the last ones that could. */
  readonly problem: string | null;
  onChange: (() => void) | null;
  close(): void;
}

/** Rejects if `read` does so the first time. */
export async function follow<T>(paths: readonly string[], read: () => Promise<T>, log: Logger): Promise<Followed<T>> {
  const seen = await timesOf(paths);
  const readAgain = async (): Promise<void> => {
    try {
      followed.value = await read();
    } catch (error) {
      const problem = (error as Error).message;
      if (problem !== followed.problem) log.error({ problem }, 'the HTTP port goes on with what it read before');
      followed.problem = problem;
      throw error;
    }
    followed.problem = null;
    log.info({ paths }, 'the HTTP port has read its files again');
    followed.onChange?.();
  };
  const followed: { -readonly [K in keyof Followed<T>]: Followed<T>[K] } = {
    value: await read(),
    problem: null,
    onChange: null,
    close: followFiles(paths, seen, readAgain),
  };
  return followed;
}
