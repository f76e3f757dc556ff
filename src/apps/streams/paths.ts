/** Maps the URL path of a stream to the name of its log. */
import { NAME } from '../logs/format/names.ts';

export const ROOT = '/v1/stream/';

/** Returns the name of the log at `path`, or null if the path is outside ROOT or holds no valid name. */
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
