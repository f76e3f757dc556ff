/** Tests how the memory of the whole process is checked, with fake kernel files and readings. */
import assert from 'node:assert/strict';
import { totalmem } from 'node:os';
import { test } from 'node:test';
import { getHeapStatistics } from 'node:v8';
import { FULL_SHARE } from '../../../src/core/limits.ts';
import { isFull } from '../../../src/net/status/memory-full.ts';
import type { Program } from '../../../src/node/machine/code.ts';
import { collectGarbage, collectInThread } from '../../../src/node/machine/memory/collect-garbage.ts';
import { oldGenerationBytes } from '../../../src/node/machine/memory/heap-limit.ts';
import { MemoryGauge } from '../../../src/node/machine/memory/memory-gauge.ts';
import { MemoryMeter } from '../../../src/node/machine/memory/memory-meter.ts';
import { limitBytes, ProcessNeed, residentBytes } from '../../../src/node/machine/memory/process-memory.ts';

const MEBIBYTE = 2 ** 20;
const GIBIBYTE = 2 ** 30;

const limitWith = (own: string, files: Readonly<Record<string, string>>): number =>
  limitBytes((file) => (file === '/proc/self/cgroup' ? own : (files[file.replace('/sys/fs/cgroup/', '')] ?? '')));

test('M15: the memory limit is the lowest of all enclosing cgroups', () => {
  const pod = { 'pods/memory.max': '900\n', 'pods/one/memory.max': '500\n', 'pods/one/app/memory.max': 'max\n' };
  assert.equal(limitWith('0::/pods/one/app\n', { ...pod, 'pods/two/memory.max': '100\n' }), 500);
  assert.equal(limitWith('0::/pods/one/app\n', { ...pod, 'pods/memory.high': '400\n' }), 400);
  assert.equal(limitWith('0::/\n', { 'memory.max': '300\n' }), 300);
  const own = '5:cpu:/other\n4:blkio,memory:/docker/app\n0::/\n';
  const unlimited = { 'memory/docker/app/memory.limit_in_bytes': '9223372036854771712\n' };
  assert.equal(limitWith(own, { ...unlimited, 'memory/other/memory.limit_in_bytes': '1\n' }), totalmem());
  assert.equal(limitWith(own, { ...unlimited, 'memory/docker/memory.limit_in_bytes': '700\n' }), 700);
  assert.equal(limitWith(own, { 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 600\n' }), 600);
  assert.equal(limitWith('', {}), totalmem());
});

test('M15: the resident memory of a process includes swap, and excludes pages that files back', () => {
  const status = 'VmRSS:\t 1011 kB\nRssAnon:\t 10 kB\nRssFile:\t 1000 kB\nRssShmem:\t 1 kB\nVmSwap:\t 100 kB\n';
  assert.equal(
    residentBytes(() => status),
    111 * 1024,
  );
  assert.ok(residentBytes() > 0 && residentBytes() < process.memoryUsage.rss());
});

test('M15: the state, including native memory, counts exactly twice, whether or not its copy exists', () => {
  const empty = { residentBytes: 60, threadBytes: 0, hostBytes: 20, hasCopy: false };
  const need = new ProcessNeed(empty);
  const grown = { ...empty, residentBytes: 60 + 100 + 30 + 5, threadBytes: 100, hostBytes: 20 + 5 };
  assert.equal(need.bytesAt(grown, false), 195);
  assert.equal(need.bytesAt(grown, true), 195 + 130);
  assert.equal(need.bytesAt({ ...grown, residentBytes: 300, hasCopy: true }, true), 195 + 130);
  assert.equal(need.bytesAt({ ...grown, residentBytes: 310, threadBytes: 110, hasCopy: true }, true), 205 + 140);
  assert.equal(need.bytesAt({ ...grown, residentBytes: 400, hasCopy: true }, true), 400);
});

test('M15: garbage from before a copy began stops counting once it is collected, while the copy exists', () => {
  const empty = { residentBytes: 60, threadBytes: 0, hostBytes: 20, hasCopy: false };
  const need = new ProcessNeed(empty);
  assert.equal(need.bytesAt({ ...empty, residentBytes: 60 + 100 + 50, threadBytes: 100 }, true), 360);
  assert.equal(need.bytesAt({ ...empty, residentBytes: 60 + 100 + 10, threadBytes: 100, hasCopy: true }, true), 280);
});

/** Returns a meter for a fake process with a limit of 100 GiB, against which the test's own heap is negligible. */
function meterOf(kind: MemoryMeter['kind']) {
  const gauge = new MemoryGauge();
  let seconds = 0;
  const gibibytes = { kept: 0, garbage: 0 };
  const meter = new MemoryMeter(gauge, {
    residentBytes: () => (gibibytes.kept + gibibytes.garbage) * GIBIBYTE,
    now: () => 1000 * ++seconds,
    limitBytes: () => 100 * GIBIBYTE,
    collectGarbage: () => {
      gibibytes.garbage = 0;
    },
  });
  meter.kind = kind;
  return { gauge, gibibytes, meter };
}

function percentWith({ gauge, gibibytes, meter }: ReturnType<typeof meterOf>, kept: number, garbage = 0): number {
  Object.assign(gibibytes, { kept, garbage });
  meter.worked();
  return Math.round(100 * (gauge.now?.share ?? 0));
}

test("M15: garbage does not count towards the process's share of its memory limit", () => {
  const live = meterOf('copied');
  assert.deepEqual([percentWith(live, 30, 20), percentWith(live, 40), percentWith(live, 48)], [60, 80, 96]);
});

test('M15: the heap that a restored state will need counts before the state is decoded', () => {
  const { gauge, meter } = meterOf('single');
  let deferredBytes = 0.8 * oldGenerationBytes();
  meter.measureDeferredBytes = () => deferredBytes;
  meter.restored();
  assert.ok(gauge.now!.share >= 0.8);
  deferredBytes = 0;
  meter.collect();
  assert.ok(gauge.now!.share < 0.4);
});

test('objects that have died since the last collection of V8 do not fill the heap, but live objects do', () => {
  const gauge = new MemoryGauge();
  let forced = 0;
  const meter = new MemoryMeter(gauge, {
    residentBytes: () => 0,
    now: () => 0,
    limitBytes: () => 100 * GIBIBYTE,
    collectGarbage: () => {
      forced += 1;
      collectGarbage();
    },
  });
  // The deferred bytes stand for a large state, so that 32 MiB of further objects fill the heap.
  collectInThread();
  const deferredBytes = FULL_SHARE * meter.heapBytes - getHeapStatistics().used_heap_size - 16 * MEBIBYTE;
  meter.measureDeferredBytes = () => deferredBytes;
  const objects: number[][] = [];
  const growAndLetV8Collect = (): void => {
    for (let count = 0; count < 32; count++) objects.push(new Array(MEBIBYTE / 8).fill(0.5));
    collectInThread();
  };
  const work = (): void => {
    for (let tasks = 0; tasks < 1000; tasks++) {
      meter.worked();
      assert.ok(objects.length > 0 || !isFull(gauge.now));
    }
  };

  growAndLetV8Collect();
  objects.length = 0;
  work();
  assert.equal(forced, 1);

  growAndLetV8Collect();
  work();
  assert.ok(isFull(gauge.now));
  assert.equal(forced, 2);

  // A heap that is known to be full needs no further proof.
  growAndLetV8Collect();
  work();
  assert.ok(isFull(gauge.now));
  assert.equal(forced, 2);
});

test('a single small command that fills the quota is noticed before the next command', () => {
  const { gauge, meter } = meterOf('single');
  meter.quotaBytes = GIBIBYTE / 8;
  const state = new Uint8Array(meter.quotaBytes);
  meter.worked();
  assert.ok(isFull(gauge.now));
  assert.equal(gauge.now.limitBytes, state.length);
});

test('the room for a deploy is used up long before the memory is full, and sooner if a migration can come', () => {
  const percentsWith = (program: object, gibibytes: number): readonly (number | null)[] => {
    const live = meterOf('single');
    live.meter.runs(program as Program);
    const full = percentWith(live, gibibytes);
    const use = live.gauge.deployUse;
    return [full, use && Math.round((100 * use.used) / use.limit)];
  };
  const ofUser = { text: '', packages: [] };
  // Five states must fit into 90 GiB.
  assert.deepEqual(percentsWith(ofUser, 27), [27, 150]);
  assert.deepEqual(percentsWith({ module: 'logs', version: 6 }, 36), [36, 120]);
  assert.deepEqual(percentsWith({ module: 'never deployed' }, 36), [36, null]);
});

test('the copies of a deploy must also fit into the heap of one thread', () => {
  const { gauge, meter } = meterOf('single');
  meter.runs({ text: '', packages: [] } as object as Program);
  meter.measureDeferredBytes = () => 0.3 * oldGenerationBytes();
  meter.restored();
  assert.ok(gauge.now!.share < 0.5);
  assert.ok(gauge.deployUse!.used > gauge.deployUse!.limit);
});

test('M15: a second copy of the state gives up before the process reaches its memory limit', () => {
  const copy = meterOf('copy');
  assert.equal(percentWith(copy, 85, 10), 85);
  assert.throws(() => percentWith(copy, 91), /no room for a second copy/);
});

test('M15: the meter polls rarely when the process is far from its limit, and often when it is close', () => {
  const pollsInASecond = (gibibytes: number): number => {
    let millis = 0;
    let polls = 0;
    const meter = new MemoryMeter(new MemoryGauge(), {
      residentBytes: () => {
        polls += 1;
        return gibibytes * GIBIBYTE;
      },
      now: () => millis,
      limitBytes: () => 100 * GIBIBYTE,
      collectGarbage: () => {},
    });
    polls = 0;
    for (millis = 1; millis <= 1000; millis++) meter.worked();
    return polls;
  };
  assert.deepEqual([pollsInASecond(1), pollsInASecond(74.99)], [4, 200]);
});

test('the memory of other shards fills shard 0 only at the last defence, or if shard 0 exceeds its own share', () => {
  const isFullWith = (shardsGibibytes: number, ownGibibytes: number): boolean => {
    const gauge = new MemoryGauge();
    let processBytes = 0;
    const meter = new MemoryMeter(gauge, {
      residentBytes: () => processBytes,
      now: () => 1000,
      limitBytes: () => 2 * GIBIBYTE,
      collectGarbage() {},
    });
    gauge.isBesideShards = true;
    meter.kind = ownGibibytes === 0 ? 'copied' : 'single';
    const state = new Uint8Array(ownGibibytes * GIBIBYTE);
    processBytes = shardsGibibytes * GIBIBYTE + state.length;
    meter.worked();
    return isFull(gauge.now);
  };
  collectGarbage(); // the buffers of earlier tests would count as state
  assert.deepEqual([isFullWith(1, 0), isFullWith(1.55, 0), isFullWith(1.85, 0)], [false, false, true]);
  assert.equal(isFullWith(1.05, 0.5), true);
});
