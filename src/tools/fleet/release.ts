/**
 * Builds a release: the tar file that the `fleet` commands upload to a host. It holds this package with its
 * dependencies, the native addon for the host's system, and the servers' settings. It is built only from files on this
 * machine, so that neither this machine nor the host needs a package registry or a compiler.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { ScriptoriumError } from '../../base/errors.ts';
import { PACKAGE_ROOT } from '../../base/package-root.ts';
import { VERSION } from '../../base/version.ts';
import { S3_SDK } from '../../ops/archive/store/s3-sdk.ts';

const BUILT_BINARY = 'build/Release/scriptorium.node';
/** Source maps and TypeScript files, which a release does not need. */
const NOT_RUN = /\.(?:map|[cm]?ts)$/;
/** The pages of the manual that `scriptorium explain` prints from. Tools that shrink node_modules delete them. */
const PAGES_OF_EXPLAIN = ['docs/reference/alarms.md', 'docs/reference/errors.md'];

/** Returns this machine's operating system, processor and C library, such as `linux-x64-glibc`. */
export function ownSystem(): string {
  // Node.js reports a version of glibc only where it runs on glibc.
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
  return `${process.platform}-${process.arch}-${header.glibcVersionRuntime ? 'glibc' : 'musl'}`;
}

/** Returns the path of a system's prebuilt addon within this package. The layout is the one node-gyp-build uses. */
function prebuiltPathOf(system: string): string {
  const [platform, processor, cLibrary] = system.split('-');
  return `prebuilds/${platform}-${processor}/scriptorium.${cLibrary}.node`;
}

/** Returns the path of the native addon for a system, or null if this package has none for it. */
export const addonFor = (system: string): string | null =>
  [
    ...(system === ownSystem() ? [join(PACKAGE_ROOT, BUILT_BINARY)] : []),
    join(PACKAGE_ROOT, prebuiltPathOf(system)),
  ].find((path) => existsSync(path)) ?? null;

interface ArchivedFile {
  readonly path: string;
  readonly content: Uint8Array;
  readonly isExecutable?: boolean;
}

const BLOCK_BYTES = 512;
const NAME_BYTES = 100;
const PREFIX_BYTES = 155;
/** A fixed modification time makes archives reproducible. It is not 0, because `tar` warns about such old files. */
const MODIFIED_SECONDS = 1_000_000_000;

/** Builds the 512-byte ustar header of a file. A long path is split at a slash into a prefix and a name. */
function headerOf({ path, content, isExecutable }: ArchivedFile): Buffer {
  const whole = Buffer.from(path);
  const split = whole.length <= NAME_BYTES ? -1 : whole.indexOf('/', whole.length - NAME_BYTES - 1);
  if (whole.length - split - 1 > NAME_BYTES || split > PREFIX_BYTES) throw new Error(`path too long for tar: ${path}`);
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
  header.write('        0', 148); // 8 spaces as a placeholder for the checksum, then type '0' for a regular file
  header.write('ustar\u000000', 257);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  octal(checksum, 148, 6);
  return header;
}

/** Builds a tar file in the ustar format of POSIX. The same files always give the same bytes. */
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

/** Returns the name and directory of each installed dependency of the package in `directory`. */
function dependenciesOf(directory: string): readonly (readonly [string, string])[] {
  const manifest = join(directory, 'package.json');
  const { dependencies = {}, optionalDependencies = {} } = JSON.parse(readFileSync(manifest, 'utf8'));
  const optional = { ...optionalDependencies, ...(directory === PACKAGE_ROOT && { [S3_SDK]: '*', 'fast-check': '*' }) };
  return Object.keys({ ...dependencies, ...optional }).flatMap((name) => {
    const candidates = (createRequire(manifest).resolve.paths(`${name}/package.json`) ?? []).map((at) =>
      join(at, name),
    );
    const found = candidates.find((path) => existsSync(join(path, 'package.json')));
    if (found !== undefined) return [[name, realpathSync(found)] as const];
    if (name in optional) return [];
    throw new ScriptoriumError('NOT_BUILT', `${directory} needs the missing package ${name}; reinstall scriptorium`);
  });
}

/** Whether releases include the S3 client. They do if it is installed on this machine. */
export const hasS3 = (): boolean => dependenciesOf(PACKAGE_ROOT).some(([name]) => name === S3_SDK);

/**
 * Lays out `node_modules` for a release. Returns a map from each dependency's path in the release to its directory on
 * this machine. A dependency normally goes into the top-level `node_modules`. But if a package would find another
 * version of the dependency in the layout so far, the dependency goes into that package's own `node_modules`.
 */
function layOutDependencies(): ReadonlyMap<string, string> {
  const laidOut = new Map<string, string>();
  // `scopes` lists the folders in which Node looks for this package's dependencies, the nearest first.
  const queue = [{ directory: PACKAGE_ROOT, scopes: ['node_modules'] }];
  for (const { directory, scopes } of queue)
    for (const [name, found] of dependenciesOf(directory)) {
      const visible = scopes.map((scope) => laidOut.get(`${scope}/${name}`)).find((source) => source !== undefined);
      if (visible === found) continue;
      const outer = visible === undefined ? ['node_modules'] : scopes;
      const path = `${outer[0]}/${name}`;
      laidOut.set(path, found);
      queue.push({ directory: found, scopes: [`${path}/node_modules`, ...outer] });
    }
  return laidOut;
}

/**
 * Returns a function that compresses `bytes()` when it is first called, and caches the result. The gzip level is the
 * fastest, because on most networks the higher levels cost more time than they save in the upload.
 */
function compressedOnce(bytes: () => Uint8Array): () => Promise<Buffer> {
  let compressed: Promise<Buffer> | null = null;
  return () => (compressed ??= promisify(gzip)(bytes(), { level: 1 }));
}

export const compressedNode = compressedOnce(() => readFileSync(process.execPath));

export interface Release {
  /** The package's version, followed by a hash of all files in the release. */
  readonly name: string;
  /** The release as a `.tar.gz` file. */
  compressed(): Promise<Buffer>;
}

/**
 * Returns a function that builds and caches the release for a system, such as `linux-x64-glibc`. Each release includes
 * the file `settings.toml` from the folder `home`.
 */
export function releasesFor(home: string): (system: string) => Release {
  const made = new Map<string, Release>();
  const settings = join(home, 'settings.toml');
  const pages = PAGES_OF_EXPLAIN.filter((path) => existsSync(join(PACKAGE_ROOT, path)));
  const make = (system: string): Release => {
    const archive = tarOf([
      ...['package.json', 'dist/src', ...pages].flatMap((path) => filesBelow(join(PACKAGE_ROOT, path), path)),
      ...[...layOutDependencies()].flatMap(([path, directory]) => filesBelow(directory, path)),
      // Put the addon at the path of a local build. The loader then takes it without having to detect the C library.
      ...filesBelow(addonFor(system)!, BUILT_BINARY),
      { path: 'settings.toml', content: existsSync(settings) ? readFileSync(settings) : new Uint8Array() },
    ]);
    const hash = createHash('sha256').update(archive).digest('hex').slice(0, 12);
    return { name: `${VERSION}-${hash}`, compressed: compressedOnce(() => archive) };
  };
  return (system) => made.get(system) ?? made.set(system, make(system)).get(system)!;
}
