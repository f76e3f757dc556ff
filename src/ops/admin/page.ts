/**
 * The paths of the admin pages, and the type of an HTTP response with such a page. They are shared by the two places
 * that serve these pages: the admin server, and the handler that an application can add to its own HTTP server.
 */

/** The liveness and readiness probes, as Kubernetes uses them. They are served without authentication. */
export const PROBES: readonly string[] = ['/livez', '/readyz'];
export const PAGES: readonly string[] = [...PROBES, '/status', '/metrics', '/cluster', '/'];

/** An HTTP response. `code` is its status code. */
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
