/**
 * Checks the list of peer addresses that a server is started with, and derives a scribe id from each address. It also
 * finds the server's own entry in that list.
 */
import { isIP } from 'node:net';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import { isAnyHost, splitAddress } from '../../net/address.ts';
import { ID_PATTERN } from '../../wire/fields.ts';
import type { Peer } from './forming.ts';

/** How the user spells each option, for error messages: for example `--peers` on the command line, `peers` in code. */
export type OptionNames = Readonly<
  Record<
    'directory' | 'address' | 'listen' | 'peers' | 'peerCount' | 'secret' | 'tls' | 'insecure' | 'startEmptyBeside',
    string
  >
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
 * Returns a peer with a scribe id for each address. The id is:
 * - the first label of a host name: `s-0.s:7101` is scribe `s-0`;
 * - the host and the port, for an IP address, for `localhost`, and for host names that share their first label:
 *   `10.0.0.1:7101` is scribe `10.0.0.1-7101`.
 *
 * If the list is invalid, throws BAD_OPTION with a message that names `option`.
 */
export function peersAt(addresses: readonly string[], option = 'peers', max = MAX_SCRIBES): readonly Peer[] {
  const bad = (why: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `${option}: ${why}`);
  const place = (address: string): string => address.replace(/^localhost:/, '127.0.0.1:');
  if (addresses.length > max) throw bad(`a cluster can have at most ${max} scribes`);
  return addresses.map((address, at) => {
    checkReachable(address, option);
    const others = addresses.toSpliced(at, 1);
    const same = others.find((other) => place(other) === place(address));
    if (same !== undefined)
      throw bad(`${address} and ${same} are the same address; list it once, and spell it the same way on every server`);
    const scribeId = others.some((other) => shortId(other) === shortId(address)) ? longId(address) : shortId(address);
    if (!ID_PATTERN.test(scribeId)) throw bad(`the scribe id ${scribeId} must match ${ID_PATTERN.source}`);
    return { scribeId, address };
  });
}

/** Returns the peer at an address whose host is an IP address. Its id does not depend on the other peers. */
export const peerAt = (address: string): Peer => ({ scribeId: longId(address), address });

/** Throws BAD_OPTION if other servers could not connect to `address`, as with the host `0.0.0.0` or the port 0. */
export function checkReachable(address: string, option: string): void {
  const { host, port } = splitAddress(address);
  if (!isAnyHost(host) && port >= 1 && port <= 65_535 && address.endsWith(`:${port}`)) return;
  const why = `other servers cannot connect to ${address}; give a specific host, and a port from 1 to 65535`;
  throw new ScriptoriumError('BAD_OPTION', `${option}: ${why}`);
}

/** Finds this server among the peers: by its `given` address, or else by the first label of its host name. */
export const ownPeer = (peers: readonly Peer[], given: string | undefined, hostname: string): Peer | undefined =>
  peers.find(({ address }) => address === given) ?? peers.find(({ scribeId }) => scribeId === firstLabel(hostname));
