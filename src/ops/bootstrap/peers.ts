/** Gives each address among the peers the id of its scribe, and finds this scribe among them. */
import { isIP } from 'node:net';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import { isAnyHost, splitAddress } from '../../net/address.ts';
import { ID_PATTERN } from '../../wire/fields.ts';
import type { Peer } from './forming.ts';

/** The options as the caller knows them, for messages. */
export type OptionNames = Readonly<
  Record<'directory' | 'address' | 'listen' | 'peers' | 'secret' | 'startEmptyBeside', string>
>;

const firstLabel = (host: string): string => host.replace(/\..*/, '');
const longId = (address: string): string =>
  address
    .replace(/\]?:(\d+)$/, '-$1')
    .replace('[', '')
    .replaceAll(':', '_');

function shortId(address: string): string {
  const { host } = splitAddress(address);
  return isIP(host) !== 0 || host === 'localhost' ? longId(address) : firstLabel(host);
}

/**
 * `s-0.s:7101` is scribe `s-0`, and `10.0.0.1:7101` is scribe `10.0.0.1-7101`. Names that begin alike get the long form too.
 * Throws BAD_OPTION for `option`.
 */
export function peersAt(addresses: readonly string[], option = 'peers'): readonly Peer[] {
  const bad = (why: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `${option}: ${why}`);
  const place = (address: string): string => address.replace(/^localhost:/, '127.0.0.1:');
  if (addresses.length > MAX_SCRIBES) throw bad(`a cluster has at most ${MAX_SCRIBES} scribes`);
  return addresses.map((address, at) => {
    checkReachable(address, option);
    const others = addresses.toSpliced(at, 1);
    const same = others.find((other) => place(other) === place(address));
    if (same !== undefined) throw bad(`${address} and ${same} are one address; name it once, and alike everywhere`);
    const scribeId = others.some((other) => shortId(other) === shortId(address)) ? longId(address) : shortId(address);
    if (!ID_PATTERN.test(scribeId)) throw bad(`the id ${scribeId} does not match ${ID_PATTERN.source}`);
    return { scribeId, address };
  });
}

export function checkReachable(address: string, option: string): void {
  const { host, port } = splitAddress(address);
  if (!isAnyHost(host) && port >= 1 && port <= 65_535 && address.endsWith(`:${port}`)) return;
  const why = `nobody can call ${address}; give the name or address of a host, and a port from 1 to 65535`;
  throw new ScriptoriumError('BAD_OPTION', `${option}: ${why}`);
}

/** The peer at the `given` address, or else the one that is called like this host. */
export const ownPeer = (peers: readonly Peer[], given: string | undefined, hostname: string): Peer | undefined =>
  peers.find(({ address }) => address === given) ?? peers.find(({ scribeId }) => scribeId === firstLabel(hostname));
