/** Nodes that have links and nothing else. Each records the events of its links, and a test can wait for them. */

import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { type Clock, systemClock } from '../../../src/base/clock.ts';
import type { Logger } from '../../../src/base/log.ts';
import type { Peer } from '../../../src/core/effects.ts';
import { type Message, type PeerKey, scribeKey, workerKey } from '../../../src/core/messages.ts';
import type { Configuration, ScribeMember } from '../../../src/core/types.ts';
import { Links, type LinksHandlers } from '../../../src/net/links/links.ts';
import type { PeerRole } from '../../../src/net/links/permission.ts';
import type { Transport } from '../../../src/net/links/transport/transport.ts';
import type { Security } from '../../../src/net/security.ts';
import type { LinkIdentity } from '../../../src/wire/handshake.ts';

export const CLUSTER = 'c1'.repeat(16);

export type LinkEvent =
  | { readonly kind: 'up'; readonly key: PeerKey; readonly peer: Peer }
  | { readonly kind: 'down'; readonly key: PeerKey }
  | { readonly kind: 'message'; readonly key: PeerKey; readonly message: Message }
  | { readonly kind: 'log'; readonly text: string };

export interface NodeOptions {
  readonly transport: Transport;
  readonly role: PeerRole;
  /** Two hex digits that make up the node's whole key. */
  readonly key: string;
  /** The id of the node. Default: `node-` and the key. */
  readonly id?: string;
  readonly clusterId?: string;
  /** The address that the node advertises. Default: the address on which it listens. */
  readonly reachedAt?: string;
  readonly security?: Security;
  readonly clock?: Clock;
  readonly copyFrames?: boolean;
  readonly configuration?: () => Configuration;
  readonly members?: () => readonly ScribeMember[];
  readonly client?: LinksHandlers['client'];
}

export class LinkNode {
  readonly links: Links;
  readonly key: PeerKey;
  readonly identity: LinkIdentity & { role: PeerRole };
  readonly events: LinkEvent[] = [];
  /** Called with every message during its delivery, before the memory of its frame can be reused. */
  onMessage: (key: PeerKey, message: Message) => void = () => undefined;
  /** A logger whose lines are recorded as events. */
  readonly log = this.#recordingLog();
  readonly alarms: Alarms;
  #address = '';
  #waiting: (() => void)[] = [];

  constructor(options: NodeOptions) {
    const key = options.key.repeat(16);
    this.key = options.role === 'scribe' ? scribeKey(key) : workerKey(key);
    this.identity = {
      role: options.role,
      id: options.id ?? `node-${options.key}`,
      key,
      address: options.reachedAt ?? '127.0.0.1:0',
    };
    this.alarms = new Alarms(this.log, options.clock ?? systemClock);
    this.links = new Links({
      alarms: this.alarms,
      transport: options.transport,
      security: options.security,
      clusterId: options.clusterId ?? CLUSTER,
      identity: this.identity,
      log: this.log,
      clock: options.clock ?? systemClock,
      copyFrames: options.copyFrames ?? true,
      configuration: options.configuration ?? (() => ({ scribes: options.members?.() ?? [] })),
      handlers: {
        linkUp: (from, peer) => this.#record({ kind: 'up', key: from, peer }),
        linkDown: (from) => this.#record({ kind: 'down', key: from }),
        message: (from, message) => {
          this.onMessage(from, message);
          this.#record({ kind: 'message', key: from, message });
        },
        client: options.client ?? (() => undefined),
      },
    });
  }

  async listen(port = 0): Promise<string> {
    const listener = await this.links.listen({ host: '127.0.0.1', port });
    this.#address = `127.0.0.1:${listener.port}`;
    return this.#address;
  }

  get address(): string {
    return this.#address;
  }

  want(...addresses: string[]): void {
    this.links.want(new Set(addresses));
  }

  /** Resolves once `condition` holds. The condition is checked after every event. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
      });
    }
  }

  count(kind: LinkEvent['kind']): number {
    return this.events.filter((event) => event.kind === kind).length;
  }

  untilCount = (kind: LinkEvent['kind'], count: number): Promise<void> => this.until(() => this.count(kind) >= count);

  get logged(): string[] {
    return this.events.flatMap((event) => (event.kind === 'log' ? [event.text] : []));
  }

  #record(event: LinkEvent): void {
    this.events.push(event);
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  #recordingLog(): Logger {
    const write = (fields: object, message: string): void =>
      this.#record({ kind: 'log', text: `${message} ${JSON.stringify(fields)}` });
    return { debug: write, info: write, warn: write, error: write };
  }
}
