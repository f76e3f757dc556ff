/**
 * A stream's consumer that gets nothing, and a repeated delivery, leave no effects. So they are guessed from the requests, and the
 * leader replicates what it really has of them. A wrong guess, such as a value that resembles a request, changes no contents.
 * What scripts and inline requests do cannot be guessed, and is heard from the server: see command-monitor.ts.
 */
import { command } from '../../resp/encode.ts';
import { type Effect, keyword } from './effect-scan.ts';

/** The commands that can make a consumer. */
export const CONSUMING = ['xreadgroup', 'xautoclaim', 'xclaim'];
/** One of these names anywhere, as in a script or among its arguments. */
export const MENTION = new RegExp(String.raw`\b(?:${CONSUMING.join('|')})\b`, 'i');
/** The start of a request, or else a mention. */
const REQUEST = new RegExp(
  String.raw`\*(\d{1,3})\r\n\$\d\d?\r\n(${CONSUMING.join('|')}|select|function)(?:\r\n|\r?$)|${MENTION.source}`,
  'gi',
);
/** The code in such a request is compressed, so it may mention anything. A payload of 10 bytes has no library. */
const RESTORES_LIBRARY = /\$7\r\nrestore\r\n\$(?!10\r)\d+\r/iy;
/** A request may begin in one chunk and end in the next. So much of a chunk is kept, unless it is short and ends with a line. */
const OVERLAP = 1024;
/** The server may not have executed a request yet, so it is asked in so many rounds. */
const TRIES = 8;
const MAX_GUESSES = 10_000;
const NO_CONNECTION = -1;
const MONITORED = -2;
/** Entries that the consumer may have claimed since a delivery, and that then come before the delivered ones. */
const CLAIMED_MEANWHILE = 32;

/**
 * ARGV: database, key, group, consumer; and for a repeated delivery the id after which it began, and the count. The database is
 * a guess too, so all are searched. Returns 1 if that one had something to replicate.
 */
const REPLICATE_CONSUMER = `#!lua flags=allow-oom
local guessed, key, group, consumer, from, count = unpack(ARGV)
local found = {}
local function has(list, name)
  for _, item in ipairs(list) do if item[2] == name then return item end end
end
for database in string.gmatch(redis.call('INFO', 'keyspace'), 'db(%d+):') do
  redis.call('SELECT', database)
  local own = redis.call('TYPE', key).ok == 'stream' and has(redis.call('XINFO', 'GROUPS', key), group)
    and has(redis.call('XINFO', 'CONSUMERS', key, group), consumer)
  if own and from then
    for _, entry in ipairs(redis.pcall('XPENDING', key, group, '(' .. from, '+', count, consumer)) do
      local id, _, idle, deliveries = unpack(entry)
      if deliveries > 1 and #redis.call('XRANGE', key, id, id) > 0 then
        redis.call('XCLAIM', key, group, consumer, 0, id, 'IDLE', idle, 'RETRYCOUNT', deliveries, 'JUSTID')
        found[database] = 1
      end
    end
  elseif own then
    found[database] = 1
    if own[4] == 0 then
      redis.set_repl(redis.REPL_NONE)
      redis.call('XGROUP', 'DELCONSUMER', key, group, consumer)
      redis.set_repl(redis.REPL_ALL)
      redis.call('XGROUP', 'CREATECONSUMER', key, group, consumer)
    end
  end
end
return found[guessed]`;

/** The arguments of REPLICATE_CONSUMER, as Latin-1. */
type Guess = readonly [database: string, key: string, group: string, consumer: string, ...delivery: string[]];

