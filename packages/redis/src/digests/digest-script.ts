/**
 * The Lua functions with which every Redis server of a cluster computes digests (short hashes) of its data.
 * state-hashes.ts builds its scripts on them, to compare the learners' data with the leader's. One digest covers one
 * "slice", which is a limited part of one key's value, such as a range of a list. The functions read values with
 * ordinary commands, so a digest does not depend on internal encodings or on the Redis version.
 *
 * A "probe" names a slice, as `[key, type, count, at]`:
 * - `count` is the maximum number of elements to read. With 0, only the key's type and expiry are read.
 * - `at` says where the slice is, and is `false` for the first slice. Its form depends on the type. For a list, it is
 *   an index. For a set that is too large to read whole, it lists the members to read.
 *
 * The slices of a value such as a list go from its end to its beginning. Reading forwards might never finish while
 * clients keep appending.
 *
 * Every Redis server, even a replica, hides keys that have expired by its own clock. So two servers can disagree about
 * a key that is about to expire. To prevent this, the leader picks a time in the near future, `horizon`. On all
 * servers, whatever expires by that time counts as absent. A digest is valid only if it was computed before `horizon`,
 * because a server may afterwards hide further keys.
 */
export const DIGEST_SCRIPT = String.raw`#!lua flags=no-writes,allow-stale
local call = redis.call
local STRING_BYTES_PER_ELEMENT, MAX_HASHED_BYTES = 256, 1048576
local horizon
local work = 0 -- an estimate of the microseconds spent so far

local function now()
  local time = call('TIME')
  return time[1] * 1000 + time[2] / 1000
end

-- The worker decodes replies as UTF-8, which would damage binary data. So each byte is encoded as one UTF-8 character.
local function asText(bytes)
  return (bytes:gsub('[\128-\255]', function(char)
    local byte = char:byte()
    return string.char(192 + math.floor(byte / 64), 128 + byte % 64)
  end))
end

-- How many keys each database has, such as '0=12 3=1'. Expired keys count until the primary deletes them.
local function sizesIn(info)
  local sizes = {}
  for database, keys in info:gmatch('\ndb(%d+):keys=([1-9]%d*)') do sizes[#sizes + 1] = database .. '=' .. keys end
  return table.concat(sizes, ' ')
end

local function flatten(value, parts)
  if type(value) == 'table' and not value.ok then
    parts[#parts + 1] = '*' .. #value
    for _, item in ipairs(value) do flatten(item, parts) end
  else
    local text = type(value) == 'table' and value.ok or tostring(value)
    work = work + 1 + #text / 128
    parts[#parts + 1] = #text .. ':' .. text:sub(1, MAX_HASHED_BYTES)
  end
  return parts
end

local function digest(value)
  return redis.sha1hex(table.concat(flatten(value, {}))):sub(1, 10)
end

local function unordered(items)
  local sum = 0
  for _, item in ipairs(items) do sum = sum + tonumber(digest(item), 16) end
  return string.format('%.0f', sum)
end

local function record(list)
  local fields = {}
  for i = 1, #list, 2 do fields[list[i]] = list[i + 1] end
  return fields
end

local function isLasting(expiry) return expiry == -1 or expiry > horizon end

local SIZES = {
  string = 'STRLEN', list = 'LLEN', set = 'SCARD', hash = 'HLEN', zset = 'ZCARD', stream = 'XLEN',
  vectorset = 'VCARD', array = 'ARCOUNT',
}

-- Returns a key's type, expiry and size. They are cached, because reading a hash can change them: a primary then
-- deletes the hash's expired fields.
local heads = {}
local function headOf(key)
  if not heads[key] then
    local kind, expiry = call('TYPE', key).ok, call('PEXPIRETIME', key)
    if not isLasting(expiry) then kind = 'none' end
    heads[key] = { kind = kind, expiry = expiry, size = SIZES[kind] and call(SIZES[kind], key) or 0 }
    work = work + 6 + #key / 16
  end
  return heads[key]
end

-- One function for each type. Each returns the contents of a slice, and the position of the next slice.
local readers = {}

local function backwards(size, count, at)
  local last = at or size - 1
  local first = math.max(0, last - count + 1)
  return first, last, first > 0 and first - 1
end

function readers.string(key, size, count, at)
  local first, last, after = backwards(size, count * STRING_BYTES_PER_ELEMENT, at)
  return { size, call('GETRANGE', key, first, last) }, after
end

function readers.list(key, size, count, at)
  local first, last, after = backwards(size, count, at)
  return { size, call('LRANGE', key, first, last) }, after
end

function readers.zset(key, size, count, at)
  local first, last, after = backwards(size, count, at)
  local items = call('ZRANGE', key, first, last, 'WITHSCORES')
  -- Normalize the scores. Redis versions print them differently, and only some encodings keep the sign of a zero.
  for i = 2, #items, 2 do
    local score = tonumber(items[i])
    items[i] = score == 0 and '0' or string.format('%.17g', score)
  end
  return { size, items }, after
end

-- Sets and hashes have no order, so a slice cannot be a range. A small one is read whole. For a large one, the probe
-- lists the names of the members to read.
function readers.set(key, size, count, names)
  if names then return { size, #names > 0 and call('SMISMEMBER', key, unpack(names)) } end
  return size <= count and unordered(call('SMEMBERS', key))
end

local function lastingFields(key, names)
  if #names == 0 then return {} end
  -- Older servers do not have this command. It then fails, and the fields count as having no expiry.
  local expiries = redis.pcall('HPEXPIRETIME', key, 'FIELDS', #names, unpack(names))
  local fields = {}
  for i, value in ipairs(call('HMGET', key, unpack(names))) do
    local expiry = expiries[i] or -1
    if value and isLasting(expiry) then fields[#fields + 1] = { names[i], value, expiry } end
  end
  return fields
end

function readers.hash(key, size, count, names)
  if names then return { size, lastingFields(key, names) } end
  return size <= count and unordered(lastingFields(key, call('HKEYS', key)))
end

-- Reads first the stream's entries, then each group with its pending entries. Delivery times, delivery counts and the
-- count of entries read are left out, because they differ between servers in normal use.
function readers.stream(key, size, count, at)
  local position, from = unpack(at or { 0, '+' })
  if position == 0 then
    local entries, info = call('XREVRANGE', key, from, '-', 'COUNT', count), record(call('XINFO', 'STREAM', key))
    local after = #entries == count and { 0, '(' .. entries[count][1] } or info.groups > 0 and { 1, '-' }
    return { size, info['last-generated-id'], info['entries-added'], info.groups, entries }, after
  end
  local groups = call('XINFO', 'GROUPS', key)
  work = work + 4 * #groups
  local group, consumers = record(groups[position]), {}
  if from == '-' then
    for i, consumer in ipairs(call('XINFO', 'CONSUMERS', key, group.name)) do consumers[i] = record(consumer).name end
  end
  local pending = call('XPENDING', key, group.name, from, '+', count)
  for i, entry in ipairs(pending) do pending[i] = { entry[1], entry[2] } end
  local after = #pending == count and { position, '(' .. pending[count][1] } or position < #groups and { position + 1, '-' }
  return { group.name, group['last-delivered-id'], consumers, pending }, after
end

function readers.vectorset(key, size, count, at)
  local items = call('VRANGE', key, at or '-', '+', count)
  local after = #items == count and '(' .. items[count]
  for i, name in ipairs(items) do items[i] = { name, call('VEMB', key, name, 'RAW'), call('VGETATTR', key, name) } end
  return { size, items }, after
end

function readers.array(key, size, count, at)
  local first = at or '0'
  -- 9007199254740991 is 2^53 - 1. Lua cannot represent larger indexes exactly.
  local items = call('ARSCAN', key, first, '9007199254740991', 'LIMIT', count)
  local last = items[#items]
  local isFull = type(last) == 'table' and #items == count
  return { size, items }, isFull and string.format('%.0f', last[1] + 1)
end

-- Returns the digest, and where the next slice is. Returns nil if the server cannot read the slice.
local function digestOf(probe)
  local key, kind, count, at = unpack(probe)
  local head = headOf(key)
  if head.kind == 'none' then return '' end
  if head.kind ~= kind or count == 0 then return digest({ head.kind, head.expiry }) end
  local isRead, contents, after = pcall(readers[kind], key, head.size, count, at)
  if not isRead then return nil end
  -- If all fields of a hash count as absent, so does the key, because Redis deletes a hash with its last field.
  if kind == 'hash' and contents == '0' then return '' end
  return digest({ kind, head.expiry, contents }), after
end
`;
