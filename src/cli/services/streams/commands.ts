/** `token add | list | remove`: the bearer tokens of the HTTP port. Workers read the file again by themselves. */
import { existsSync } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { formatTokenFile, newToken, readTokenFile, type TokenEntry } from '../../../apps/streams/http/token-file.ts';
import { OWNER_ONLY, replaceFile } from '../../../ops/operator/files/directories.ts';
import { type Command, defineCommand, EXIT } from '../../command.ts';
import { badOption, filePath, identifier, list } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';

const parent = 'token';

const file = filePath({ description: 'Token file, as workers get it with --http-tokens.' });
const name = identifier({ description: 'Name of the token, for people.' });

/** The empty prefix is spelled out, so that an unset variable of the shell does not grant everything. */
const ALL = '*';
const prefixes = list({
  placeholder: 'prefix',
  rule: `the beginning of names of logs, like orders/, or ${ALL} alone for all`,
  test: (value) => value === ALL || (value !== '' && !value.includes(ALL)),
});
const parsed = (given: readonly string[]): string[] => given.map((it) => (it === ALL ? '' : it));
const shown = (stored: readonly string[]): string => stored.map((it) => it || ALL).join(',') || '-';

function needed(value: string | undefined, flag: string): string {
  if (value === undefined) throw badOption(`${flag} is needed`);
  return value;
}

/** Under a lock: of two changes at once, one would be lost, and a removed token might come back. */
async function change(path: string, changed: (entries: readonly TokenEntry[]) => readonly TokenEntry[]): Promise<void> {
  const lockPath = `${path}.lock`;
  const lock = await open(lockPath, 'wx').catch((error: NodeJS.ErrnoException) => {
    const why = error.code === 'EEXIST' ? `another command does; if none runs, remove ${lockPath}` : error.message;
    throw badOption(`cannot change ${path}: ${why}`);
  });
  try {
    await replaceFile(path, formatTokenFile(changed(existsSync(path) ? await readTokenFile(path) : [])), OWNER_ONLY);
  } finally {
    await lock.close();
    await rm(lockPath);
  }
}

const add = defineCommand({
  parent,
  name: 'add',
  summary: 'make a token and print it; the file gets only its hash',
  examples: ['--file tokens.json --name shop --read orders/ --write orders/'],
  options: {
    file,
    name,
    read: prefixes({ description: `It may read the logs whose names begin so; ${ALL} for all.` }),
    write: prefixes({
      description: `It may create, append to and delete the logs whose names begin so; ${ALL} for all.`,
    }),
    json,
  },
  async run(settings) {
    const rights = { read: parsed(settings.read), write: parsed(settings.write) };
    if (rights.read.length + rights.write.length === 0) throw badOption('--read or --write is needed');
    const { token, entry } = newToken(needed(settings.name, '--name'), rights);
    await change(needed(settings.file, '--file'), (entries) => {
      if (entries.some((it) => it.name === entry.name)) throw badOption(`there is a token ${entry.name} already`);
      return [...entries, entry];
    });
    if (settings.json) printJson({ name: entry.name, token, ...rights });
    else {
      print(token);
      note('keep this token: it cannot be shown again');
    }
    return EXIT.done;
  },
});

const listTokens = defineCommand({
  parent,
  name: 'list',
  summary: 'show the names and rights of the tokens',
  examples: ['--file tokens.json'],
  options: { file, json },
  async run(settings) {
    const entries = await readTokenFile(needed(settings.file, '--file'));
    if (settings.json) printJson(entries.map(({ name, read, write }) => ({ name, read, write })));
    else
      print(
        formatTable([['token', 'read', 'write'], ...entries.map((it) => [it.name, shown(it.read), shown(it.write)])]),
      );
    return EXIT.done;
  },
});

const remove = defineCommand({
  parent,
  name: 'remove',
  summary: 'withdraw a token; workers end its open requests',
  examples: ['--file tokens.json --name shop'],
  options: { file, name, json },
  async run(settings) {
    const path = needed(settings.file, '--file');
    const removed = needed(settings.name, '--name');
    await change(path, (entries) => {
      if (!entries.some((it) => it.name === removed)) throw badOption(`${path} has no token ${removed}`);
      return entries.filter((it) => it.name !== removed);
    });
    if (settings.json) printJson({ removed });
    else print(`removed the token ${removed}`);
    return EXIT.done;
  },
});

export const TOKEN_COMMANDS: readonly Command[] = [add, listTokens, remove];
