/** Finds the address at which each host is reached by all others, by trying the ports that the servers will have. */
import { ScriptoriumError } from '../../base/errors.ts';
import { addressOf } from '../../net/address.ts';
import { ask, type Target } from './agent.ts';
import type { Fleet } from './fleet.ts';
import { type Host, onEach } from './host.ts';
import { whyNotReached } from './reach.ts';

export interface FoundAddress {
  readonly address: string;
  readonly isReachedFromHere: boolean;
}

/** `candidates`: for each host, the best first. One that this machine reaches too is preferred. */
export async function findAddresses(fleet: Fleet, candidates: readonly (readonly string[])[]): Promise<FoundAddress[]> {
  const { hosts, file } = fleet;
  const ports = [file.port, file.port + 1];
  const targets = hosts.flatMap(({ name }, at) =>
    candidates[at]!.flatMap((host) => ports.map((port) => ({ host, port, greeting: `${file.fleetId} ${name}`, at }))),
  );
  const stop = new AbortController();
  const listeners: Promise<unknown>[] = [];
  const listen = (host: Host): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const onLine = (line: string): unknown => line === 'listening' && resolve(null);
      const question = { ports, greeting: `${file.fleetId} ${host.name}` };
      listeners.push(ask(host, 'listen', question, { onLine, signal: stop.signal }).then(resolve, reject));
    });
  try {
    await onEach(hosts, listen);
    const [fromHere, fromHosts] = await Promise.all([
      Promise.all(targets.map(({ host, port, greeting }) => whyNotReached(host, port, greeting))),
      onEach(hosts, (host) => ask(host, 'reach', { targets })),
    ]);
    const failureOf = (target: Target, position: number): readonly string[] =>
      hosts.flatMap(({ name }, from) => {
        const why = fromHosts[from]![position];
        return why === null ? [] : `${name} does not reach ${addressOf(target.host, target.port)} (${why})`;
      });
    const tried = targets.map((it, position) => ({
      ...it,
      failures: failureOf(it, position),
      here: fromHere[position],
    }));
    return await onEach(hosts, async (_, at) => {
      const rated = candidates[at]!.map((address) => {
        const own = tried.filter((it) => it.at === at && it.host === address);
        const [failure] = own.flatMap(({ failures }) => failures);
        return { address, failure, isReachedFromHere: own.every(({ here }) => here === null) };
      });
      const good = rated.filter(({ failure }) => failure === undefined);
      const best = good.find(({ isReachedFromHere }) => isReachedFromHere) ?? good[0];
      if (best !== undefined) return best;
      const why = rated.map(({ failure }) => failure).join(', ') || 'it tells no address';
      const remedy = `open the ports ${ports.join(' and ')} between the hosts, or give --addresses`;
      throw new ScriptoriumError('UNREACHABLE', `${why}: ${remedy}`);
    });
  } finally {
    stop.abort();
    await Promise.all(listeners);
  }
}
