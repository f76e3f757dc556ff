/**
 * Generates random Redis commands of all types from templates. In a template, `a|b` is a choice, `~` joins words, `_`
 * is nothing, and `$name` is a random value. Keys come in small families, so that commands work on each other's
 * results and few results are overwritten.
 */
import type { Random } from '../../../../../src/tools/stress/random.ts';

/** No time to live is longer, except those that outlast the test. */
export const SHORT_MILLIS = 400;

const TRIM = 'MAXLEN~$n|MAXLEN~$about~$n|MINID~$id|MINID~$about~$id|MINID~$about~$id~LIMIT~$n';
const REFERENCES = 'KEEPREF|DELREF|ACKED';
const EXPIRY = 'PX~$ttl|PXAT~$at|EX~9000';
const FIELDS = 'FIELDS 1~$m|2~$m~$m|3~$m~$m~$m';

export const TEMPLATES = `
SET $string $v _|NX|XX|GET _|KEEPTTL|${EXPIRY}; SET $string $v IFEQ $v; SETNX $string $v; SETEX $string 9000 $v; PSETEX $string $ttl $v
GETSET|APPEND $string $v; GETDEL|INCR|DECR|GET $string; GETEX $string PERSIST|${EXPIRY}; INCRBY|DECRBY $string $n
INCRBYFLOAT $string $float; SETRANGE $string $n $v; MSET|MSETNX $string $v $string $v; DELIFEQ $string $v
MSETEX 2 $string $v $string $v _|NX|XX KEEPTTL|${EXPIRY}; DELEX $string _|IFEQ~$v|IFNE~$v
INCREX $string BYINT~$n|BYFLOAT~$float _|UBOUND~9|SATURATE~UBOUND~9 _|PERSIST|PX~$ttl|PX~$ttl~ENX
SETBIT $string $n 0|1; BITOP AND|OR|XOR $string $string $string; BITFIELD $string OVERFLOW WRAP|SAT|FAIL INCRBY|SET u4 $n|80 $n|99
PFADD $hll $m $v; PFMERGE|PFCOUNT $hll $hll; PFDEBUG TODENSE $hll
DEL|UNLINK|PERSIST $any; PEXPIRE $any $ttl _|NX|XX|GT|LT; PEXPIREAT $any $at; EXPIRE $any 9000; EXPIREAT $any 4000000000
RENAME|RENAMENX $same; COPY $same _|REPLACE|DB~1~REPLACE; MOVE $any 0|1; EVAL $restore 2 $same 0|$ttl
LPUSH|RPUSH|LPUSHX|RPUSHX $list $v $m; RPUSH $list $v $m $v; LPOP|RPOP $list _|2; LINSERT $list BEFORE|AFTER $m $v; LSET $list 0|-1 $v
LREM $list 0|1|-1 $m; LTRIM $list 0|1 $n; LMOVE $list $list LEFT|RIGHT LEFT|RIGHT; RPOPLPUSH $list $list; LMPOP 2 $list $list LEFT
EVAL $call 0 BLPOP~$list~1|BRPOP~$list~1|BRPOPLPUSH~$list~$list~1|BLMOVE~$list~$list~LEFT~RIGHT~1|BLMPOP~1~1~$list~LEFT
SADD $set $m $m $m $v; SADD $set $m $n; SREM $set $m; SPOP $set _|2; SMOVE $set $set $m; SDIFFSTORE|SINTERSTORE|SUNIONSTORE $set $set $set
SORT $set|$list|$zset _|BY~nosort|BY~weight* ALPHA _|LIMIT~0~2 _|DESC STORE $list
ZADD $zset _|NX|XX|GT|LT $float $m $n $m; ZINCRBY $zset $float $m; ZREM $zset $m; ZPOPMIN|ZPOPMAX $zset; ZMPOP 1 $zset MIN|MAX
ZUNIONSTORE|ZINTERSTORE $zset 2 $zset $zset|$set _|WEIGHTS~$float~2 _|AGGREGATE~MAX; ZDIFFSTORE $zset 2 $zset $zset
ZRANGESTORE $zset $zset 0 $n; ZREMRANGEBYRANK|ZREMRANGEBYSCORE $zset 1 $n; EVAL $call 0 BZPOPMIN~$zset~1|BZPOPMAX~$zset~1|BZMPOP~1~1~$zset~MIN
ZADD $lex 0 $m 0 $m; ZREMRANGEBYLEX $lex [b (d
GEOADD $geo $float $float $m; GEOSEARCHSTORE $geo $geo FROMLONLAT 1 1 BYRADIUS 900 km; GEORADIUS $geo 1 1 900 km STORE $geo
GEORADIUSBYMEMBER $geo $m 900 km STORE $geo
HSET|HMSET $hash $m $v $m $n; HSET $hash $m $n $m $n $m $n; HSETNX $hash $m $v; HDEL|HGET $hash $m; HINCRBY $hash $m $n; HINCRBYFLOAT $hash $m $float
HPEXPIRE $hash $ttl _|NX|XX|GT|LT ${FIELDS}; HPEXPIRE $hash $ttl ${FIELDS}; HPEXPIREAT $hash $at ${FIELDS}; HEXPIRE $hash 0|9000 _|XX|GT ${FIELDS}
HEXPIREAT $hash 4000000000 ${FIELDS}; HPERSIST $hash ${FIELDS}; HGETDEL $hash ${FIELDS}; HGETEX $hash PERSIST|${EXPIRY} ${FIELDS}
HSETEX $hash _|FNX|FXX _|KEEPTTL|${EXPIRY} FIELDS 1~$m~$n|2~$m~$v~$m~$n; HRANDFIELD|HGETALL $hash
XADD $stream $next $m $v; XADD $stream $next $m $v; XADD $stream $next $m $v; XADD $stream _|NOMKSTREAM ${TRIM} $next $m $v
XADD $stream ${REFERENCES} ${TRIM} $next $m $v; XTRIM $stream ${TRIM}; XTRIM $stream ${TRIM} ${REFERENCES}; XDEL $stream $id
XADD $once IDMPAUTO~p|IDMP~p~$m * $m 1; XCFGSET $once IDMP-DURATION~1|IDMP-MAXSIZE~2
XGROUP CREATE $stream $group 0|$ MKSTREAM; XGROUP CREATE $stream $group 0 MKSTREAM; XGROUP SETID $stream $group $id; XGROUP DESTROY $stream h
XGROUP CREATECONSUMER|DELCONSUMER $stream $group $m; XSETID $stream $next
XREADGROUP GROUP $group $m _|COUNT~2 _|_|NOACK STREAMS $stream >; XREADGROUP GROUP $group $m _|COUNT~1 STREAMS $stream >|0
XREADGROUP GROUP $group $m CLAIM 0|50 STREAMS $stream >; XACK $stream $group $id $id
XCLAIM $stream $group $m 0|50 $id $id _|JUSTID|FORCE; XAUTOCLAIM $stream $group $m 0|50 0 _|COUNT~1 _|JUSTID
XDELEX $stream ${REFERENCES} IDS 2 $id $id; XACKDEL $stream $group ${REFERENCES} IDS 2 $id $id
XNACK $stream $group SILENT|FAIL|FATAL IDS 2 $id $id _|RETRYCOUNT~3|FORCE
VADD $vectors VALUES 2 $float $float $m _|SETATTR~$json; VREM $vectors $m; VSETATTR $vectors $m $json
ARSET $array $n $v $v; ARMSET $array $n $v $n $v; ARINSERT $array $v; ARRING $array 4 $v; ARSEEK|ARDEL $array $n; ARDELRANGE $array $n $n
EVAL $unpredictable 2 $set $list; FCALL stamp 1 $string
`
  .trim()
  .split(/\n|; /);

