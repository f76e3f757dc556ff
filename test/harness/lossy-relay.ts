/** A relay in front of a server that loses packets, so that TCP has to send them again (see lossy_relay.py). */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { ROOT } from './root.ts';

/** From dist/test/harness back to the sources. */
const SCRIPT = join(ROOT, 'test', 'harness', 'lossy_relay.py');

/** Listens at a port of loopback and passes on to another one. Loses so many percent of what clients send. Returns its end. */
export async function startLossyRelay(port: number, behind: number, percent: number): Promise<() => void> {
  const relay = spawn('python3', [SCRIPT, `${port}`, `${behind}`, `${percent}`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const ended = once(relay, 'exit').then(() => {
    throw new Error('the relay that loses packets has ended');
  });
  ended.catch(() => {});
  await Promise.race([once(relay.stdout, 'data'), ended]);
  return () => relay.kill();
}
