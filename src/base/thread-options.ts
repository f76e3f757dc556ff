/**
 * Decides which flags of Node.js the threads of this package get: the node's thread and the state machine's threads.
 *
 * By default a thread inherits the process's command line, and reads NODE_OPTIONS again. It then runs every module that
 * `--import`, `--require` or `--loader` names. In a state machine's thread, such a module can change what a command
 * computes, although the machine's code and hash are the same. A monitor that patches `console.log` and draws a random
 * id for each line is enough to make a replay give another state than the caller was told.
 *
 * So our threads get no NODE_OPTIONS, and only the flags that are listed here, from either source. The list names what
 * is allowed, because each release of Node.js adds ways to preload code. The threads need no loader such as tsx, since
 * they load only this package's JavaScript and the machine's bundle. The flags of V8, such as the sizes of the heap,
 * apply to the whole process and need no passing on.
 */
import { basename } from 'node:path';

const INHERITED = new RegExp(
  `^--(no-)?(${[
    // Where packages are found.
    'preserve-symlinks(-main)?|global-search-paths|experimental-package-map|experimental-sqlite',
    // What is printed, and the profiles and reports that are written.
    'enable-source-maps|warnings|deprecation|disable-warning|redirect-warnings|trace-(warnings|deprecation|uncaught)',
    '(cpu|heap)-prof(-dir|-name|-interval)?|diagnostic-dir|heapsnapshot-near-heap-limit|report-uncaught-exception',
    // How peers and the archive are reached.
    'dns-result-order|(enable-)?network-family-autoselection(-attempt-timeout)?|use-env-proxy',
    'tls-(min|max)-v1\\.\\d|tls-keylog',
    // Until Node.js 26, this flag applies to the whole process, and a thread refuses it.
    ...(Number.parseInt(process.versions.node, 10) >= 26 ? ['use-system-ca'] : []),
    // The permission model, which a thread without these flags would escape.
    '(experimental-)?permission|allow-[a-z-]+',
  ].join('|')})$`,
);
const PRELOADING = /^(-r|--require|--import|--loader|--experimental-loader)$/;
/** The files of Yarn's Plug'n'Play. No package can be found without them, so they are the only preloads that stay. */
const PLUG_AND_PLAY = /^\.pnp\.(c?js|loader\.mjs)$/;

/** Splits NODE_OPTIONS as Node.js does: at spaces outside double quotes. Inside quotes, a backslash escapes. */
function wordsOf(nodeOptions: string): string[] {
  const unquoted = (_: string, inside: string): string => inside.replaceAll(/\\(.)/gs, '$1');
  const words = nodeOptions.match(/(?:[^ "]|"(?:\\.|[^"\\])*")+/gs) ?? [];
  return words.map((word) => word.replaceAll(/"((?:\\.|[^"\\])*)"/gs, unquoted));
}

/** Returns the flags among `words` that a thread inherits. A flag's value follows after `=`, or as the next word. */
function inheritedAmong(words: readonly string[]): string[] {
  return words.flatMap((word, at) => {
    const [spelling = '', attached] = word.split(/=(.*)/s);
    const name = spelling.replaceAll('_', '-');
    const next = words[at + 1];
    const value = attached ?? (next?.startsWith('-') === false ? next : undefined);
    if (INHERITED.test(name)) return [value === undefined ? name : `${name}=${value}`];
    return PRELOADING.test(name) && value !== undefined && PLUG_AND_PLAY.test(basename(value)) ? [name, value] : [];
  });
}

/** Returns the options `env` and `execArgv` for a new thread. Every thread of this package must be started with them. */
export function threadOptions({ env, execArgv }: Pick<NodeJS.Process, 'env' | 'execArgv'> = process): {
  readonly env: Record<string, string>;
  readonly execArgv: string[];
} {
  const { NODE_OPTIONS = '', ...rest } = env as Record<string, string>;
  return { env: rest, execArgv: [...inheritedAmong(wordsOf(NODE_OPTIONS)), ...inheritedAmong(execArgv)] };
}
