/** The options that put a Redis server in the place of the state machine. */
import { badOption, filePath, identifier, integer, type Settings } from './options.ts';

export const SENTINEL_NAME = 'scriptorium';

export const engineOptions = {
  engine: filePath({
    description: 'Redis server that holds the state: redis-server, valkey-server, or the path of such a program.',
    defaultValue: undefined,
  }),
  engineConfig: filePath({
    description: 'File with settings for the program of --engine, like redis.conf.',
    defaultValue: undefined,
  }),
  engineTimeoutMillis: integer({
    description: 'Time after which a Redis server that hangs, or runs one command, is replaced.',
    defaultValue: 10_000,
    minimum: 100,
    maximum: 600_000,
    unit: 'ms',
  }),
  sentinelName: identifier({
    description: 'Name that clients ask a Sentinel port for, such as mymaster; the same on all workers.',
    defaultValue: SENTINEL_NAME,
  }),
};

type EngineSettings = Settings<typeof engineOptions>;

/** Throws BAD_OPTION if the options do not go together. */
export function checkEngineOptions({
  engine,
  engineConfig,
  machine,
}: EngineSettings & { readonly machine: string | undefined }): void {
  if (engine !== undefined && machine !== undefined) throw badOption('--engine does not go with --machine');
  if (engine === undefined && engineConfig !== undefined) throw badOption('--engine-config needs --engine');
}

/** The same options as flags for a worker; undefined without an engine. */
export function engineFlags({
  engine,
  engineConfig,
  engineTimeoutMillis,
  sentinelName,
}: EngineSettings): readonly string[] | undefined {
  if (engine === undefined) return undefined;
  const config = engineConfig === undefined ? [] : ['--engine-config', engineConfig];
  return [
    '--engine',
    engine,
    ...config,
    '--engine-timeout-millis',
    `${engineTimeoutMillis}`,
    '--sentinel-name',
    sentinelName,
  ];
}
