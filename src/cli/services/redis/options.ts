/** The options for the Redis engine, with which workers run a Redis server in place of a state machine. */
import { badOption, filePath, identifier, integer, list, type Settings } from '../../options/options.ts';

export const SENTINEL_NAME = 'scriptorium';

export const engineOptions = {
  engine: filePath({
    description: 'Redis server that holds the state: redis-server, valkey-server, or the path of such a program.',
  }),
  engineConfig: filePath({ description: 'File with settings for the program of --engine, like redis.conf.' }),
  engineAllow: list({
    placeholder: 'command',
    rule: 'the name of a command, like vadd or json.set',
    test: (value) => /^[\w.|:-]+$/.test(value),
  })({ description: 'Redis write commands to allow even though a failover may change their results.' }),
  engineTimeoutMillis: integer({
    description: 'Replace the Redis server if it hangs, or runs a single command, for this long.',
    defaultValue: 10_000,
    minimum: 100,
    maximum: 600_000,
    unit: 'ms',
  }),
  sentinelName: identifier({
    description: 'Master name that Sentinel clients ask for, such as mymaster; must be the same on all workers.',
    defaultValue: SENTINEL_NAME,
  }),
};

type EngineSettings = Settings<typeof engineOptions>;

/** Throws BAD_OPTION if the options cannot be combined. */
export function checkEngineOptions({
  engine,
  engineConfig,
  engineAllow,
  machine,
}: EngineSettings & { readonly machine: string | undefined }): void {
  if (engine !== undefined && machine !== undefined) throw badOption('--engine cannot be combined with --machine');
  if (engine === undefined && engineConfig !== undefined) throw badOption('--engine-config needs --engine');
  if (engine === undefined && engineAllow.length > 0) throw badOption('--engine-allow needs --engine');
}

/** Converts the options back to flags, which `dev` passes to its workers. Returns undefined without `--engine`. */
export function engineFlags({
  engine,
  engineConfig,
  engineAllow,
  engineTimeoutMillis,
  sentinelName,
}: EngineSettings): readonly string[] | undefined {
  if (engine === undefined) return undefined;
  const config = engineConfig === undefined ? [] : ['--engine-config', engineConfig];
  return [
    '--engine',
    engine,
    ...config,
    ...engineAllow.flatMap((name) => ['--engine-allow', name]),
    '--engine-timeout-millis',
    `${engineTimeoutMillis}`,
    '--sentinel-name',
    sentinelName,
  ];
}
