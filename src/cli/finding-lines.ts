/** Findings as lines of text, for `status` and `check`. */
import { describe, type Finding } from '../ops/operator/health/findings.ts';
import { printable } from './output.ts';

/** One line for all servers that have the same. */
export function findingLines(findings: readonly Finding[]): readonly string[] {
  const locations = new Map<string, string[]>();
  for (const finding of findings) {
    const { severity, code, where, costs, remedy } = finding;
    const key = `${severity}: ${code}: \n: ${describe(finding)}. Cost: ${costs}. Remedy: ${remedy}.`;
    locations.set(key, [...(locations.get(key) ?? []), where]);
  }
  return [...locations].map(([line, where]) => printable(line.replace('\n', () => where.join(', '))));
}
