/**
 * Computes and compares the state hashes of the Redis engine. The worker decides when to do so, and acts on a
 * difference.
 *
 * Hashing all keys in one call would block the Redis server. So the leader walks its keys in short steps. Each step
 * reads some "slices", which are parts of a key's value (see digest-script.ts). The digests of these slices form a
 * "check", which describes the data at one byte offset of the server's replication stream.
 *
 * The log holds the commands of that stream, which are called "effects". The leader logs the check as a state hash,
 * right after the last effect before the check's offset. When a learner reaches the state hash, its server computes
 * the digests of the same slices and compares them with the check.
 */

import { MAX_STATE_HASH_BYTES, resp, systemClock } from 'scriptorium/service';
import type { CommitBarrier } from '../commit-barrier.ts';
import type { Control } from '../process/control.ts';
import { setIdleTimer } from '../timers.ts';
import { DIGEST_SCRIPT } from './digest-script.ts';

/**
 * How long a check stays valid. The end of this time is the check's "horizon". Keys and fields that expire before the
 * horizon are not compared, because the servers might disagree on whether they still exist.
 */
const VALID_MILLIS = 10_000;

/** The leader's script for one step. ARGV[1] is the position of the walk as JSON, or empty for the first step. */
const STEP_SCRIPT = `${DIGEST_SCRIPT}
local MAX_WORK, MAX_COUNT, SLICE_BYTES, MAX_NAME_BYTES = 2000, 256, 65536, 4096
local began = now()
horizon = math.floor(began) + ${VALID_MILLIS}

-- Read the offset and the key counts first. Reading keys can delete expired ones, which would change both.
local info = call('INFO', 'replication', 'keyspace')
local offset = tonumber(info:match('master_repl_offset:(%d+)'))
local sizes = sizesIn(info)

-- The position of the walk. cursor: the SCAN cursor, or false when the scan is complete. keys: the unfinished keys of
-- the last SCAN reply. kind, at: the type of the last of those keys, and the position of its next slice.
local walk = ARGV[1] == '' and { database = 0, cursor = '0', keys = {} } or cjson.decode(ARGV[1])
local database, probes, digests = walk.database, {}, {}
call('SELECT', database)

-- Returns the names in items that are short enough to be logged.
local function short(items, stride)
  local names = {}
  for i = 1, #items, stride do
    if #items[i] <= MAX_NAME_BYTES then names[#names + 1] = items[i] end
    work = work + 1 + #items[i] / 128
  end
  return names
end

local function countFor(key, head)
  if not readers[head.kind] then return 0 end
  if head.kind == 'string' then return MAX_COUNT end
  local bytes = call('MEMORY', 'USAGE', key) or 1
  return math.max(1, math.min(MAX_COUNT, math.floor(SLICE_BYTES * math.max(1, head.size) / bytes)))
end

-- Adds the next slice of a key to the check. Returns the position of the following slice, if there is one.
local function probeNext(key, at)
  local head = headOf(key)
  local count, cursor = countFor(key, head), nil
  local scan = ({ set = 'SSCAN', hash = 'HSCAN' })[head.kind]
  if scan and head.size > count then
    local reply = call(scan, key, at or '0', 'COUNT', count)
    at, cursor = short(reply[2], scan == 'HSCAN' and 2 or 1), reply[1] ~= '0' and reply[1]
    for _, name in ipairs(at) do work = work + #name / 16 end
  elseif scan then
    at, count = false, MAX_COUNT
  end
  local probe = { key, head.kind, count, at }
  local found, after = digestOf(probe)
  if not found then
    probe[3] = 0
    found = digestOf(probe)
  end
  work = work + #key / 16
  probes[#probes + 1], digests[#digests + 1] = probe, found
  return cursor or after
end

while work < MAX_WORK and (walk.cursor or #walk.keys > 0) do
  local key = walk.keys[#walk.keys]
  if key then
    local kind = headOf(key).kind
    walk.at, walk.kind = probeNext(key, kind == walk.kind and walk.at or false), kind
    if not walk.at then walk.keys[#walk.keys] = nil end
  else
    local reply = call('SCAN', walk.cursor, 'COUNT', 32)
    walk.cursor, walk.keys = reply[1] ~= '0' and reply[1], short(reply[2], 1)
    work = work + 10
  end
end

if not walk.cursor and #walk.keys == 0 then
  walk = nil
  for number in sizes:gmatch('(%d+)=') do
    if not walk and tonumber(number) > database then walk = { database = tonumber(number), cursor = '0', keys = {} } end
  end
end

local check = cjson.encode({ sizes = sizes, database = database, probes = probes, digests = digests })
local millis = math.min(now() - began, work / 400) -- on a busy machine, other processes inflate the elapsed time
return { offset, horizon, asText(check), walk and asText(cjson.encode(walk)) or '', math.ceil(millis) }
`;

/** The digests that a server's data must have at one offset of the replication stream. */
export interface Check {
  /** The time after which the check is no longer valid, in milliseconds since 1970. */
  readonly horizon: number;
  /** The slices, their digests and the key counts, as JSON. Its strings may hold any bytes, not only UTF-8. */
  readonly payload: Uint8Array;
}

const HORIZON_BYTES = 6;

