/** The import directions of docs/internals/architecture.md, as rules of dependency-cruiser. */

const TESTS = '\\.test\\.ts$|/testing/|/test-[^/]+\\.ts$';
const CORE = '^packages/core/src/';
const SDK = '^packages/cli/src/sdk/';
/** The folders of the SDK that the page's first view may load. */
const LIGHT_SDK = `${SDK}(operations|texts|manual)/`;
const PAGE = '^packages/web/src/';
const PAGE_LAYERS = ['api', 'live', 'parts', 'forms', 'pages', 'frame'];

/** Forbids all imports that match `from` and `to`. */
const rule = (name, comment, from, to) => ({ name, comment, severity: 'error', from, to });

/** The files that match `path`, without tests and without those that match one of `others`. */
const code = (path, ...others) => ({ path, pathNot: [TESTS, ...others].join('|') });

/** A folder of core may import itself, and the folders and files in `allowed`. */
function layer(folder, allowed, comment) {
  const paths = [folder, ...allowed].map((name) => (name.endsWith('.ts') ? name.replace('.', '\\.') : `${name}/`));
  const to = { path: CORE, pathNot: `${CORE}(${paths.join('|')})` };
  return rule(`core-${folder}`, comment, code(`${CORE}${folder}/`), to);
}

/** A folder of the web page must not import the folders above it. */
function pageLayer(folder, index) {
  const above = { path: `${PAGE}(${PAGE_LAYERS.slice(index + 1).join('|')})/` };
  return rule(`web-${folder}`, `In the page: ${PAGE_LAYERS.join(' <- ')}.`, { path: `${PAGE}${folder}/` }, above);
}

