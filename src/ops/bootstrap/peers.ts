/** Gives each address of `--peers` the id of its scribe, and finds this scribe among them. */
import { isIP } from 'node:net';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import { splitAddress } from '../../net/address.ts';
import { ID_PATTERN } from '../../wire/fields.ts';
import type { Peer } from './forming.ts';

const bad = (why: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', `--peers: ${why}`);

const firstLabel = (host: string): string => host.replace(/\..*/, '');

/** `s-0.s:7101` is scribe `s-0`, and `10.0.0.1:7101` is scribe `10.0.0.1-7101`. */
export function peersAt(addresses: readonly string[]): readonly Peer[] {
  if (addresses.length > MAX_SCRIBES) throw bad(`a cluster has at most ${MAX_SCRIBES} scribes`);
  const peers = addresses.map((address) => {
    const { host, port } = splitAddress(address);
    return { scribeId: isIP(host) === 0 ? firstLabel(host) : `${host}-${port}`.replaceAll(':', '_'), address };
  });
  for (const peer of peers) {
    const first = peers.find(({ scribeId }) => scribeId === peer.scribeId);
    if (!ID_PATTERN.test(peer.scribeId)) throw bad(`the id ${peer.scribeId} does not match ${ID_PATTERN.source}`);
    if (first !== peer) throw bad(`${first?.address} and ${peer.address} would both be scribe ${peer.scribeId}`);
  }
  return peers;
}

/** The peer at the `given` address, or else the one that is called like this host. */
export function ownPeer(peers: readonly Peer[], given: string | undefined, hostname: string): Peer {
  const own =
    peers.find(({ address }) => address === given) ?? peers.find(({ scribeId }) => scribeId === firstLabel(hostname));
  if (own !== undefined) return own;
  throw bad(`none of them is called like this host, ${hostname}; say with --advertise which one this scribe is`);
}
