/**
 * `token add | list | remove`: edits the file with the bearer tokens for the workers' HTTP port. Workers notice changes
 * of the file without a restart.
 */
import { existsSync } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { formatTokenFile, newToken, readTokenFile, type TokenEntry } from '../../../apps/streams/http/token-file.ts';
import { OWNER_ONLY, replaceFile } from '../../../ops/operator/files/directories.ts';
import { type Command, defineCommand, EXIT } from '../../command.ts';
import { badOption, filePath, identifier, list } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';

const parent = 'token';

const file = filePath({ description: 'Token file; pass the same file to the workers with --http-tokens.' });
const name = identifier({ description: 'Name by which the token is listed and removed.' });

/**
 * On the command line, `*` stands for all logs. The token file stores it as the empty prefix. But an empty prefix is
 * refused on the command line, so that an unset shell variable cannot grant access to everything.
 */
const ALL = '*';
const prefixes = list({
  placeholder: 'prefix',
  rule: `a prefix of log names, like orders/, or ${ALL} alone for all logs`,
  test: (value) => value === ALL || (value !== '' && !value.includes(ALL)),
});
const parsed = (given: readonly string[]): string[] => given.map((prefix) => (prefix === ALL ? '' : prefix));
const shown = (stored: readonly string[]): string => stored.map((prefix) => prefix || ALL).join(',') || '-';

function needed(value: string | undefined, flag: string): string {
  if (value === undefined) throw badOption(`${flag} is needed`);
  return value;
}

/**
 * Replaces the entries of the token file by the result of `changed`. A lock file keeps two `token` commands from doing
 * this concurrently. Otherwise one of the two changes would be lost, which could bring a removed token back.
 */
async function change(path: string, changed: (entries: readonly TokenEntry[]) => readonly TokenEntry[]): Promise<void> {
  const lockPath = `${path}.lock`;
  const lock = await open(lockPath, 'wx').catch((error: NodeJS.ErrnoException) => {
    const why =
      error.code === 'EEXIST' ? `another command is changing it; if there is none, delete ${lockPath}` : error.message;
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
  summary: 'create a token and print it; the file stores only its hash',
  examples: ['--file tokens.json --name shop --read orders/ --write orders/'],
  options: {
    file,
    name,
    read: prefixes({ description: `The token may read the logs whose names have this prefix; ${ALL} for all.` }),
    write: prefixes({
      description: `The token may create, append to and delete the logs whose names have this prefix; ${ALL} for all.`,
    }),
    json,
  },
  async run(settings) {
    const rights = { read: parsed(settings.read), write: parsed(settings.write) };
    if (rights.read.length + rights.write.length === 0) throw badOption('--read or --write is needed');
    const { token, entry } = newToken(needed(settings.name, '--name'), rights);
    await change(needed(settings.file, '--file'), (entries) => {
      if (entries.some((stored) => stored.name === entry.name))
        throw badOption(`a token named ${entry.name} already exists`);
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
        formatTable([
          ['token', 'read', 'write'],
          ...entries.map((stored) => [stored.name, shown(stored.read), shown(stored.write)]),
        ]),
      );
    return EXIT.done;
  },
});

const remove = defineCommand({
  parent,
  name: 'remove',
  summary: 'revoke a token; workers end the open requests that use it',
  examples: ['--file tokens.json --name shop'],
  options: { file, name, json },
  async run(settings) {
    const path = needed(settings.file, '--file');
    const removed = needed(settings.name, '--name');
    await change(path, (entries) => {
      if (!entries.some((stored) => stored.name === removed)) throw badOption(`${path} has no token ${removed}`);
      return entries.filter((stored) => stored.name !== removed);
    });
    if (settings.json) printJson({ removed });
    else print(`removed the token ${removed}`);
    return EXIT.done;
  },
});

export const TOKEN_COMMANDS: readonly Command[] = [add, listTokens, remove];