export default {
  forbidden: [
    rule('no-cycles', 'A cycle has no bottom to start reading or testing from.', {}, { circular: true }),
    rule(
      'all-found',
      "Every import leads somewhere, and every package is in the importing package's own package.json.",
      {},
      { couldNotResolve: true },
    ),
    rule('no-undeclared', 'What is imported is declared by the package that imports it.', code('^packages/'), {
      dependencyTypes: ['npm-dev', 'npm-no-pkg', 'npm-unknown'],
    }),
    rule('no-tests-in-code', 'What runs in production does not lean on tests.', code('^(packages|scripts)/'), {
      path: `${TESTS}|^tests/`,
    }),
    rule(
      'core-is-pure',
      'core takes inputs and returns outputs: no node: modules, and no package but three small pure ones.',
      code('^packages/core/src/'),
      { pathNot: '^packages/core/src/|node_modules/(zod|msgpackr|@scure/base)/' },
    ),
    layer('base', [], 'base is the bottom.'),
    layer('raft', ['base'], 'raft knows nothing of what its entries mean.'),
    layer('model', ['base'], 'model describes objects and nothing else.'),
    layer('migrations', ['base', 'model'], 'A migration changes records, and uses no rule.'),
    rule(
      'one-place-migrates',
      'Only the raise of the command format knows the history of records.',
      code('^packages/', `${CORE}(migrations/|machine/cluster/command-format\\.ts$)`),
      { path: `${CORE}migrations/` },
    ),
    rule(
      'frozen-on-demand',
      'The frozen rules are large, so one file loads them, when it needs them.',
      code('^packages/'),
      { path: '/migrations/frozen/', dependencyTypesNot: ['dynamic-import'] },
    ),
    rule(
      'agent-migrations',
      'Only the start of n3xd and a recovery know the history of files.',
      code('^packages/agent/', '^packages/agent/src/(migrations|recovery|daemon)/'),
      { path: '^packages/agent/src/migrations/' },
    ),
    layer(
      'machine',
      ['base', 'model', 'migrations', 'raft/types.ts'],
      'The state machine knows objects, and of Raft its words only.',
    ),
    layer('scheduler', ['base', 'model', 'machine'], 'The scheduler turns state into plans.'),
    layer(
      'lease',
      ['base', 'model', 'machine', 'ports', 'wire', 'raft/types.ts'],
      'Leases know the state, the messages between hosts and the fencing watchdog.',
    ),
    layer(
      'control',
      ['base', 'model', 'machine', 'scheduler', 'raft', 'wire', 'lease'],
      'Leader controllers turn state into commands.',
    ),
    layer(
      'forecast',
      ['api', 'base', 'model', 'machine', 'scheduler', 'control'],
      'A forecast runs the controllers on a copy of the state.',
    ),
    layer(
      'situation',
      ['api', 'base', 'model', 'machine', 'scheduler', 'control', 'forecast'],
      'A situation says what the rules will decide, and decides nothing.',
    ),
    layer(
      'gaps',
      ['api', 'base', 'model', 'machine', 'scheduler', 'forecast', 'guest', 'notes'],
      'Gaps explain what the rules decide, and decide nothing.',
    ),
    layer('api', ['base', 'model'], 'The API describes objects to clients.'),
    layer('access', ['api', 'base', 'model', 'machine'], 'access imports only api, base, model and machine'),
    layer('history', ['api', 'base', 'model'], 'history turns samples into steps, and knows no state.'),
    layer('notes', ['base', 'model', 'machine', 'guest'], 'Notes describe a change, and decide nothing.'),
    layer(
      'collection',
      ['api', 'base', 'model', 'machine', 'notes', 'scheduler'],
      'collection imports only api, base, model, machine, notes and scheduler',
    ),
    layer('wire', ['base', 'model', 'raft'], 'wire carries messages between hosts.'),
    layer('join', ['base', 'model', 'wire'], 'join is what a host needs before it is a member.'),
    layer(
      'ports',
      ['api', 'base', 'model', 'machine', 'raft', 'wire'],
      'Ports are types that the shell and the simulator implement.',
    ),
    layer(
      'host',
      ['base', 'model', 'machine', 'ports', 'wire', 'lease'],
      'Host reconcilers turn desired and observed state into actions.',
    ),
    layer(
      'deploy',
      ['api', 'base', 'model', 'machine', 'collection', 'ports', 'host/worker.ts'],
      "A deploy turns a host's declarations into requests to the API.",
    ),
    layer('guest', ['base', 'model'], 'guest writes the flake of a VM from what the model says of it.'),
    layer('runner', ['base', 'model', 'guest'], 'runner writes the runner and the seed of an image-based VM.'),
    rule('agent-imports-core', 'The daemon stands on core and serve alone.', code('^packages/agent/'), {
      path: '^packages/(cli|sim)/|^tests/|^scripts/',
    }),
    rule(
      'cli-talks-only-api',
      'n3xctl knows what the API takes and gives, not how the daemon does it.',
      code('^packages/cli/'),
      {
        path: '^packages/',
        pathNot:
          '^packages/(cli|serve)/|^packages/core/src/(api|model|base|join|guest)/|node_modules/|^packages/core/launch\\.mjs$',
      },
    ),
    rule(
      'cli-writes-nix-for-flakes',
      'n3xctl writes Nix only for the collections of a flake: to compare their guests, and to export them.',
      code('^packages/cli/', '^packages/cli/src/commands/collection/flake/'),
      { path: `${CORE}guest/` },
    ),
    rule(
      'sdk-knows-no-terminal',
      'The page and the provider use the SDK too, so it knows no terminal and no command.',
      code(SDK),
      {
        path: '^packages/cli/src/(?!sdk/)|node_modules/(commander|string-width)/|^(node:)?(tty|readline)',
      },
    ),
    rule(
      'web-imports-sdk',
      'Of n3xctl, the page knows only the SDK.',
      { path: '^packages/web/' },
      { path: '^packages/cli/', pathNot: SDK },
    ),
    rule('serve-knows-no-server', 'Both programs use serve, so it knows only the API.', code('^packages/serve/'), {
      path: '^packages/',
      pathNot: '^packages/serve/|^packages/core/src/(api|base)/|node_modules/',
    }),
    rule(
      'web-stays-small',
      'The first view takes code only from a few modules without schemas and without Node.',
      { path: ['^packages/web/', LIGHT_SDK], pathNot: [`${PAGE}(forms|pages/later)/`, '\\.test\\.ts$'] },
      {
        dependencyTypesNot: ['type-only'],
        pathNot: [
          '^packages/web/',
          '^packages/core/src/api/key-text\\.ts$',
          'node_modules/(preact|uplot|minisearch|@xterm|@novnc)/',
          '^packages/core/src/(base/(errors|control-filter|word-search)|model/(consent|quantity|volume/copies|network/allocated-texts|vm/boot-limits|device/device-uses|move/live-text|user/ssh-key|vm/hardware-revision|image/image-names|vm/screen|host/host-trouble-text|host/missed|cluster/source-text|cluster/replica-wait|vm/killed-text|vm/ignored-stop|host/lease-timing|start-order/start-order)|machine/state/difference)\\.ts$',
          LIGHT_SDK,
        ],
      },
    ),
    rule(
      'web-loads-on-demand',
      'Forms and later pages share more of the SDK, so the first view must not contain them.',
      { path: PAGE, pathNot: `${PAGE}(forms|pages/later)/` },
      { path: `${PAGE}(forms|pages/later)/`, dependencyTypesNot: ['type-only', 'type-import', 'dynamic-import'] },
    ),
    rule(
      'web-is-a-leaf',
      'The page is bundled and served, never imported.',
      { pathNot: '^packages/web/' },
      { path: '^packages/web/src/' },
    ),
    ...PAGE_LAYERS.slice(0, -1).map(pageLayer),
    rule('sim-imports-core', 'The simulator runs core, never the real shell.', code('^packages/sim/'), {
      path: '^packages/(agent|cli|serve)/|^tests/|^scripts/',
    }),
    rule(
      'one-place-starts-processes',
      'In the daemon only base/exec.ts starts processes: with argument arrays, limits and kept output.',
      code('^packages/agent/src/', '^packages/agent/src/base/exec\\.ts$'),
      { path: '^(node:)?child_process$', dependencyTypesNot: ['type-only'] },
    ),
    rule(
      'one-place-limits-disks',
      'In the daemon, files go through base/disk.ts, which keeps a hanging pool from taking all threads.',
      code('^packages/agent/src/', '^packages/agent/src/base/disk\\.ts$'),
      { path: '^(node:)?fs/promises$' },
    ),
    rule('level-in-store', 'Only the store knows the database.', code('^packages/', '^packages/agent/src/store/'), {
      path: 'node_modules/(level|classic-level|abstract-level)/',
    }),
    rule(
      'libp2p-in-transport',
      "Only the transport and the host's identity know libp2p.",
      code('^packages/', '^packages/agent/src/(transport|store)/'),
      { path: 'node_modules/(@libp2p|@chainsafe|libp2p|@multiformats)/' },
    ),
    rule('router-in-api', 'Only the API knows its router.', code('^packages/', '^packages/agent/src/api/'), {
      path: 'node_modules/find-my-way/',
    }),
  ],
  options: {
    doNotFollow: { path: 'node_modules|/migrations/frozen/' },
    exclude: { path: '\\.d\\.ts$|/dist/' },
    tsPreCompilationDeps: true,
    skipAnalysisNotInRules: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default'],
      extensions: ['.ts', '.mjs', '.js', '.json'],
    },
  },
};
