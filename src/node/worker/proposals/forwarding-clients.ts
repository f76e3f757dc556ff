/**
 * A worker's connections to the leader. While another worker leads, this worker uses them to forward the proposals of
 * its own process. When the leader changes, the old connection stays open until its calls are answered. Retrying those
 * calls at the new leader instead might execute their commands twice.
 */

import type { Access } from '../../../net/security.ts';
import { Client } from '../../client/client.ts';

/** Maximum connections to former leaders. Beyond it, the oldest is closed, and the outcome of its calls is unknown. */
const MAX_FORMER = 8;

export class ForwardingClients {
  readonly #access: Access;
  #present: { readonly address: string; readonly client: Promise<Client> } | null = null;
  readonly #former: Promise<Client>[] = [];

  constructor(access: Access) {
    this.#access = access;
  }

  to(address: string): Promise<Client> {
    if (this.#present?.address === address) return this.#present.client;
    if (this.#present !== null) this.#leave(this.#present.client);
    const { clusterId, shard, security: tls } = this.#access;
    const client = Client.connect({ workers: [address], clusterId, shard, tls, discover: false });
    this.#present = { address, client };
    return client;
  }

  async close(): Promise<void> {
    for (const client of [this.#present?.client, ...this.#former]) await (await client)?.close();
  }

  #leave(client: Promise<Client>): void {
    void client.then((left) => left.closeWhenIdle());
    this.#former.push(client);
    if (this.#former.length > MAX_FORMER) void this.#former.shift()?.then((oldest) => oldest.close());
  }
}
