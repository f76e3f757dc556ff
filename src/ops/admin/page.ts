/** The paths of the admin pages and the form of an answer, for whoever serves them. */

/** Everybody may ask for these. */
export const PROBES: readonly string[] = ['/livez', '/readyz'];
export const PAGES: readonly string[] = [...PROBES, '/status', '/metrics', '/cluster', '/'];

export interface Page {
  readonly code: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export const pageOf = (code: number, type: string, body: string, headers: Page['headers'] = {}): Page => ({
  code,
  headers: { 'content-type': type, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff', ...headers },
  body,
});

export const plain = (code: number, text: string): Page => pageOf(code, 'text/plain; charset=utf-8', `${text}\n`);
