#!/usr/bin/env node
/**
 * Writes the package's software bill of materials (SBOM) in the CycloneDX format: every library that an installation
 * gets, in the version of the lock file.
 *
 *   node scripts/sbom.mjs [FILE]      by default sbom.cdx.json
 *
 * `npm sbom --omit=dev` would not do. In npm 11.19, it also omits each library that a development tool shares with the
 * package, such as pino and ws. So npm gets a copy of the project that has no development dependencies.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT, say } from './steps.mjs';

const readJson = (name) => JSON.parse(readFileSync(join(ROOT, name), 'utf8'));
const manifest = { ...readJson('package.json'), workspaces: [], devDependencies: {}, overrides: {} };
const lock = readJson('package-lock.json');
const isOfMainPackage = ([path, { dev, link }]) => !dev && !link && !path.startsWith('packages/');
const packages = { ...Object.fromEntries(Object.entries(lock.packages).filter(isOfMainPackage)), '': manifest };

const scratch = mkdtempSync(join(tmpdir(), 'scriptorium-sbom-'));
try {
  const cwd = join(scratch, manifest.name); // npm names the SBOM's subject after its folder
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(manifest));
  writeFileSync(join(cwd, 'package-lock.json'), JSON.stringify({ ...lock, packages }));
  const args = ['sbom', '--sbom-format=cyclonedx', '--package-lock-only', '--loglevel=error'];
  const sbom = execFileSync('npm', args, { cwd, encoding: 'utf8' });
  writeFileSync(process.argv[2] ?? join(ROOT, 'sbom.cdx.json'), sbom);
  say(`the bill of materials lists ${JSON.parse(sbom).components.length} packages`);
} finally {
  rmSync(scratch, { recursive: true });
}
