/** Compares a follower's Redis server with the digests that the leader has logged. */
import { systemClock } from '../../../base/clock.ts';
import { command } from '../../resp/encode-command.ts';
import type { Control } from '../process/control.ts';
import type { Check } from '../replication/entries.ts';
import { DIGEST_SCRIPT } from './digest-script.ts';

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

/** A worker that replays the log need not stop for such a check. */
export const isOutdated = ({ horizon }: Check): boolean => systemClock.wallMillis() >= horizon;

/**
 * The server must have executed the effects before the check, and no others. Resolves with what differs; with null if nothing
 * does, or if it is too late to tell. Rejects if the server refuses or is gone.
 */
export async function verify(control: Control, { horizon, body }: Check): Promise<string | null> {
  return (await control.retry(command('EVAL_RO', VERIFY_SCRIPT, '0', `${horizon}`, body))) as string | null;
}
