/** All Redis commands that read or change stored data. Other commands, such as PING, are in session-commands.ts. */
import type { Command } from './command.ts';
import { EXPIRY_COMMANDS } from './expiry-commands.ts';
import { KEY_COMMANDS } from './key-commands.ts';
import { SET_COMMANDS } from './set-command.ts';
import { STRING_COMMANDS } from './string-commands.ts';

const all = [...SET_COMMANDS, ...STRING_COMMANDS, ...KEY_COMMANDS, ...EXPIRY_COMMANDS];

export const COMMANDS: ReadonlyMap<string, Command> = new Map(all.map((command) => [command.name, command]));

/** Clients write names in small or in capital letters; these are found without a conversion. */
const SPELLINGS = new Map([...COMMANDS, ...all.map((command) => [command.name.toUpperCase(), command] as const)]);

export const commandNamed = (name: string): Command | undefined =>
  SPELLINGS.get(name) ?? COMMANDS.get(name.toLowerCase());
