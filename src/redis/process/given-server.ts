/**
 * Takes over a Redis server that runs already. Its keys are replaced by those of the log, so it must have none the first time. A
 * file beside its socket says that it was taken over, and holds the password of the worker's user.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { systemClock } from '../../base/clock.ts';
import { randomHex } from '../../base/random.ts';
import { ScriptoriumError } from '../../errors.ts';
import { Control, Refusal } from './control.ts';
import { type Login, WORKER_USER } from './login.ts';
import { connectWhenUp, type Server } from './server.ts';
import { checkNoPorts } from './settings.ts';

const RELEASE_MILLIS = 1000;
const NEVER = new Promise<string>(() => {});

/** `owner`: ids of the cluster and the worker. Rejects with BAD_OPTION if the server is not fit, or has another owner. */
export async function takeGivenServer(socket: string, owner: string): Promise<Server> {
  const file = `${socket}.scriptorium`;
  const refuse = (why: string): ScriptoriumError =>
    new ScriptoriumError('BAD_OPTION', `the Redis server at ${socket} ${why}`);
  const [knownSecret = null, knownOwner = owner] = await readFile(file, 'utf8').then(
    (text) => text.trim().split('\n'),
    () => [],
  );
  if (knownOwner !== owner) throw refuse(`belongs to ${knownOwner}; each worker needs its own (see ${file})`);
  const secret = knownSecret ?? randomHex(32);
  const connect = (as: string | null): Promise<Control> =>
    connectWhenUp({ login: { socket, secret: as }, ended: NEVER });
  let control: Control | null = null;
  try {
    // A server that was started again has forgotten the worker's user.
    control = await connect(knownSecret).catch((error: unknown) => {
      if (error instanceof Refusal) return connect(null);
      throw error;
    });
    await checkNoPorts(control);
    if (knownSecret === null) {
      if ((await control.info('keyspace')).length > 0)
        throw refuse('has keys, which the log would replace; use an empty one');
      await writeFile(file, `${secret}\n${owner}\n`, { mode: 0o600, flag: 'wx' }).catch((cause: Error) => {
        throw refuse(`cannot be taken over: ${cause.message}`);
      });
    }
    await control.call('ACL', 'SETUSER', WORKER_USER, 'on', `>${secret}`, '~*', '&*', '+@all');
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    throw refuse(`says "${error.message}"; at its start, its default user must need no password and may do everything`);
  } finally {
    control?.close();
  }
  const login = { socket, secret };
  return { login, ended: NEVER, stop: () => release(login) };
}

/** A server that was fed dials the worker's port again and again, and would obey whoever listens there next. */
async function release(login: Login): Promise<void> {
  const control = new Control(login);
  const cancel = systemClock.setTimer(RELEASE_MILLIS, () => control.close());
  await control.call('REPLICAOF', 'NO', 'ONE').catch(() => {});
  cancel();
  control.close();
}