export function encodeCheck({ horizon, payload }: Check): Buffer {
  const header = Buffer.alloc(HORIZON_BYTES);
  header.writeUIntLE(horizon, 0, HORIZON_BYTES);
  return Buffer.concat([header, payload]);
}

export function decodeCheck(hashes: Uint8Array): Check {
  const horizon = hashes.subarray(0, HORIZON_BYTES).reduceRight((sum, byte) => sum * 256 + byte, 0);
  return { horizon, payload: hashes.subarray(HORIZON_BYTES) };
}

export interface Step {
  /** The offset in the replication stream at which `check` was computed. */
  readonly offset: number;
  readonly check: Check;
  /** The position at which the next step continues. Empty if the walk is complete. */
  readonly next: Uint8Array;
  /** How long the step kept the server busy. */
  readonly millis: number;
}

/** Returns the check without the slices of `keys`. The key names are Latin-1 strings. */
export function without(check: Check, keys: ReadonlySet<string>): Check {
  if (keys.size === 0) return check;
  const parsed: { probes: [key: string][]; digests: string[] } = JSON.parse(
    Buffer.from(check.payload).toString('latin1'),
  );
  if (!Array.isArray(parsed.probes)) return check; // Lua writes an empty list as an object
  const isKept = parsed.probes.map(([key]) => !keys.has(key));
  const probes = parsed.probes.filter((_, position) => isKept[position]);
  const digests = parsed.digests.filter((_, position) => isKept[position]);
  return { ...check, payload: Buffer.from(JSON.stringify({ ...parsed, probes, digests }), 'latin1') };
}

/**
 * Runs one step of the walk on the leader's server. Rejects if the server refuses or is gone.
 * @param from - The previous step's `next`, or empty for the first step.
 */
export async function takeStep(control: Control, from: Uint8Array): Promise<Step> {
  const reply = await control.retry(resp.command('EVAL_RO', STEP_SCRIPT, '0', from));
  const [offset, horizon, payload, next, millis] = reply as [number, number, string, string, number];
  return {
    offset,
    check: { horizon, payload: Buffer.from(payload, 'latin1') },
    next: Buffer.from(next, 'latin1'),
    millis,
  };
}

/**
 * Limits on the speed of the walk, which pauses between steps to stay within them. The steps take at most TIME_SHARE of
 * the server's time, and their checks add at most BYTES_PER_MILLI bytes per millisecond to the log.
 */
const TIME_SHARE = 1 / 50;
const BYTES_PER_MILLI = 64;

/**
 * Logs checks that cover all the leader's keys, slowly enough that clients do not notice. Resolves when the last check
 * is committed. Never settles if `barrier` is closed before that. Rejects if the server refuses or is gone.
 *
 * @param unrepaired - Returns the keys to leave out, because they are expected to differ on learners. A few Redis
 *   commands have effects that do not reproduce the leader's data. A key that such a command has changed differs until
 *   exactness/repair.ts has replicated it again.
 */
export function logStateHashes(
  control: Control,
  barrier: CommitBarrier,
  unrepaired: () => ReadonlySet<string>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const stepFrom = (from: Uint8Array): void => {
      let goOn = (): void => {};
      barrier.mark({
        make: async () => {
          const step = await takeStep(control, from).catch(reject);
          if (step === undefined) return null;
          const { offset, check, next, millis } = step;
          const pauseMillis = Math.max(millis / TIME_SHARE, check.payload.length / BYTES_PER_MILLI);
          goOn = () => setIdleTimer(pauseMillis, next.length > 0 ? () => stepFrom(next) : resolve);
          const stateHash = (): Uint8Array | null => {
            const bytes = encodeCheck(without(check, unrepaired()));
            return bytes.length <= MAX_STATE_HASH_BYTES ? bytes : null; // skip a check with too many long names
          };
          return { offset, stateHash };
        },
        reached: () => goOn(),
      });
    };
    stepFrom(new Uint8Array(0));
  });
}

/** A learner's script for one check. Its arguments are the horizon and the payload. */
const VERIFY_SCRIPT = `${DIGEST_SCRIPT}
horizon = tonumber(ARGV[1])
local check = cjson.decode(ARGV[2])

local function difference()
  call('SELECT', check.database)
  for i, probe in ipairs(check.probes) do
    if digestOf(probe) ~= check.digests[i] then
      return 'the key ' .. cjson.encode(probe[1]:sub(1, 200)) .. ' in database ' .. check.database
    end
  end
  local sizes = sizesIn(call('INFO', 'keyspace'))
  return sizes ~= check.sizes and 'the numbers of keys by database (' .. sizes .. ' instead of ' .. check.sizes .. ')'
end

local found = difference()
return found and now() < horizon and asText(found)
`;

/** Returns whether a check is too old to verify. Most checks are too old when a worker replays the log. */
export const isOutdated = ({ horizon }: Check): boolean => systemClock.wallMillis() >= horizon;

/**
 * Compares a learner's Redis server with a check that the leader has logged. The server must have executed exactly the
 * effects before the check. Resolves with a description of the difference, or with null if there is none or the check
 * has expired. Rejects if the server refuses or is gone.
 */
export async function verify(control: Control, { horizon, payload }: Check): Promise<string | null> {
  return (await control.retry(resp.command('EVAL_RO', VERIFY_SCRIPT, '0', `${horizon}`, payload))) as string | null;
}
