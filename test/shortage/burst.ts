/** Runs one act of acts.ts, named by the argument, while the program really holds all free descriptors for a time. */
import { closeSync, openSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { ACTS } from './acts.ts';

const BURST_MILLIS = 1500;

async function burst(): Promise<void> {
  const held: number[] = [];
  for (const end = performance.now() + BURST_MILLIS; performance.now() < end; await pause(5)) {
    try {
      for (;;) held.push(openSync('/dev/null', 'r'));
    } catch {
      // All descriptors are taken. The next round takes those that the node has closed since.
    }
  }
  for (const descriptor of held) closeSync(descriptor);
}

const act = await ACTS[process.argv[2] as keyof typeof ACTS]();
await Promise.all([burst(), act()]);
await act();
process.exit(0);
