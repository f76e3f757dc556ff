/** R31: a worker says that it is halted only at an entry of which, since it stands for leader, a scribe has said that it cannot read it;
 * and that its log lacks what is committed only where disks have lost it. */
import type { Message, PeerKey } from '../../src/core/messages.ts';
import { demand } from './violation.ts';
import type { WorkerHost } from './worker-host.ts';
import type { World } from './world.ts';

export class HaltChecks {
  readonly #world: World;
  readonly #name: string;
  readonly #core: WorkerHost['core'];
  /** The first entry that each read asks for, by peer and request. */
  readonly #asked = new Map<string, number>();
  readonly #unknown = new Set<number>();
  #halted: number | null = null;

  constructor(world: World, name: string, core: WorkerHost['core']) {
    this.#world = world;
    this.#name = name;
    this.#core = core;
  }

  sending(to: PeerKey, message: Message): void {
    if (message.kind === 'read') this.#asked.set(`${to} ${message.request}`, message.prev.index + 1);
  }

  received(from: PeerKey, message: Message): void {
    if (message.kind !== 'readReply') return;
    const index = this.#asked.get(`${from} ${message.request}`);
    if (message.outcome === 'unknown' && index !== undefined) this.#unknown.add(index);
  }

  stepped(): void {
    const { halted, missingEntry, role } = this.#core;
    if (missingEntry !== null) {
      demand(this.#world.rules.isForesworn, 'halted-without-loss', () => `${this.#name}, by ${missingEntry.knownBy}`);
      return;
    }
    if (halted !== null && halted !== this.#halted) {
      demand(this.#unknown.has(halted), 'halted-without-damage', () => `${this.#name} at ${halted}`);
      this.#world.trace(() => `${this.#name} is halted at ${halted}`);
      this.#world.reach('worker halted');
    }
    this.#halted = halted;
    if (role !== 'candidate') this.#unknown.clear();
  }
}
