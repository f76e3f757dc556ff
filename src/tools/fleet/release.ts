/**
 * A release is what a host runs: this package with its dependencies, the native binary for the host's system, and the
 * settings of the servers. It is taken from the files here, and must never need a registry or a compiler.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { ScriptoriumError } from '../../base/errors.ts';
import { VERSION } from '../../base/version.ts';
import { S3_SDK } from '../../ops/archive/store/s3-sdk.ts';

const PACKAGE = fileURLToPath(new URL('../../../..', import.meta.url));
const BUILT_BINARY = 'build/Release/scriptorium.node';
const NOT_RUN = /\.(?:map|[cm]?ts)$/;

/** Returns this machine's operating system, processor and C library, such as `linux-x64-glibc`. */
export function ownSystem(): string {
  // Node.js reports a version of glibc only where it runs on glibc.
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
  return `${process.platform}-${process.arch}-${header.glibcVersionRuntime ? 'glibc' : 'musl'}`;
}

/** Where a package keeps the prebuilt binary of a system. The layout is that of the library node-gyp-build. */
function prebuiltPathOf(system: string): string {
  const [platform, processor, cLibrary] = system.split('-');
  return `prebuilds/${platform}-${processor}/scriptorium.${cLibrary}.node`;
}

/** Returns the path of the native binary for a system, or null. */
export const addonFor = (system: string): string | null =>
  [...(system === ownSystem() ? [join(PACKAGE, BUILT_BINARY)] : []), join(PACKAGE, prebuiltPathOf(system))].find(
    (path) => existsSync(path),
  ) ?? null;

interface ArchivedFile {
  readonly path: string;
  readonly content: Uint8Array;
  readonly isExecutable?: boolean;
}

const BLOCK_BYTES = 512;
const NAME_BYTES = 100;
const PREFIX_BYTES = 155;
/** `tar` warns of a time near zero. */
const MODIFIED_SECONDS = 1_000_000_000;

function headerOf({ path, content, isExecutable }: ArchivedFile): Buffer {
  const whole = Buffer.from(path);
  const split = whole.length <= NAME_BYTES ? -1 : whole.indexOf('/', whole.length - NAME_BYTES - 1);
  if (whole.length - split - 1 > NAME_BYTES || split > PREFIX_BYTES) throw new Error(`too long for tar: ${path}`);
  const header = Buffer.alloc(BLOCK_BYTES);
  const octal = (value: number, offset: number, digits: number): number =>
    header.write(`${value.toString(8).padStart(digits, '0')}\0`, offset);
  whole.copy(header, 0, split + 1);
  whole.copy(header, 345, 0, Math.max(split, 0));
  octal(isExecutable === true ? 0o755 : 0o644, 100, 7);
  octal(0, 108, 7); // user
  octal(0, 116, 7); // group
  octal(content.length, 124, 11);
  octal(MODIFIED_SECONDS, 136, 11);
  header.write('        0', 148); // blanks in place of the checksum, and the type of a plain file
  header.write('ustar\u000000', 257);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  octal(checksum, 148, 6);
  return header;
}

/** Writes archives in the ustar format of POSIX. The same files always give the same bytes. */
export const tarOf = (files: readonly ArchivedFile[]): Buffer =>
  Buffer.concat([
    ...files.flatMap((file) => [headerOf(file), file.content, Buffer.alloc(-file.content.length & (BLOCK_BYTES - 1))]),
    Buffer.alloc(2 * BLOCK_BYTES),
  ]);

function filesBelow(source: string, path: string): ArchivedFile[] {
  const about = statSync(source);
  if (!about.isDirectory()) return [{ path, content: readFileSync(source), isExecutable: (about.mode & 0o100) !== 0 }];
  return readdirSync(source)
    .filter((name) => name !== 'node_modules' && !NOT_RUN.test(name))
    .sort()
    .flatMap((name) => filesBelow(join(source, name), `${path}/${name}`));
}

/** Returns the names and directories of the installed packages that the one in `directory` depends on. */
function dependenciesOf(directory: string): readonly (readonly [string, string])[] {
  const manifest = join(directory, 'package.json');
  const { dependencies = {}, optionalDependencies = {} } = JSON.parse(readFileSync(manifest, 'utf8'));
  const optional = { ...optionalDependencies, ...(directory === PACKAGE && { [S3_SDK]: '*', 'fast-check': '*' }) };
  return Object.keys({ ...dependencies, ...optional }).flatMap((name) => {
    const candidates = (createRequire(manifest).resolve.paths(`${name}/package.json`) ?? []).map((at) =>
      join(at, name),
    );
    const found = candidates.find((path) => existsSync(join(path, 'package.json')));
    if (found !== undefined) return [[name, realpathSync(found)] as const];
    if (name in optional) return [];
    throw new ScriptoriumError('NOT_BUILT', `${directory} needs the package ${name}: install this package again`);
  });
}

/** Whether a release gets the client for S3, which it does if that is installed here. */
export const hasS3 = (): boolean => dependenciesOf(PACKAGE).some(([name]) => name === S3_SDK);

/** Returns the directory of each dependency by its path in a release. One lies below its user if versions conflict. */
function layOutDependencies(): ReadonlyMap<string, string> {
  const laidOut = new Map<string, string>();
  // `scopes`: the folders in which Node searches on behalf of this package, the nearest first.
  const queue = [{ directory: PACKAGE, scopes: ['node_modules'] }];
  for (const { directory, scopes } of queue)
    for (const [name, found] of dependenciesOf(directory)) {
      const visible = scopes.map((scope) => laidOut.get(`${scope}/${name}`)).find((one) => one !== undefined);
      if (visible === found) continue;
      const outer = visible === undefined ? ['node_modules'] : scopes;
      const path = `${outer[0]}/${name}`;
      laidOut.set(path, found);
      queue.push({ directory: found, scopes: [`${path}/node_modules`, ...outer] });
    }
  return laidOut;
}

/** Compresses at the first call. The fastest level: the higher ones take longer than they save on most links. */
function compressedOnce(bytes: () => Uint8Array): () => Promise<Buffer> {
  let compressed: Promise<Buffer> | null = null;
  return () => (compressed ??= promisify(gzip)(bytes(), { level: 1 }));
}

export const compressedNode = compressedOnce(() => readFileSync(process.execPath));

export interface Release {
  /** The version, and a hash of all files. */
  readonly name: string;
  /** The release as a `.tar.gz` file. */
  compressed(): Promise<Buffer>;
}

/** Returns a function that makes the release for a system, once. `home` may hold `settings.toml`. */
export function releasesFor(home: string): (system: string) => Release {
  const made = new Map<string, Release>();
  const settings = join(home, 'settings.toml');
  const make = (system: string): Release => {
    const archive = tarOf([
      ...['package.json', 'dist/src'].flatMap((path) => filesBelow(join(PACKAGE, path), path)),
      ...[...layOutDependencies()].flatMap(([path, directory]) => filesBelow(directory, path)),
      // The host's system is known here, so its binary goes where the loader takes it without guessing the C library.
      ...filesBelow(addonFor(system)!, BUILT_BINARY),
      { path: 'settings.toml', content: existsSync(settings) ? readFileSync(settings) : new Uint8Array() },
    ]);
    const hash = createHash('sha256').update(archive).digest('hex').slice(0, 12);
    return { name: `${VERSION}-${hash}`, compressed: compressedOnce(() => archive) };
  };
  return (system) => made.get(system) ?? made.set(system, make(system)).get(system)!;
}
