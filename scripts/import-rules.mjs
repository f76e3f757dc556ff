/**
 * The rules for imports in src/, as a configuration of dependency-cruiser. `npm run lint` applies them.
 * Imports of types and calls of `import()` count like any other import.
 *
 * docs/internals/code-map.md describes the layers, so change both files together. test/conventions/imports.test.ts
 * shows that each rule can fail.
 */
import { readFileSync } from 'node:fs';

/**
 * The layers, each with its folders. A layer imports only the layers before it, and a folder only the folders before it
 * in its layer. So neither layers nor folders can form a cycle, and both can be read in this order.
 */
const LAYERS = {
  base: ['addon', 'alarms'],
  core: ['scribe', 'worker'],
  wire: ['batch'],
  storage: ['blobs'],
  net: ['tls', 'links', 'status', 'rpc'],
  node: ['machine', 'client', 'scribe', 'worker'],
  ops: ['web', 'archive', 'operator', 'admin', 'bootstrap'],
  apps: ['resp', 'kv', 'placement', 'logs', 'streams', 'typed', 'testing'],
  embed: ['channel', 'handlers', 'machines'],
  tools: ['load', 'cluster', 'machine', 'fleet', 'bench', 'tune', 'drive', 'stress'],
  cli: ['options', 'services', 'commands'],
};

/** The layers that know no application. */
const KERNEL = ['base', 'core', 'wire', 'storage', 'net', 'node'];

/**
 * Pairs of folders that must not import each other. Scribes and workers interact only through messages, a scribe runs
 * no user's code, and a worker stores nothing.
 */
const KEPT_APART = [
  ['core/scribe', 'core/worker'],
  ['core/scribe', 'node/worker'],
  ['core/worker', 'node/scribe'],
  ['node/scribe', 'node/worker'],
  ['node/scribe', 'node/machine'],
  ['storage', 'node/worker'],
];

/**
 * The rig, which runs a test cluster, is the only application that may import beyond the kernel. It must format scribes
 * and start workers, and no entry point may offer formatting (R26).
 */
const RIG = '^src/apps/testing/(rig|servers)\\.ts$';
const RIG_IMPORTS = [
  '^src/ops/operator/files/cluster-file\\.ts$',
  '^src/ops/operator/control/machines\\.ts$',
  '^src/start-worker\\.ts$',
];

/** An application may import only the servers' contracts that it implements, and the type of a running worker. */
const SERVERS = '^src/(core|node)/(scribe|worker)/';
const SERVER_CONTRACTS = '^src/node/worker/(service|built-in-service|engine|node)\\.ts$';

const manifest = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
const DECLARED_PACKAGES = Object.keys({ ...manifest.dependencies, ...manifest.peerDependenciesMeta });

export const LAYER_NAMES = Object.keys(LAYERS);
const ENTRY_POINTS = '^src/[^/]+$';
const inFolder = (folder) => `^src/${folder}/`;
const after = (names, name) => names.slice(names.indexOf(name) + 1);

/** The entry points directly in src/ export the applications and the embedded node, so they belong to `embed`. */
const inLayer = (layer) => (layer === 'embed' ? [inFolder(layer), ENTRY_POINTS] : [inFolder(layer)]);

const inLayersAfter = (layer) => after(LAYER_NAMES, layer).flatMap(inLayer);
const CLOSED_TO_APPLICATIONS = [...inLayer('ops'), ...inLayersAfter('apps')];

/** The files of a layer itself, and those of its folders. */
const LISTED_FILES = Object.entries(LAYERS).flatMap(([layer, folders]) => [
  `^src/${layer}/[^/]+$`,
  ...folders.map((folder) => inFolder(`${layer}/${folder}`)),
]);

const orderOfLayers = LAYER_NAMES.slice(0, -1)
  .filter((layer) => layer !== 'apps')
  .map((layer) => ({
    name: 'order-of-layers',
    comment: `The layer ${layer} imports only the layers before it.`,
    from: { path: inLayer(layer) },
    to: { path: inLayersAfter(layer) },
  }));

