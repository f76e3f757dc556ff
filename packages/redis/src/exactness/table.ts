/**
 * Lists which Redis write commands are replicated exactly. A command is exact if replaying what it adds to the
 * replication stream, at any later time, gives the same data as on the leader. The table has three lists of rows:
 * `EXACT`, `GUARDED` and `REFUSED`. A write command that is in neither of the first two is refused (policy.ts).
 *
 * docs/commands.md shows this table, and test/e2e/differential.test.ts tests it.
 */

type Product = 'redis' | 'valkey';

/** The workarounds with which the worker makes a command exact. repair.ts and rewriter.ts implement them. */
export type Guard = 'field-expiry' | 'idempotent-add' | 'sort' | 'trim' | 'empty-node' | 'consumers';

/** For each product, the first version to which a row applies. If a product is not listed, the row never applies. */
export type Since = Readonly<Partial<Record<Product, string>>>;

interface Row {
  readonly since: Since;
  /** Names in lower case, with spaces between them. A subcommand is written as in `xgroup|create`. */
  readonly commands: string;
}

export interface GuardedRow extends Row {
  readonly guard: Guard;
  readonly defect: string;
}

export interface RefusedRow extends Row {
  readonly reason: string;
}

const ALL: Since = { redis: '7.0', valkey: '7.2' };

/** Commands that are exact as the server replicates them, except for the cases that GUARDED lists. */
export const EXACT: readonly Row[] = [
  {
    since: ALL,
    commands: `append bitop blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin copy decr decrby del expire
      expireat flushall flushdb function|delete function|flush function|load function|restore geoadd georadius
      georadiusbymember geosearchstore getdel getex getset hdel hincrby hincrbyfloat hmset hset hsetnx incr incrby
      incrbyfloat linsert lmove lmpop lpop lpush lpushx lrem lset ltrim migrate move mset msetnx persist pexpire
      pexpireat pfadd pfdebug pfmerge psetex rename renamenx restore restore-asking rpop rpoplpush rpush rpushx sadd
      sdiffstore set setbit setex setnx setrange sinterstore smove spop srem sunionstore swapdb unlink xack xadd xdel
      xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid xsetid xtrim zadd zdiffstore
      zincrby zinterstore zmpop zpopmax zpopmin zrangestore zrem zremrangebylex zremrangebyrank zremrangebyscore
      zunionstore`,
  },
  { since: { redis: '7.4', valkey: '9.0' }, commands: 'hexpire hexpireat hpersist hpexpire hpexpireat' },
  { since: { redis: '8.0', valkey: '9.0' }, commands: 'hgetdel hgetex hsetex' },
  { since: { redis: '8.0' }, commands: 'vrem vsetattr' },
  { since: { redis: '8.2' }, commands: 'xackdel' },
  { since: { redis: '8.4' }, commands: 'delex' },
  { since: { redis: '8.4', valkey: '9.1' }, commands: 'msetex' },
  { since: { redis: '8.6' }, commands: 'xcfgset' },
  { since: { redis: '8.8' }, commands: 'ardel ardelrange arinsert armset arring arseek arset increx xnack' },
  { since: { valkey: '9.0' }, commands: 'delifeq' },
];

/** Commands that are exact only with a workaround. `defect` says what would go wrong without it. */
export const GUARDED: readonly GuardedRow[] = [
  {
    since: ALL,
    // With `ALPHA`, Redis 8.8 and Valkey 9.1 order equal weights by a hash table, whose seed differs in each process.
    commands: 'sort',
    guard: 'sort',
    defect: 'With `BY` and `STORE`, each server orders equal weights in its own way.',
  },
  {
    since: ALL,
    commands: 'xautoclaim xclaim xreadgroup',
    guard: 'consumers',
    defect: 'A new consumer that gets nothing is not replicated, nor is the count of a repeated delivery.',
  },
  {
    since: { redis: '7.4' },
    commands: 'hgetex hpersist',
    guard: 'field-expiry',
    defect: "A field is not made persistent if its time has passed by the replayer's clock.",
  },
  {
    since: { redis: '8.2' },
    commands: 'xadd xtrim',
    guard: 'trim',
    defect: 'With `DELREF` or `ACKED`, an approximate trim is replicated with another threshold.',
  },
  {
    since: { redis: '8.2' },
    commands: 'xadd xtrim',
    guard: 'empty-node',
    defect: 'With `MINID`, a trim can leave an empty node, with which Redis 8.8 loads no snapshot.',
  },
  {
    since: { redis: '8.6' },
    commands: 'xadd',
    guard: 'idempotent-add',
    defect: "With `IDMP` or `IDMPAUTO`, the replayer's clock decides again what is a duplicate.",
  },
];

/** Commands that are known to be inexact and have no workaround. Clients get `reason` in the error reply. */
export const REFUSED: readonly RefusedRow[] = [
  {
    since: ALL,
    // Redis 8.8 lengthens the string before it finds the overflow.
    commands: 'bitfield',
    reason: 'with OVERFLOW FAIL, the growth of a string is not replicated if all writes fail',
  },
  { since: { redis: '8.0' }, commands: 'vadd', reason: 'a change to an element that exists is not replicated' },
  {
    since: { redis: '8.2' },
    commands: 'xdelex',
    reason: 'with DELREF, the removal of references to a deleted entry is not replicated',
  },
  { since: { redis: '8.6' }, commands: 'xidmprecord', reason: "its outcome depends on the replayer's clock" },
];

export const UNKNOWN_REASON = 'it is not known to be replicated exactly';

export const namesIn = ({ commands }: Row): readonly string[] => commands.split(/\s+/);
