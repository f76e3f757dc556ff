/**
 * Replicates two changes to Redis streams that Redis leaves out of its replication stream: the creation of a consumer
 * by a command that returns no entries, and the higher delivery count of an entry that is delivered again.
 *
 * The leader scans the raw bytes of client requests for commands that can cause these changes. Each match is a "guess"
 * at a stream, group and consumer. For each guess, a script looks at what the leader's server really holds, and
 * rewrites it with commands that Redis does replicate. A wrong guess, such as a value that resembles a request, changes
 * no data.
 *
 * Commands in scripts and inline requests cannot be found this way. command-monitor.ts reports them instead.
 */
import { command } from '../../resp/encode.ts';
import { type Effect, keyword } from './effect-scan.ts';

/** The commands that can create a consumer. */
export const CONSUMING = ['xreadgroup', 'xautoclaim', 'xclaim'];
/** Matches the name of a consuming command anywhere, for example in a script or among a script's arguments. */
export const MENTION = new RegExp(String.raw`\b(?:${CONSUMING.join('|')})\b`, 'i');
/** Matches the start of a relevant request, and captures its word count and name. Also matches a bare MENTION. */
const REQUEST = new RegExp(
  String.raw`\*(\d{1,3})\r\n\$\d\d?\r\n(${CONSUMING.join('|')}|select|function)(?:\r\n|\r?$)|${MENTION.source}`,
  'gi',
);
/**
 * Matches the rest of a `FUNCTION RESTORE` request. Its code is compressed, so it may call any command unseen. A
 * payload of 10 bytes is excluded, because it holds no library.
 */
const RESTORES_LIBRARY = /\$7\r\nrestore\r\n\$(?!10\r)\d+\r/iy;
/**
 * This many bytes at the end of a chunk are scanned again with the next chunk, because a request may span both. A short
 * chunk that ends with a complete line is not kept, unless its last request is incomplete.
 */
const OVERLAP = 1024;
/** How many calls of `repair` try a guess before it is dropped. The server may not have executed the request yet. */
const TRIES = 8;
const MAX_GUESSES = 10_000;
/** These two stand in for the connection number of a guess that comes from a renamed key, or from `MONITOR`. */
const NO_CONNECTION = -1;
const MONITORED = -2;
/**
 * How many extra pending entries to examine for a repeated delivery. The consumer may since have claimed entries that
 * sort before the delivered ones.
 */
const CLAIMED_MEANWHILE = 32;

/**
 * Makes the leader's server replicate one consumer, or the delivery counts of its pending entries. ARGV holds the
 * database, key, group and consumer. For a repeated delivery it also holds the id after which the delivery began, and a
 * count. The database may be guessed wrongly, so the script searches all databases. It returns 1 if the guessed
 * database had something to replicate.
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

/** The arguments of REPLICATE_CONSUMER, as Latin-1 strings. */
type Guess = readonly [database: string, key: string, group: string, consumer: string, ...delivery: string[]];

export class ConsumerWatch {
  /** The names of the replicated commands that must be passed to `see`. */
  static readonly NAMES = ['xgroup', 'rename', 'renamenx', 'copy', 'move', 'restore', 'swapdb'];
  /** The guesses that still need a repair, by an id made of the guess and the number of its connection. */
  readonly #open = new Map<string, { readonly guess: Guess; tries: number }>();
  /**
   * The guesses whose consumers are known to be replicated, by the same id. Further requests for them need no repair.
   */
  readonly #settled = new Map<string, Guess>();
  /** The stream keys of the guesses in `#settled`. */
  readonly #keys = new Set<string>();
  /**
   * The guesses of the last call of `repair`. A client may have copied or renamed their streams just before the repair
   * ran.
   */
  #asked: readonly Guess[] = [];
  #connections = 0;

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** The stream keys of the guesses that still need a repair. */
  get streams(): readonly string[] {
    return [...this.#open.values()].map(({ guess: [, key] }) => key);
  }

  /**
   * Returns a function that must be given all request bytes of one connection, and that records guesses from them. The
   * function returns true if the bytes may run consuming commands that it cannot parse, now or later, as a script does.
   */
  watch(): (requests: Buffer) => boolean {
    const connection = this.#connections++;
    let rest = '';
    let database = '0';
    /** Records the guesses of one request. Returns false if the request is incomplete. */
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
      // Bound the work for one chunk. Real requests cannot declare more words than this. Values that imitate requests
      // can, and each would make the scan read the same words again.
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

  /** Records a command that `MONITOR` has reported. The server has already executed it, so one try is enough. */
  executed(database: string, name: string, words: readonly string[]): void {
    for (const guess of guessesIn(database, name, words)) {
      const id = JSON.stringify([MONITORED, guess]);
      if (!this.#settled.has(id)) this.#open.set(id, { guess: JSON.parse(id)[1], tries: 1 });
    }
  }

  /** Updates the guesses for a command from the replication stream that moves, replaces or removes consumers. */
  see(effect: Effect): void {
    if (['rename', 'renamenx', 'copy'].includes(effect.name)) this.#follow(effect);
    if (this.#keys.size > 0 && ConsumerWatch.NAMES.includes(effect.name)) this.#reopen(effect);
  }

  /**
   * Repeats the guesses for a renamed or copied stream under its new key, because unreplicated consumers move with it.
   */
  #follow({ words }: Effect): void {
    if (this.isEmpty && this.#asked.length === 0) return;
    const [from, to = ''] = words.slice(0, 2).map((word) => word.toString('latin1'));
    for (const [database, key, ...rest] of [...this.#asked, ...[...this.#open.values()].map(({ guess }) => guess)])
      if (key === from && key !== to) this.#add(NO_CONNECTION, [database, to, ...rest]);
  }

  /**
   * Reopens the settled guesses for a stream that was replaced or has lost a consumer. A request that was skipped as
   * settled may have created the consumer again.
   */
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

  /** Runs REPLICATE_CONSUMER for every open guess. `call` sends a command to the leader's server. */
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
    // Store a copy of the guess, parsed from the id. The original words are slices that would keep their whole chunk
    // alive.
    if (!this.#settled.has(id) && this.#open.size < MAX_GUESSES && id.length < 4 * OVERLAP)
      this.#open.set(id, { guess: JSON.parse(id)[1], tries: TRIES });
  }
}

/**
 * Returns whether a match of REQUEST that ends at `end` may stand for a consuming command that cannot be parsed. The
 * first `seen` characters of `text` were already checked with the previous chunk.
 */
function hides(name: string | undefined, text: string, end: number, seen: number): boolean {
  if (name === undefined) return end > seen;
  RESTORES_LIBRARY.lastIndex = end;
  return name === 'function' && RESTORES_LIBRARY.test(text);
}

/** Parses `count` bulk strings from position `start` of `text`. Returns null if fewer are there. */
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

/** Returns the guesses for one consuming command. `words` are its arguments. */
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
