import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { chmodSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { DeviceView } from '@n3x/core/api/device-routes';
import type { Mapping } from '@n3x/core/model/device/device';
import t, { type Test } from 'tap';
import { SHELLS } from '../../sdk/requests/choices.ts';
import { ApiDouble, scratchDirectory } from '../../testing/api-double.ts';
import { makeHost, makeSet, makeVm } from '../../testing/objects.ts';
import { listedRollout, makeRollout } from '../../testing/rollouts.ts';
import { runCli } from '../../testing/run-cli.ts';

const BIN = fileURLToPath(new URL('../../../bin/n3xctl.mjs', import.meta.url));

/** A cluster with a few names to offer. */
async function cluster(t: Test): Promise<ApiDouble> {
  const list = { index: 7, stale: true };
  const device = (name: string, mapping: Mapping): DeviceView => ({
    kind: 'device',
    name,
    type: mapping.type,
    mappings: [mapping],
    projects: [],
    users: [],
    createdAtMs: 0,
    modifiedIndex: 1,
  });
  const devices = [
    device('films', { type: 'folder', host: 'n1', path: '/srv/films' }),
    device('zigbee', { type: 'usb', host: 'n1', id: '10c4:ea60', port: '1-1' }),
  ];
  return (await ApiDouble.start(t))
    .on('listDevices', () => ({ ...list, items: devices }))
    .on('listVms', () => ({ ...list, items: [makeVm(), makeVm({ name: 'worker' })] }))
    .on('listSets', () => ({ ...list, items: [makeSet({ name: 'workers' })] }))
    .on('listHosts', () => ({ ...list, items: [makeHost(), makeHost({ name: 'n2' })] }))
    .on('listRollouts', () => ({ ...list, items: [listedRollout(makeRollout([]))] }));
}

t.test('what may stand at the cursor', async (t) => {
  const api = await cluster(t);
  const complete = async (line: string) => {
    const words = ['--socket', api.socket, ...line.split(' ')];
    const { stdout } = await runCli(['__complete', '--', ...words]);
    return stdout
      .trimEnd()
      .split('\n')
      .map((one) => one.split('\t')[0] ?? '');
  };
  const cases: readonly (readonly [line: string, words: readonly string[]])[] = [
    ['cl', ['cluster']],
    ['vm st', ['start', 'stop']],
    ['-o json token ', ['create', 'list', 'revoke', 'help']],
    ['vm create a --hyp', ['--hypervisor']],
    ['vm create a --hypervisor c', ['cloud-hypervisor']],
    ['vm create a --hypervisor=c', ['--hypervisor=cloud-hypervisor']],
    // bash makes three words of it.
    ['vm create a --hypervisor = c', ['cloud-hypervisor']],
    ['vm update --label a = b --forward 80 : 80 wo', ['worker', 'workers']],
    ['apply --file ', [':file']],
    ['vm list -o y', ['yaml']],
    ['vm show wo', ['worker', 'workers']],
    ['vm start web wo', ['worker', 'workers']],
    // A flag without a value, although `lock run --wait` has one.
    ['vm start --wait wo', ['worker', 'workers']],
    ['lock run a --wait wo', ['']],
    ['vm migrate web --to ', ['n1', 'n2']],
    ['volume attach v5-0 we', ['web']],
    ['vm scale ', ['workers']],
    ['host drain ', ['n1', 'n2']],
    ['rollout pause ', ['r12']],
    ['rollout start ', ['r12', 'n1', 'n2']],
    ['rollout plan --offline ', ['skip', 'wait']],
    ['vm create ', ['']],
    ['vm create a --device ', ['zigbee']],
    ['vm create a --share ', ['films:/films']],
    ['device show ', ['films', 'zigbee']],
    ['vm copy we', [':file', 'web:']],
    ['vm export we', ['web']],
    ['cluster set vo', ['voters=']],
    ['volume set web/data rep', ['replicate=', 'replicas=']],
    ['cluster backup ', [':file']],
    ['vm create a --flake ', [':directory']],
  ];
  for (const [line, words] of cases) t.same(await complete(line), words, line);
  await api.stop();
  t.same(await complete('vm show '), [''], 'nothing without n3xd');
});

/** Runs a script in a shell that finds n3xctl and the cluster. The double answers meanwhile, so it cannot be awaited in one go. */
async function inShell(t: Test, shell: string, api: ApiDouble, script: string): Promise<string> {
  const directory = scratchDirectory(t);
  writeFileSync(join(directory, 'n3xctl'), `#!/bin/sh\nexec '${process.execPath}' '${BIN}' "$@"\n`);
  chmodSync(join(directory, 'n3xctl'), 0o755);
  const env = {
    PATH: `${directory}${delimiter}${process.env['PATH'] ?? ''}`,
    HOME: directory,
    N3X_SOCKET: api.socket,
    TERM: 'dumb',
    TMPDIR: directory,
  };
  const file = join(directory, 'script');
  writeFileSync(file, script);
  const child: ChildProcess = spawn(shell, shell === 'zsh' ? ['-f', file] : [file], {
    env,
    cwd: directory,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => (output += String(chunk)));
  await new Promise((resolve) => child.once('close', resolve));
  return output;
}

/** Each completes a VM, a flag and a host by its own means, and prints one line for each. */
const SCRIPTS: Readonly<Record<(typeof SHELLS)[number], string>> = {
  bash: `
    source <(n3xctl completion bash)
    try() { COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _n3xctl; echo "\${COMPREPLY[*]}"; }
    try n3xctl vm show '"wo'
    try n3xctl vm create a --hyp
    try n3xctl vm migrate web --to ''`,
  // The completion system works in a line editor only: its last step is replaced, which would show the words.
  zsh: `
    compdef() { registered=$1; }
    source <(n3xctl completion zsh)
    _describe() { print -r -- \${\${(P)4}%%:*}; }
    try() { words=("$@"); CURRENT=$#; $registered; }
    try n3xctl vm show wo
    try n3xctl vm create a --hyp
    try n3xctl vm migrate web --to ''`,
  fish: `
    n3xctl completion fish | source
    for line in 'vm show wo' 'vm create a --hyp' 'vm migrate web --to '
      echo (complete -C "n3xctl $line" | string replace -r '\\t.*' '')
    end`,
};

for (const shell of SHELLS) {
  t.test(`completion in ${shell}`, async (t) => {
    const { code, stdout } = await runCli(['completion', shell]);
    t.equal(code, 0);
    t.ok(stdout.includes('n3xctl __complete -- '), 'it asks n3xctl');
    // Contributors have different shells. What the scripts ask for is tested above, without any.
    if (spawnSync(shell, ['-c', 'true']).status !== 0) return;
    const output = await inShell(t, shell, await cluster(t), SCRIPTS[shell]);
    t.equal(output, 'worker workers\n--hypervisor\nn1 n2\n');
  });
}

t.test('an unknown shell', async (t) => {
  t.match(await runCli(['completion', 'tcsh']), { code: 2, stderr: /bash, zsh, fish/ });
});
