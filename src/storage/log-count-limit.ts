/**
 * Limits the number of logs in one directory, because each segment file starts with the state of all logs. An emptied
 * log still counts, because the directory must remember its next index. The limit is checked before an append joins a
 * shared disk write, so only the append to the new log fails.
 */
import { ScriptoriumError } from '../base/errors.ts';

/** Maximum number of logs in one directory; must equal `kMaxSublogs` in native/index/log_index.h. */
const MAX_LOGS = 65_536;

export class LogCountLimit {
  #taken: number;

  constructor(taken: number) {
    this.#taken = taken;
  }

  take(sublog: number): ScriptoriumError | null {
    if (this.#taken >= MAX_LOGS) {
      return new ScriptoriumError(
        'TOO_MANY_LOGS',
        `no place for log ${sublog}: the directory has ${MAX_LOGS} logs; append to one that was emptied, or use another directory`,
      );
    }
    this.#taken += 1;
    return null;
  }
}
