/** Checks which servers of a fleet are running, and waits until the cluster is healthy. */

import { basename } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import type { ClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { ask } from './agent.ts';
import { type Fleet, filesOf, type Server } from './fleet.ts';
import { type Host, lastLines, onEach, type Progress } from './host.ts';
import { sh } from './shell.ts';

const ROUND_MILLIS = 8000;
const TIMEOUT_MILLIS = 180_000;

export interface ServerState {
  readonly server: Server;
  /** Null if the server is not running. */
  readonly pid: number | null;
  /** The name of the release that the server runs, or would run if started. Empty if none is installed. */
  readonly release: string;
}

export const workersOf = (fleet: Fleet): readonly string[] => fleet.workers.map(({ address }) => address);

/** Returns the states of the scribe and the worker on a host. */
export async function statesOn(fleet: Fleet, host: Host): Promise<readonly ServerState[]> {
  const servers = fleet.serversOn(host);
  const lines = servers.map(
    (it) => `echo "state $(${fleet.commands(it).pid} 2>/dev/null):$(${sh`readlink ${filesOf(it).release}`})"`,
  );
  const matches = [...(await host.must('look at its servers', lines.join('\n'))).matchAll(/state (\d*):(.*)/g)];
  return servers.map((server, at) => {
    const [, pid = '', link = ''] = matches[at] ?? [];
    return { server, pid: pid === '' ? null : Number(pid), release: basename(link) };
  });
}

/** Rejects with UNREACHABLE if any server is not running. The error quotes the end of that server's log. */
export async function assertRunning(fleet: Fleet): Promise<void> {
  await onEach(fleet.hosts, async (host) => {
    const ended = (await statesOn(fleet, host)).find(({ pid }) => pid === null)?.server;
    if (ended === undefined) return;
    // Skip the lines of a stack trace. After a crash, the cause is printed above the trace.
    const { stdout } = await host.run(sh`tail -n 50 ${filesOf(ended).log} | grep -Ev '^( |}|Node.js v|$)' | tail -n 1`);
    const why = `${ended.role} ${ended.id} is not running, and its log ends with: ${lastLines(stdout)}`;
    throw new ScriptoriumError('UNREACHABLE', why);
  });
}

/**
 * Checks from `host` whether the cluster is healthy enough for one server to be stopped. Returns null if it is, or
 * becomes so within a few seconds. Otherwise returns a description of the problem.
 */
export const whyNotHealthy = (fleet: Fleet, host: Host): Promise<string | null> =>
  ask(host, 'health', { workers: workersOf(fleet), waitMillis: ROUND_MILLIS });

/** Waits until the scribes have formed their cluster, and returns its cluster file. Rejects as `untilHealthy` does. */
export async function untilFormed(fleet: Fleet, host: Host, progress: Progress): Promise<ClusterFile> {
  const peers = fleet.scribes.map(({ address }) => address);
  const end = performance.now() + TIMEOUT_MILLIS;
  for (;;) {
    const file = await ask(host, 'cluster', { peers, waitMillis: ROUND_MILLIS });
    if (file !== null) return file;
    await assertRunning(fleet);
    if (performance.now() > end) throw new ScriptoriumError('DEADLINE_EXCEEDED', 'the scribes have formed no cluster');
    progress(host, 'waiting for the scribes to form the cluster');
  }
}

/** Waits until the cluster is healthy. Rejects as soon as any server is not running, or after `waitMillis`. */
export async function untilHealthy(
  fleet: Fleet,
  host: Host,
  progress: Progress,
  waitMillis = TIMEOUT_MILLIS,
): Promise<void> {
  const end = performance.now() + waitMillis;
  for (;;) {
    const why = await whyNotHealthy(fleet, host);
    if (why === null) return;
    await assertRunning(fleet);
    if (performance.now() > end) throw new ScriptoriumError('DEADLINE_EXCEEDED', `not healthy: ${lastLines(why)}`);
    progress(host, `waiting for ${lastLines(why)}`);
  }
}
