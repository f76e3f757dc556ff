/**
 * One program for each client library. It takes the ports of Sentinels, asks them for `mymaster`, writes ten times a second,
 * and prints a line for each write that is acknowledged. It never makes a second client: the library must find the way.
 */
import { spawnSync } from 'node:child_process';
import { createInterface } from 'node:readline';
import { startChild } from './children.ts';

export interface Library {
  readonly name: string;
  readonly command: readonly string[];
  /** What must be installed; absent if it is there. */
  readonly missing?: string | false;
}

const PYTHON = '/usr/bin/python3';
const { CLASSPATH, GO_REDIS_CLIENT = '' } = process.env;
const fails = (program: string, ...args: readonly string[]): boolean => spawnSync(program, args).status !== 0;

export const LIBRARIES: readonly Library[] = [
  { name: 'ioredis', command: [process.execPath, 'node.mjs', 'ioredis'] },
  { name: 'node-redis', command: [process.execPath, 'node.mjs', 'node-redis'] },
  { name: 'redis-py', command: [PYTHON, 'client.py'], missing: fails(PYTHON, '-c', 'import redis') && 'python3-redis' },
  { name: 'redis-rb', command: ['ruby', 'client.rb'], missing: fails('ruby', '-rredis', '-e', '') && 'ruby-redis' },
  {
    name: 'Jedis',
    command: ['java', '-XX:TieredStopAtLevel=1', 'Client.java'],
    missing: CLASSPATH === undefined && 'a JDK, and Jedis with its dependencies in CLASSPATH',
  },
  {
    name: 'go-redis',
    command: [GO_REDIS_CLIENT],
    missing: GO_REDIS_CLIENT === '' && 'the path of the built client.go in GO_REDIS_CLIENT',
  },
];

export function startClient({ name, command: [program = '', ...args] }: Library, ports: readonly number[]) {
  const child = startChild(program, [...args, ...ports.map(String)]);
  const client = { name, writes: 0, lastError: '', stop: () => void child.kill('SIGKILL') };
  createInterface(child.stdout).on('line', () => (client.writes += 1));
  createInterface(child.stderr).on('line', (line) => (client.lastError = line));
  return client;
}
