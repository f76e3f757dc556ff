/** A strict parser of Prometheus' text format 0.0.4. Throws for anything that the format or its conventions do not allow. */
import assert from 'node:assert/strict';

interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export interface Family {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly samples: readonly Sample[];
}

const LABEL = /([a-z_][a-z0-9_]*)="((?:[^"\\\n]|\\[\\"n])*)"/;
const SAMPLE = new RegExp(`^([a-z_:][a-z0-9_:]*)(?:\\{((?:${LABEL.source})(?:,${LABEL.source})*)\\})? (\\S+)$`);
const ESCAPES: Readonly<Record<string, string>> = { '\\\\': '\\', '\\"': '"', '\\n': '\n' };

function parseSample(line: string): Sample {
  const found = SAMPLE.exec(line);
  assert.ok(found !== null, `no sample: ${line}`);
  const pairs = [...(found[2] ?? '').matchAll(new RegExp(LABEL, 'g'))].map(([, label, text = '']) => {
    return [label as string, text.replace(/\\./g, (escaped) => ESCAPES[escaped] as string)] as const;
  });
  assert.equal(new Set(pairs.map(([label]) => label)).size, pairs.length, `a label twice: ${line}`);
  const value = Number(found.at(-1));
  assert.ok(Number.isFinite(value) && value >= 0, `no measurement: ${line}`);
  return { name: found[1] as string, labels: Object.fromEntries(pairs), value };
}

/** The buckets of each series ascend, and the last one counts all. */
function checkHistogram({ name, samples }: Family): void {
  const series = new Map<string, Sample[]>();
  for (const sample of samples) {
    const { le: _, ...labels } = sample.labels;
    const key = JSON.stringify(labels);
    series.set(key, [...(series.get(key) ?? []), sample]);
  }
  for (const own of series.values()) {
    const buckets = own.filter((sample) => sample.name === `${name}_bucket`);
    const ends = buckets.map(({ labels }) => (labels.le === '+Inf' ? Number.POSITIVE_INFINITY : Number(labels.le)));
    for (let at = 1; at < buckets.length; at += 1)
      assert.ok(
        ends[at]! > ends[at - 1]! && buckets[at]!.value >= buckets[at - 1]!.value,
        `${name}: bucket ${ends[at]}`,
      );
    assert.equal(ends.at(-1), Number.POSITIVE_INFINITY);
    assert.deepEqual(
      own.slice(buckets.length).map((sample) => [sample.name, sample.name.endsWith('_count') ? sample.value : null]),
      [
        [`${name}_sum`, null],
        [`${name}_count`, buckets.at(-1)?.value],
      ],
    );
  }
}

export function parseExposition(text: string): readonly Family[] {
  assert.ok(text.endsWith('\n'), 'the last line has no end');
  const families = text.split(/^(?=# HELP )/m).map((part): Family => {
    const [helpLine = '', typeLine = '', ...lines] = part.trimEnd().split('\n');
    const [, name = '', help = ''] = /^# HELP ([a-z_][a-z0-9_]*) (\S.*\.)$/.exec(helpLine) ?? [];
    const [, typed, type = ''] = /^# TYPE (\S+) (gauge|counter|histogram)$/.exec(typeLine) ?? [];
    assert.ok(name !== '' && typed === name, `${helpLine}\n${typeLine}`);
    assert.equal(
      name.endsWith('_total'),
      type === 'counter',
      `the name of a counter, and of nothing else, ends in _total: ${name}`,
    );
    const family = { name, type, help, samples: lines.map(parseSample) };
    if (type === 'histogram') checkHistogram(family);
    else
      assert.ok(
        family.samples.every((sample) => sample.name === name),
        `a sample of another metric in ${name}`,
      );
    const capacity = family.samples.map((sample) => `${sample.name} ${JSON.stringify(sample.labels)}`);
    assert.equal(new Set(capacity).size, capacity.length, `a series twice in ${name}`);
    return family;
  });
  assert.equal(new Set(families.map(({ name }) => name)).size, families.length, 'a metric twice');
  return families;
}
