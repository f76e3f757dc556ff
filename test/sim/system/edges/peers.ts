/**
 * Stand-ins for what peers learn about each other over TLS during a bootstrap: the name in a scribe's certificate, and
 * the answer of a blank scribe.
 */
import { LOOPBACK_ONLY } from '../../../../src/net/security.ts';
import type { CertifiedName } from '../../../../src/net/tls/certified-name.ts';
import type { Answer, Peer } from '../../../../src/ops/bootstrap/forming.ts';
import { NO_CLUSTER } from '../../../../src/ops/bootstrap/peer-query.ts';
import type { Process } from './process.ts';

const answers = new WeakMap<Process, () => Answer>();
const listeners = new WeakMap<Process, ((voter: string) => void) | undefined>();
const names = new WeakMap<Process, CertifiedName>();

export function secretOf(owner: Process): object {
  const securityOf = async (name: CertifiedName) => {
    if (name.role === 'scribe') names.set(owner, name);
    return LOOPBACK_ONLY;
  };
  return { Secret: { from: async () => ({ securityOf, close() {} }) } };
}

export const sharedPorts = {
  async openSharedPort({ port }: { readonly port: number }, onlyRole?: string) {
    const share = (role: string, shard: number): object => ({
      role,
      shard,
      isOnlyRole: onlyRole !== undefined,
      forShard: (other: number) => share(role, other),
    });
    return { port, scribe: share('scribe', 0), worker: share('worker', 0), share, async close() {} };
  },
};

export function peerQueryOf(owner: Process): object {
  const { network, random } = owner.world;
  const answerOf = (peer: Peer, voter: string | undefined): Answer => {
    const asked = network.scribeAt(peer.address);
    if (asked === null || asked.isCutOff || asked.isPaused || owner.isCutOff || network.areParted(owner, asked))
      return { ...peer, kind: 'silent', why: 'it did not answer in time' };
    if (voter !== undefined) listeners.get(asked)?.(voter);
    const { clusterId, id } = names.get(asked)!;
    const told = answers.get(asked)?.();
    return clusterId === NO_CLUSTER ? told! : { ...told, ...peer, scribeId: id, kind: 'formatted', clusterId };
  };
  return {
    NO_CLUSTER,
    async answerPeers(
      { host, port }: { readonly host: string; readonly port: number },
      answer: () => Answer,
      calledBy?: (voter: string) => void,
    ) {
      answers.set(owner, answer);
      listeners.set(owner, calledBy);
      const held = network.hold(owner, `${host}:${port}`);
      return { close: () => held.close().then(() => answers.delete(owner)) };
    },
    async ask(peer: Peer, _security: unknown, _signal: unknown, voter?: string) {
      const answer = await owner.later(random.skewed(1, 200), () => answerOf(peer, voter));
      return await owner.later(random.skewed(1, 200), () => answer);
    },
  };
}