const orderOfFolders = Object.entries(LAYERS).flatMap(([layer, folders]) =>
  folders.slice(0, -1).map((folder) => ({
    name: 'order-of-folders',
    comment: `Within its layer, ${layer}/${folder} imports only the folders that scripts/import-rules.mjs lists before it.`,
    from: { path: inFolder(`${layer}/${folder}`) },
    to: { path: after(folders, folder).map((later) => inFolder(`${layer}/${later}`)) },
  })),
);

const keptApart = KEPT_APART.flatMap((pair) => [pair, pair.toReversed()]).map(([one, other]) => ({
  name: 'kept-apart',
  comment: `The folders ${one} and ${other} do not import each other.`,
  from: { path: inFolder(one) },
  to: { path: inFolder(other) },
}));

const rules = [
  ...orderOfLayers,
  ...orderOfFolders,
  ...keptApart,
  {
    name: 'unlisted-folder',
    comment: 'Give a new layer or folder its place in the order of scripts/import-rules.mjs.',
    from: { path: '^src/' },
    to: { path: '^src/', pathNot: [ENTRY_POINTS, ...LISTED_FILES] },
  },
  {
    name: 'no-circle',
    comment: 'Files that import each other cannot be read one after the other.',
    from: { path: '^src/' },
    to: { circular: true },
  },
  {
    name: 'application-on-kernel',
    comment: 'An application imports only the kernel and other applications.',
    from: { path: inFolder('apps'), pathNot: RIG },
    to: { path: CLOSED_TO_APPLICATIONS },
  },
  {
    name: 'application-outside-servers',
    comment: 'An application uses a worker through its contracts, and never imports the parts of a worker or a scribe.',
    from: { path: inFolder('apps'), pathNot: RIG },
    to: { path: SERVERS, pathNot: SERVER_CONTRACTS },
  },
  {
    name: 'rig-on-kernel',
    comment:
      'Beyond what any application may import, the rig imports only what formats a scribe, creates a named machine and starts a worker.',
    from: { path: RIG },
    to: { path: CLOSED_TO_APPLICATIONS, pathNot: RIG_IMPORTS },
  },
  {
    name: 'service-offers-kernel',
    comment:
      'The entry point scriptorium/service offers only the kernel, the codec of RESP, and the reading of a backup.',
    from: { path: '^src/service\\.ts$' },
    to: { path: '^src/', pathNot: [...KERNEL.map(inFolder), inFolder('apps/resp'), '^src/read-backup\\.ts$'] },
  },
  {
    name: 'workspace-on-service',
    comment:
      'A package in packages/ uses the main package only by the name scriptorium/service, as any other package could.',
    from: { path: '^packages/[^/]+/src/' },
    to: { path: '^(src|test|dist)/', pathNot: '^dist/src/service\\.(d\\.ts|js)$' },
  },
  {
    name: 'pure-core',
    comment: 'The core imports only itself and the table of errors: no library, and no module of Node.js.',
    from: { path: inFolder('core') },
    to: { pathNot: [inFolder('core'), '^src/base/errors\\.ts$'] },
  },
  {
    name: 'declared-package',
    comment: 'What ships imports only files that exist, and packages that package.json declares for its users.',
    from: { path: '^src/' },
    to: {
      dependencyTypesNot: ['core'],
      // The path of a package that is not installed, such as an optional peer, is its bare name.
      pathNot: ['^src/', ...DECLARED_PACKAGES.map((name) => `(^|node_modules/)${name}(/|$)`)],
    },
  },
];

export default {
  forbidden: rules.map((rule) => ({ ...rule, severity: 'error' })),
  options: {
    parser: 'tsc',
    tsPreCompilationDeps: true,
    doNotFollow: { path: 'node_modules' },
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: { exportsFields: ['exports'], conditionNames: ['import', 'require', 'node', 'default'] },
  },
};
