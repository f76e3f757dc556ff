/** Where streams are. */
import { NAME } from '../logs/format/names.ts';

export const ROOT = '/v1/stream/';

/** The name of the log at `path`; null if none can be there. */
export function nameIn(path: string): string | null {
  const name = path.startsWith(ROOT) ? decoded(path.slice(ROOT.length)) : '';
  return NAME.test(name) ? name : null;
}

function decoded(text: string): string {
  if (!text.includes('%')) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    return '';
  }
}