export class ConsumerWatch {
  /** The effects that `see` must get. */
  static readonly NAMES = ['xgroup', 'rename', 'renamenx', 'copy', 'move', 'restore', 'swapdb'];
  /** By an id that is made of the guess and its connection. */
  readonly #open = new Map<string, { readonly guess: Guess; tries: number }>();
  /** Consumers that are replicated, so that their further requests cost nothing. */
  readonly #settled = new Map<string, Guess>();
  /** The keys of those. */
  readonly #keys = new Set<string>();
  /** The guesses of the last `repair`, whose streams may have been copied just before it. */
  #asked: readonly Guess[] = [];
  #connections = 0;

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** The keys of the open guesses. */
  get streams(): readonly string[] {
    return [...this.#open.values()].map(({ guess: [, key] }) => key);
  }

  /**
   * Returns a function that must see all requests of one connection. That returns true if they may lead to consumers that
   * cannot be guessed, now or later.
   */
  watch(): (requests: Buffer) => boolean {
    const connection = this.#connections++;
    let rest = '';
    let database = '0';
    /** Returns false if a part of the request is still to come. */
    const guess = (name: string, words: readonly string[] | null): boolean => {
      if (words === null) return false;
      if (name === 'select') database = words[0] ?? database;
      else if (name !== 'function') for (const one of guessesIn(database, name, words)) this.#add(connection, one);
      return true;
    };
    return (requests) => {
      const text = rest + requests.toString('latin1');
      const seen = rest.length;
      rest = requests.length < OVERLAP && text.endsWith('\n') ? '' : text.slice(-OVERLAP);
      // Only values that pose as requests can declare more words. Each would have the same words read again.
      let wordsLeft = OVERLAP + text.length / 4;
      let isHidden = false;
      for (let match = REQUEST.exec(text); match !== null; match = REQUEST.exec(text)) {
        const count = Number(match[1]);
        const name = match[2]?.toLowerCase();
        const end = REQUEST.lastIndex;
        isHidden ||= hides(name, text, end, seen);
        if (name === undefined || count > wordsLeft) continue;
        wordsLeft -= count;
        if (!guess(name, wordsAt(text, end, count - 1))) rest = text.slice(-OVERLAP);
      }
      return isHidden;
    };
  }

  /** The server has executed this command, so one look at its consumer is enough. */
  executed(database: string, name: string, words: readonly string[]): void {
    for (const guess of guessesIn(database, name, words)) {
      const id = JSON.stringify([MONITORED, guess]);
      if (!this.#settled.has(id)) this.#open.set(id, { guess: JSON.parse(id)[1], tries: 1 });
    }
  }

  see(effect: Effect): void {
    if (['rename', 'renamenx', 'copy'].includes(effect.name)) this.#follow(effect);
    if (this.#keys.size > 0 && ConsumerWatch.NAMES.includes(effect.name)) this.#reopen(effect);
  }

  /** A consumer that is not replicated yet goes with its stream. */
  #follow({ words }: Effect): void {
    if (this.isEmpty && this.#asked.length === 0) return;
    const [from, to = ''] = words.slice(0, 2).map((word) => word.toString('latin1'));
    for (const [database, key, ...rest] of [...this.#asked, ...[...this.#open.values()].map(({ guess }) => guess)])
      if (key === from && key !== to) this.#add(NO_CONNECTION, [database, to, ...rest]);
  }

  /** A consumer that was removed, or whose stream was replaced, may have been made again by a request that has passed already. */
  #reopen({ name, words }: Effect): void {
    if (name === 'xgroup' && !['create', 'delconsumer'].includes(keyword(words[0]))) return;
    const key = words[name === 'move' || name === 'restore' ? 0 : 1]?.toString('latin1') ?? '';
    if (name !== 'swapdb' && !this.#keys.delete(key)) return;
    for (const [id, guess] of this.#settled) {
      if (name !== 'swapdb' && guess[1] !== key) continue;
      this.#settled.delete(id);
      this.#open.set(id, { guess, tries: TRIES });
    }
  }

  /** `call` sends a command to the leader's server. */
  async repair(call: (bytes: Buffer) => Promise<unknown>): Promise<void> {
    if (this.#settled.size > MAX_GUESSES) {
      this.#settled.clear();
      this.#keys.clear();
    }
    this.#asked = [...this.#open.values()].map(({ guess }) => guess);
    const asked = [...this.#open].map(async ([id, open]) => {
      const { guess } = open;
      const words = guess.map((word) => Buffer.from(word, 'latin1'));
      const isFound = (await call(command('EVAL', REPLICATE_CONSUMER, '0', ...words))) === 1;
      if (isFound && guess.length === 4) {
        this.#settled.set(id, guess);
        this.#keys.add(guess[1]);
      }
      if ((isFound || --open.tries === 0) && this.#open.get(id) === open) this.#open.delete(id);
    });
    await Promise.all(asked);
  }

  #add(connection: number, guess: Guess): void {
    const id = JSON.stringify([connection, guess]);
    // The copy lets go of the chunk from which the words were cut.
    if (!this.#settled.has(id) && this.#open.size < MAX_GUESSES && id.length < 4 * OVERLAP)
      this.#open.set(id, { guess: JSON.parse(id)[1], tries: TRIES });
  }
}

/** Whether a match of REQUEST that ends at `end` may hide a command. The first `seen` characters were checked with the last chunk. */
function hides(name: string | undefined, text: string, end: number, seen: number): boolean {
  if (name === undefined) return end > seen;
  RESTORES_LIBRARY.lastIndex = end;
  return name === 'function' && RESTORES_LIBRARY.test(text);
}

/** Null if there are not so many words. */
function wordsAt(text: string, start: number, count: number): readonly string[] | null {
  const header = /\$(\d{1,4})\r\n/y;
  header.lastIndex = start;
  const words: string[] = [];
  while (words.length < count) {
    const end = Number(header.exec(text)?.[1]) + header.lastIndex;
    if (!(end <= text.length)) return null;
    words.push(text.slice(header.lastIndex, end));
    header.lastIndex = end + 2;
  }
  return words;
}

function guessesIn(database: string, name: string, words: readonly string[]): readonly Guess[] {
  const [first = '', second = '', third = ''] = words;
  if (name.toLowerCase() !== 'xreadgroup') return [[database, first, second, third]];
  const options = new Map<string, readonly string[]>();
  let position = 0;
  for (let option = ''; option !== 'streams' && position < words.length; ) {
    option = (words[position++] as string).toLowerCase();
    const width = option === 'group' ? 2 : Number(option !== 'noack' && option !== 'streams');
    options.set(option, words.slice(position, position + width));
    position += width;
  }
  const [group = '', consumer = ''] = options.get('group') ?? [];
  const count = Number(options.get('count')?.[0]);
  const streams = Math.floor((words.length - position) / 2);
  return words.slice(position, position + streams).flatMap((key, stream): readonly Guess[] => {
    const from = words[position + streams + stream] as string;
    const delivery: Guess = [
      database,
      key,
      group,
      consumer,
      from,
      `${count > 0 ? count + CLAIMED_MEANWHILE : Number.MAX_SAFE_INTEGER}`,
    ];
    return from === '>' ? [[database, key, group, consumer]] : [[database, key, group, consumer], delivery];
  });
}
