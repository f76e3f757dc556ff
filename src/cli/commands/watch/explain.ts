/** `explain`: prints the entry of an error code or an alarm, from the manual that ships in the package. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ALARM_CODES } from '../../../base/alarms/codes.ts';
import { ERRORS, manualEntry, ScriptoriumError } from '../../../base/errors.ts';
import { PACKAGE_ROOT } from '../../../base/package-root.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, text } from '../../options/options.ts';
import { print } from '../../output.ts';

const codeOption = text({ placeholder: 'code', rule: 'not empty', test: (value) => value !== '' });

const ENTRIES = [
  ...Object.keys(ERRORS).map((code) => ({ code, place: manualEntry('errors', code) })),
  ...Array.from(ALARM_CODES, (code) => ({ code, place: manualEntry('alarms', code) })),
];

const wordsOf = (code: string): readonly string[] => code.toLowerCase().match(/[a-z]{3,}/g) ?? [];

function unknownCode(given: string): Error {
  const words = wordsOf(given);
  const similar = ENTRIES.map(({ code }) => code).filter((code) => wordsOf(code).some((word) => words.includes(word)));
  const hint =
    similar.length > 0
      ? `similar codes are ${similar.join(', ')}`
      : `errors.md and alarms.md in ${join(PACKAGE_ROOT, 'docs/reference')} list all codes`;
  const own = 'the codes of your own services and refusals have no entry';
  return badOption(`no error or alarm has the code ${JSON.stringify(given)}; ${hint}; ${own}`);
}

function readPage(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (cause) {
    const message = `cannot read ${file}; run this command where the package is installed with its folder docs`;
    throw new ScriptoriumError('IO_ERROR', message, { cause });
  }
}

/**
 * Returns an entry as text for a terminal. Its links become numbered notes with absolute paths.
 * @param given - A code in any case, or the place that a message names, such as `docs/reference/errors.md#no_leader`.
 */
export function explanationOf(given: string): string {
  const wanted = given.slice(given.indexOf('#') + 1);
  const entry = ENTRIES.find(({ code }) => code.toLowerCase() === wanted.toLowerCase());
  if (entry === undefined) throw unknownCode(wanted);
  const file = join(PACKAGE_ROOT, entry.place.split('#')[0]!);
  const [, rest = ''] = readPage(file).split(`\n### \`${entry.code}\`\n`);
  const notes: string[] = [];
  const body = rest
    .split(/^##+ /m)[0]!
    .replace(/^```\w*\n(.*?)\n```$/gms, (_, lines: string) => lines.replace(/^/gm, '    '))
    .replaceAll('**', '')
    .replace(/\[([^\]]+)\]\(([^)]+)\)/g, (_, label: string, target: string) => {
      const mark = `[${notes.length + 1}]`;
      notes.push(`${mark} ${target.startsWith('#') ? file + target : join(dirname(file), target)}`);
      return `${label} ${mark}`;
    });
  return [entry.code, '', body.trim(), '', ...notes, `From ${join(PACKAGE_ROOT, entry.place)}`].join('\n');
}

export const explain = defineCommand({
  name: 'explain',
  examples: ['NO_LEADER', 'no-quorum'],
  operands: ['code'],
  options: { code: codeOption({ description: 'The code of an error or an alarm.' }) },
  async run({ code = '' }) {
    print(explanationOf(code));
    return EXIT.done;
  },
});