export const LIBRARY = `#!lua name=differential
redis.register_function('stamp', function(keys) return redis.call('SET', keys[1], redis.call('TIME')[2]) end)`;

const TYPES = ['string', 'hll', 'list', 'set', 'zset', 'lex', 'geo', 'hash', 'stream', 'once', 'vectors', 'array'];

const SCRIPTS: Readonly<Record<string, string>> = {
  call: 'return redis.call(unpack(ARGV))',
  unpredictable: "return redis.call('RPUSH', KEYS[2], redis.call('SRANDMEMBER', KEYS[1]) or redis.call('TIME')[2])",
  restore: "local v = redis.call('DUMP', KEYS[1]) return v and redis.call('RESTORE', KEYS[2], ARGV[1], v, 'REPLACE')",
};

export class Commands {
  readonly #random: Random;
  readonly #templates: readonly string[];
  /** For each family, the last id that was given to an entry of its streams. */
  readonly #ids: number[];
  readonly #scripted: number;
  #family = 0;

  /** `scripted` is the fraction of the commands that are called from a script. */
  constructor(random: Random, templates: readonly string[], families: number, scripted = 0.05) {
    this.#scripted = scripted;
    this.#random = random;
    this.#templates = templates;
    this.#ids = Array.from({ length: families }, () => 0);
  }

