/** The version of this package. */
import { readFileSync } from 'node:fs';

/** Reads package.json, which is three directories above the compiled file (dist/src/base). A bundle has none. */
function readVersion(): string {
  try {
    const { name, version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));
    return name === 'scriptorium' ? String(version) : '0';
  } catch {
    return '0';
  }
}

export const VERSION = readVersion();
