/** The channels and patterns of one connection to the Sentinel port. */
import * as resp from '../../resp/encode.ts';
import { matchesGlob } from '../../resp/glob.ts';
import { nil, push, type Version } from './replies.ts';

/** Anybody may subscribe, so memory and the time for matching are bounded. A Redis Sentinel has some 50 channels. */
const MAX_SUBSCRIPTIONS = 128;
const MAX_NAME_BYTES = 128;
const TOO_MANY = resp.error(
  `ERR nothing was subscribed: at most ${MAX_SUBSCRIPTIONS} channels and patterns, of ${MAX_NAME_BYTES} bytes each`,
);

export class Subscriptions {
  readonly #channels = new Set<string>();
  readonly #patterns = new Set<string>();

  get count(): number {
    return this.#channels.size + this.#patterns.size;
  }

  add(version: Version, command: 'subscribe' | 'psubscribe', names: readonly string[]): string {
    const set = command === 'subscribe' ? this.#channels : this.#patterns;
    const added = names.filter((name) => !set.has(name));
    if (names.length === 0) return resp.wrongArity(command);
    if (this.count + added.length > MAX_SUBSCRIPTIONS || added.some(({ length }) => length > MAX_NAME_BYTES))
      return TOO_MANY;
    const replies = names.map((name) => {
      set.add(name);
      return this.#confirm(version, command, resp.bulk(name));
    });
    return replies.join('');
  }

  /** Without names, removes all. */
  remove(version: Version, command: 'unsubscribe' | 'punsubscribe', names: readonly string[]): string {
    const set = command === 'unsubscribe' ? this.#channels : this.#patterns;
    const replies = (names.length > 0 ? names : [...set]).map((name) => {
      set.delete(name);
      return this.#confirm(version, command, resp.bulk(name));
    });
    return replies.join('') || this.#confirm(version, command, nil(version, resp.NIL));
  }

  /** What the client gets of an event: a message for the channel, and one for each pattern that matches. */
  messages(version: Version, channel: string, text: string): string {
    const heads = [
      ...(this.#channels.has(channel) ? [['message']] : []),
      ...[...this.#patterns].filter((pattern) => matchesGlob(pattern, channel)).map((pattern) => ['pmessage', pattern]),
    ];
    return heads.map((head) => push(version, [...head, channel, text].map(resp.bulk))).join('');
  }

  #confirm(version: Version, command: string, name: string): string {
    return push(version, [resp.bulk(command), name, resp.integer(this.count)]);
  }
}