  /** A few commands for one family, at times as a transaction or from scripts. */
  next(): readonly (readonly string[])[] {
    const random = this.#random;
    this.#family = random.integer(0, this.#ids.length);
    const some = Array.from({ length: random.integer(1, 6) }, () => this.#command());
    if (random.chance(0.1)) return [['MULTI'], ...some, ['EXEC']];
    return random.chance(0.01) ? [['SELECT', '1'], ...some, ['SELECT', '0']] : some;
  }

  #command(): readonly string[] {
    const random = this.#random;
    const [name = '', ...words] = random
      .pick(this.#templates)
      .split(' ')
      .flatMap((choices) => random.pick(choices.split('|')).split('~'))
      .flatMap((word) => (word === '_' ? [] : /^\$\w/.test(word) ? this.#value(word.slice(1)) : word));
    const isScripted = random.chance(this.#scripted) && !/^(?:EVAL|FCALL)$/.test(name);
    if (isScripted) return ['EVAL', SCRIPTS.call as string, '0', name, ...words];
    return [random.chance(0.5) ? name : name.toLowerCase(), ...words];
  }

  #value(name: string): string | readonly string[] {
    const random = this.#random;
    const key = (type: string): string => `${this.#family}:${type}:${random.chance(0.75) ? 0 : 1}`;
    const ttl = (): number => (random.chance(0.2) ? 9_000_000 : Math.ceil(random.skewed(1, SHORT_MILLIS)));
    const last = this.#ids[this.#family] as number;
    switch (name) {
      case 'any':
        return key(random.pick(TYPES));
      case 'same': {
        const type = random.pick(TYPES);
        return [key(type), key(type)];
      }
      case 'm':
        return random.pick(['a', 'b', 'c', 'd', 'e" "\\x41\né']);
      case 'v':
        return random.pick(['1', '7', 'a', '', '*1\r\n$4\r\nsort\r\n', 'long'.repeat(30)]);
      case 'n':
        return `${random.integer(0, 9)}`;
      case 'float':
        return (random.next() * 9).toFixed(3);
      case 'ttl':
        return `${ttl()}`;
      case 'at':
        return `${Date.now() + ttl()}`;
      case 'next':
        this.#ids[this.#family] = last + 1;
        return `${last + 1}-1`;
      case 'id':
        return `${Math.max(1, last - random.integer(0, 6))}-1`;
      case 'group':
        return random.chance(0.8) ? 'g' : 'h';
      case 'about':
        return '~';
      case 'json':
        return `{"n":${random.integer(0, 9)}}`;
      default:
        return SCRIPTS[name] ?? key(name);
    }
  }
}
