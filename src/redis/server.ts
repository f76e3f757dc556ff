/** A Redis server that belongs to one worker. */
import { pause, systemClock } from '../base/clock.ts';
import { ScriptoriumError } from '../errors.ts';
import { Control } from './control.ts';
import type { Login } from './login.ts';

const START_MILLIS = 10_000;
const LOOK_MILLIS = 2;

export interface Server {
  readonly login: Login;
  /** Resolves with the reason when its process has ended. Never resolves if the process is somebody else's. */
  readonly ended: Promise<string>;
  /** Ends the process, if the worker has started it. */
  stop(): Promise<void>;
}

/** Waits until the server listens. Rejects with a Refusal if it refuses the login, with BAD_OPTION if it ends, or with UNREACHABLE. */
export async function connectWhenUp({ login, ended }: Pick<Server, 'login' | 'ended'>): Promise<Control> {
  const control = new Control(login);
  const deadline = systemClock.now() + START_MILLIS;
  for (;;) {
    try {
      await control.info('server');
      return control;
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException;
      if (code === undefined) throw cause;
      const end = await Promise.race([ended, pause(LOOK_MILLIS)]);
      if (end === undefined && systemClock.now() < deadline) continue;
      if (end !== undefined) throw new ScriptoriumError('BAD_OPTION', end, { cause });
      throw new ScriptoriumError('UNREACHABLE', `no Redis server answers; start it (${message})`, { cause });
    }
  }
}
