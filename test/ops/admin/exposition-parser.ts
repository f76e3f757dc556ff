/** Parses Prometheus' text format 0.0.4. Strict checks of the format and its conventions are left to `promtool`. */
import assert from 'node:assert/strict';

const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g;

function parseSample(line: string) {
  const [, name = '', pairs = '', text] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
  const value = Number(text);
  assert.ok(Number.isFinite(value) && value >= 0, `no measurement: ${line}`);
  const labels = Object.fromEntries([...pairs.matchAll(LABEL)].map(([, label, escaped]) => [label, escaped]));
  return { name, labels, value };
}

export function parseExposition(text: string) {
  return text.split(/^(?=# HELP )/m).map((part) => {
    const [head = '', name = '', help = '', type = ''] = /^# HELP (\w+) (\S.*\.)\n# TYPE \1 (\w+)\n/.exec(part) ?? [];
    assert.ok(head !== '', part);
    const samples = part.slice(head.length).split('\n').filter(Boolean).map(parseSample);
    const series = samples.map((sample) => `${sample.name} ${JSON.stringify(sample.labels)}`);
    assert.equal(new Set(series).size, series.length, `a series twice in ${name}`);
    return { name, type, help, samples };
  });
}
