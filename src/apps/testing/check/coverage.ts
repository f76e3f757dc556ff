/**
 * Counts how the calls of each command and query have ended, to detect a check that has tested too little. A command
 * that is refused in every call has run only up to its first `throw`. A check that passed would say nothing about the
 * rest of that command, and nobody reads the counts of a test that passes. So the check fails instead.
 */
import { ScriptoriumError } from '../../../base/errors.ts';
import { formatCounted } from '../../../base/format.ts';
import { nearest } from '../../../base/options.ts';
import type { Sources } from './sequence.ts';
import type { Ending, Outcome } from './steps.ts';

/** The most reasons that are listed for one name. A machine may build the codes of its refusals from the input. */
const MAX_REASONS = 8;

const REASONS = { refused: 'refused with', invalid: 'invalid input', failed: 'an error' };

/** Why the calls of one command or query have returned no result. */
interface Misses {
  /** The number of calls for each reason, such as "refused with TAKEN". */
  readonly reasons: Map<string, number>;
  /** The last such call, with its outcome. */
  example: string;
}

export class Coverage {
  readonly calls: Record<string, Record<Ending, number>> = {};
  readonly #commands: readonly string[];
  readonly #allowed: readonly string[];
  readonly #misses = new Map<string, Misses>();

  /** Throws BAD_OPTION if `allowed`, the option `allowUntested`, has a name that the check does not call. */
  constructor({ commands, queries }: Sources, allowed: readonly string[]) {
    this.#commands = commands.map(({ name }) => name);
    this.#allowed = allowed;
    const names = [...commands, ...queries].map(({ name }) => name);
    for (const name of names) this.calls[name] = { returned: 0, refused: 0, invalid: 0, failed: 0 };
    const unknown = allowed.find((name) => !names.includes(name));
    if (unknown !== undefined)
      throw new ScriptoriumError(
        'BAD_OPTION',
        `allowUntested: the check calls no ${unknown}${nearest(unknown, names)}`,
      );
  }

  /** The commands and queries that have returned no result so far. */
  get untested(): string[] {
    return Object.keys(this.calls).filter((name) => this.calls[name]!.returned === 0);
  }

  /** Counts one call of `name`. `call` is the text of the call, with its input. */
  add(name: string, call: string, { ending, code, text }: Outcome): void {
    this.calls[name]![ending]++;
    if (ending === 'returned') return;
    const reasons = this.#misses.get(name)?.reasons ?? new Map<string, number>();
    const reason = code === undefined ? REASONS[ending] : `${REASONS[ending]} ${code}`;
    reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
    this.#misses.set(name, { reasons, example: `${call} ${text}` });
  }

  /** Returns why the calls so far have covered too little for the check to pass, or null if they are enough. */
  gap(): string | null {
    const { untested } = this;
    if (this.#commands.every((name) => untested.includes(name)))
      return ['no command took effect:', ...this.#commands.map(this.#explain), remedyFor(this.#commands)].join('\n');
    const names = untested.filter((name) => !this.#allowed.includes(name));
    if (names.length === 0) return null;
    const list = [...this.#allowed, ...names].map((name) => `'${name}'`).join(', ');
    const accept = `If no input can get through, test that code with testMachine, and pass { allowUntested: [${list}] }.`;
    return [...names.map(this.#explain), remedyFor(names), accept].join('\n');
  }

  readonly #explain = (name: string): string => {
    const misses = this.#misses.get(name);
    if (misses === undefined) return `  ${name} was never called; raise \`runs\` or \`steps\``;
    const counts = [...misses.reasons].sort(([, one], [, other]) => other - one);
    const calls = formatCounted(
      counts.reduce((sum, [, count]) => sum + count, 0),
      'call',
    );
    const reasons = counts.slice(0, MAX_REASONS).map(([reason, count]) => `${reason} (${count})`);
    return `  ${name} returned no result in ${calls}: ${reasons.join(', ')}\n    for example, ${misses.example}`;
  };
}

function remedyFor([first = '']: readonly string[]): string {
  const [section, ...name] = first.split('.');
  const option = name.length === 0 ? `${section}: [input, …]` : `${section}: { ${name.join('.')}: [input, …] }`;
  return (
    `Give inputs that get through, as examples or as a fast-check arbitrary: { ${option} }. ` +
    'If a call needs an earlier command, give both the same few ids.'
  );
}
