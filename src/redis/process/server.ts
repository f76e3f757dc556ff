/** A Redis server that belongs to one worker. */
import { pause, setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../errors.ts';
import { Control, Refusal } from './control.ts';
import type { Login } from './login.ts';

const START_MILLIS = 10_000;
const POLL_MILLIS = 2;

export interface Server {
  readonly login: Login;
  /** Resolves with the reason when its process has ended. Never resolves if the process is somebody else's. */
  readonly ended: Promise<string>;
  /** Ends the process if the worker has started it, and otherwise its dialling for a master. */
  stop(): Promise<void>;
}

/** Waits until the server listens. Rejects with a Refusal if it refuses the login, with BAD_OPTION if it ends, or with UNREACHABLE. */
export async function connectWhenUp({ login, ended }: Pick<Server, 'login' | 'ended'>): Promise<Control> {
  const control = new Control(login);
  let reason = 'it does not answer';
  let isLate = false;
  const cancel = setStallAwareTimeout(systemClock, START_MILLIS, () => {
    isLate = true;
    control.close();
  });
  for (;;) {
    try {
      await control.call('PING');
      cancel();
      return control;
    } catch (cause) {
      const { message } = cause as Error;
      const isRefused = cause instanceof Refusal && !/^(?:BUSY|LOADING) /.test(message);
      const end = await Promise.race([ended, pause(POLL_MILLIS)]);
      if (end === undefined && !isRefused && !isLate) {
        reason = message;
        continue;
      }
      cancel();
      control.close();
      if (isRefused) throw cause;
      if (end !== undefined) throw new ScriptoriumError('BAD_OPTION', end, { cause });
      throw new ScriptoriumError('UNREACHABLE', `no Redis server is ready; start it again (${reason})`, { cause });
    }
  }
}
