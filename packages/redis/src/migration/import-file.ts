/**
 * Imports an RDB file (Redis' snapshot format) into an empty cluster. A temporary Redis server first loads the whole
 * file, and the keys are then copied from that server. So no part of a damaged file reaches the cluster.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { connect } from 'node:net';
import { ScriptoriumError } from 'scriptorium/service';
import { WORKER_USER } from '../process/login.ts';
import { connectWhenUp, type Server, startServer } from '../process/server.ts';
import { Feed } from '../replication/feed.ts';
import { Connection } from './connection.ts';
import { copyAll, type Progress, totalOf } from './copy.ts';
import type { Endpoint } from './endpoint.ts';
import { Target } from './target.ts';

/** An RDB file ends with this byte and an 8-byte checksum. */
const END_OF_FILE = 0xff;
/** Both the file's ending (see END_OF_FILE) and its header, such as `REDIS0011`, have this many bytes. */
const EDGE_BYTES = 9;
const OUTPUT_BYTES = 64 * 1024;

export interface FileImport {
  readonly path: string;
  readonly cluster: Endpoint;
  /** The program to run as the temporary server. */
  readonly server: string;
  /** The path of the temporary server's configuration file. */
  readonly config: string | undefined;
  readonly progress: Progress;
  /** Cancels the import, which then rejects with the signal's reason. */
  readonly signal: AbortSignal;
}

/**
 * Runs the import, and resolves with the number of keys. Rejects with CORRUPT if the file is damaged, and with
 * UNSUPPORTED_FORMAT if its format is too new.
 */
export async function importFile(options: FileImport): Promise<{ readonly keys: number }> {
  const { path } = options;
  const file = await open(path).catch((cause: Error) => {
    const message = `cannot read the RDB file (${cause.message}); to import from a running server, give a URL like redis://host:6379`;
    throw new ScriptoriumError('BAD_OPTION', message, { cause });
  });
  const cluster = new Connection(options.cluster);
  try {
    await checkEdges(file, path);
    return await Target.fill(cluster, (target) => copyThroughServer(file, target, options));
  } finally {
    cluster.close();
    await file.close();
  }
}

/**
 * Checks that the file begins and ends like an RDB file. A Redis server would silently ignore data after the RDB part,
 * such as the commands in an append-only file.
 */
async function checkEdges(file: FileHandle, path: string): Promise<void> {
  const status = await file.stat();
  const edge = async (position: number) => (await file.read(Buffer.alloc(EDGE_BYTES), 0, EDGE_BYTES, position)).buffer;
  if (!status.isFile() || !/^(?:REDIS\d{4}|VALKEY\d{3})$/.test((await edge(0)).toString('latin1')))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${path} is not an RDB file; to convert a backup into one, run \`scriptorium-redis export\``,
    );
  if ((await edge(status.size - EDGE_BYTES))[0] !== END_OF_FILE)
    throw new ScriptoriumError('CORRUPT', `${path} is cut short, or has extra data after the end of the RDB`);
}

async function copyThroughServer(file: FileHandle, target: Target, options: FileImport): Promise<{ keys: number }> {
  const { path, progress, signal } = options;
  let printed = '';
  const debug = (fields: object): void => {
    if ('text' in fields && printed.length < OUTPUT_BYTES) printed += fields.text;
  };
  const server = await startServer(options.server, options.config, { debug, info() {}, warn() {}, error() {} });
  const stop = (): void => void server.stop();
  signal.addEventListener('abort', stop);
  async function* state(): AsyncGenerator<Uint8Array, void> {
    printed = ''; // discard the server's startup output, which is not about the file
    yield* blocksOf(file, progress);
  }
  try {
    signal.throwIfAborted();
    if (!(await load(server, state()))) {
      await server.stop(); // wait for all of its output
      throw notLoaded(options, printed);
    }
    const source = new Connection({
      name: `the server that holds ${path}`,
      credentials: [WORKER_USER, server.login.secret],
      dial: () => connect(server.login.socket),
    });
    await copyAll(source, target, progress);
    const keys = totalOf((await source.keyCounts()).values());
    await target.check();
    await target.finish();
    return { keys };
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    signal.removeEventListener('abort', stop);
    await server.stop();
  }
}

/** Loads an RDB into the temporary server. Resolves with whether the server has accepted it. */
async function load(server: Server, state: AsyncIterable<Uint8Array>): Promise<boolean> {
  const control = await connectWhenUp(server);
  try {
    const settings = { maxmemory: '0', 'sanitize-dump-payload': 'yes', 'repl-diskless-load': 'disabled' };
    await control.call('CONFIG', 'SET', ...Object.entries(settings).flat());
    const feed = await Feed.load(control, state).catch(() => null);
    if (feed !== null) await control.call('REPLICAOF', 'NO', 'ONE');
    return feed !== null;
  } finally {
    control.close();
  }
}

async function* blocksOf(file: FileHandle, progress: Progress): AsyncGenerator<Uint8Array, void> {
  const { size } = await file.stat();
  let bytes = 0;
  for await (const block of file.createReadStream({ start: 0, autoClose: false })) {
    bytes += block.length;
    progress(`loading and checking the file: ${Math.floor((100 * bytes) / size)} % read`);
    yield block;
  }
}

function notLoaded({ path, server }: FileImport, printed: string): ScriptoriumError {
  const complaints = [...printed.matchAll(/ # (.*)/g)].map(([, text]) => text);
  const said = `${server} says: ${complaints.slice(0, 2).join('; ').slice(0, 400) || 'nothing'}`;
  if (!/RDB format version|Wrong signature|module|databases/i.test(said))
    return new ScriptoriumError('CORRUPT', `${path} is damaged, or too large for this machine (${said})`);
  const remedy = 'use --server and --config to choose a server and settings that can load it';
  return new ScriptoriumError('UNSUPPORTED_FORMAT', `${path} cannot be loaded (${said}); ${remedy}`);
}
