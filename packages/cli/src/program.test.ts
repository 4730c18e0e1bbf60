import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { EXIT_CODE_MEANINGS } from './output/exit-codes.ts';
import { ApiDouble, apiError, HANG } from './testing/api-double.ts';
import { reference } from './testing/reference.ts';
import { runCli } from './testing/run-cli.ts';
import { commandTree } from './testing/tree.ts';

const BIN = fileURLToPath(new URL('../bin/n3xctl.mjs', import.meta.url));

t.test('unknown words are answered with the near miss', async (t) => {
  const cases: readonly (readonly [line: string, stderr: string])[] = [
    ['cluste status', "n3xctl: unknown command 'cluste' (did you mean cluster?)\n"],
    ['whatif n1 dies', "n3xctl: unknown command 'n1': use one of host, vm, rollout, shape, last\n"],
    [
      'apply a.yaml',
      "n3xctl: too many arguments for 'apply'. Expected 0 arguments but got 1: a.yaml.\nhint: usage: n3xctl apply (-f <path> | --flake <ref>) [options]\n",
    ],
    ['diff -f nope', 'n3xctl: cannot read nope: no such file or directory\n'],
    ['vm lst', "n3xctl: unknown command 'lst' (did you mean list?)\n"],
    ['token revok x', "n3xctl: unknown command 'revok' (did you mean revoke?)\n"],
    ['vm create web --vcpus 2', "n3xctl: unknown option '--vcpus' (did you mean --vcpu?)\n"],
    [
      'notify add w webhook --url x',
      "n3xctl: unknown option '--url'\nhint: put the value into a file, and name that with --url-file\n",
    ],
    ['vm list --outptu json', "n3xctl: unknown option '--outptu' (did you mean --output?)\n"],
    [
      'vm list -o jsn',
      "n3xctl: option '-o, --output <format>' argument 'jsn' is invalid. Allowed choices are table, wide, json, yaml (did you mean json?)\n",
    ],
    [
      'vm list now',
      "n3xctl: too many arguments for 'list'. Expected 0 arguments but got 1: now.\nhint: usage: n3xctl vm list [options]\n",
    ],
    ['vm show', "n3xctl: missing required argument 'vm'\nhint: usage: n3xctl vm show [options] <vm>\n"],
    [
      'vm ssh web uname -a',
      "n3xctl: unknown option '-a'\nhint: if -a belongs to the command to run, write -- before that command: n3xctl vm ssh [options] <vm> [-- command...]\n",
    ],
    [
      'lock run deploy ls --all',
      "n3xctl: unknown option '--all'\nhint: if --all belongs to the command to run, write -- before that command: n3xctl lock run [options] <lock> -- <command> [argument...]\n",
    ],
    [
      'lock release deploy',
      "n3xctl: required option '--token <n>' not specified\nhint: usage: n3xctl lock release [options] <lock>\n",
    ],
    [
      'network set lan --dhcp external',
      "n3xctl: unknown option '--dhcp'\nhint: --dhcp is an option of n3xctl network create\n",
    ],
    ['vm list --timeout', "n3xctl: option '--timeout <duration>' argument missing\n"],
  ];
  for (const [line, stderr] of cases) {
    t.same(await runCli(line.split(' ')), { code: 2, stdout: '', stderr }, line);
  }
  const json = await runCli(['-o', 'json', 'vm', 'lst']);
  t.match(JSON.parse(json.stderr), { error: { code: 'USAGE', exitCode: 2 } });
});

t.test('n3xd out of reach, out of time and without a quorum', async (t) => {
  const nowhere = await runCli(['vm', 'list', '--socket', '/nowhere/n3xd.sock']);
  t.equal(nowhere.code, 8);
  t.match(nowhere.stderr, /^n3xctl: cannot reach n3xd on \/nowhere\/n3xd.sock: .*\nhint: /);
  const environment = await runCli(['vm', 'list'], { env: { N3X_SOCKET: '/elsewhere.sock' } });
  t.match(environment.stderr, /^n3xctl: cannot reach n3xd on \/elsewhere.sock/);
  const api = await ApiDouble.start(t);
  api.on('listVms', () => HANG);
  const late = await runCli(['vm', 'list', '--timeout', '1s', '--socket', api.socket]);
  t.same(late, { code: 6, stdout: '', stderr: 'n3xctl: no answer from n3xd within 1 s\n' });
  api.on('listVms', () => {
    throw apiError(ERROR_CODES.noQuorum, 'no leader with a quorum was reached');
  });
  const lost = await runCli(['vm', 'list', '--timeout', '1500ms', '--socket', api.socket]);
  t.equal(lost.code, 5);
  t.match(lost.stderr, /^n3xctl: no leader with a quorum was reached\nhint: .*--stale/);
});

t.test('words of other tools are answered with ours', async (t) => {
  for (const [line, meant] of [
    ['vm ps', 'list'],
    ['vm destroy web', 'delete'],
    ['key purge ci', 'revoke'],
    ['cluster rm n1', 'leave'],
    ['ls', 'vm list'],
    ['ps', 'vm list'],
    ['rm web', 'vm delete'],
    ['ssh web', 'vm ssh'],
    ['status', 'cluster status'],
    ['node list', 'host'],
    ['rollout get r1', 'status'],
    ['rollout stop', 'abort'],
  ] as const) {
    t.match(await runCli(line.split(' ')), { code: 2, stderr: `(did you mean ${meant}?)` }, line);
  }
});

t.test('verbs of n3xd are answered with n3xd', async (t) => {
  for (const line of ['restore backup', 'cluster recover']) {
    t.match(await runCli(line.split(' ')), { code: 2, stderr: /\nhint: n3xd does this, .*: n3xd \w+ --help\n$/ }, line);
  }
});

t.test('version tells its own without n3xd', async (t) => {
  for (const flag of ['--version', '-V']) t.match(await runCli([flag]), { code: 0, stdout: /^\d+\.\d+\.\d+\n$/ });
  const alone = await runCli(['version', '--socket', '/nowhere.sock', '-o', 'json']);
  t.same(alone.code, 0);
  t.match(JSON.parse(alone.stdout), { n3xctl: /^\d+\.\d+\.\d+$/, n3xd: null });
  const api = await ApiDouble.start(t);
  api.on('getVersion', () => ({ version: '9.8.7', api: 'v1' as const, commandFormats: [2, 2] as [number, number] }));
  t.match((await runCli(['version', '--socket', api.socket])).stdout, /^n3xctl \d.*\nn3xd {3}9\.8\.7\n$/);
});

t.test('the program itself', async (t) => {
  const result = spawnSync(process.execPath, [BIN, 'vm', 'lst'], { encoding: 'utf8' });
  t.same(
    [result.status, result.stdout, result.stderr],
    [2, '', "n3xctl: unknown command 'lst' (did you mean list?)\n"],
  );
});

t.test('output that cannot be written is a failure, a reader that has enough is none', async (t) => {
  const sh = (script: string) =>
    spawnSync('sh', ['-c', script, 'sh', process.execPath, BIN], {
      encoding: 'utf8',
      env: { PATH: process.env['PATH'] },
    });
  const full = sh('"$1" "$2" help vm create >/dev/full');
  t.not(full.status, 0);
  t.match(full.stderr, /^n3xctl: [^\n]+\n$/);
  const closed = sh('"$1" "$2" help vm create | true');
  t.same([closed.status, closed.stderr], [0, '']);
});

// verbs/help.test.ts checks that the help of each verb has all its flags.
t.test('the documentation has every verb, every common option and every exit code', async (t) => {
  const file = new URL('../../../docs/reference/cli.md', import.meta.url);
  const program = commandTree();
  const [guide = ''] = readFileSync(file, 'utf8').split(/(?<=\n<!-- Generated .* -->\n)/);
  const whole = `${guide}\n${reference()}\n`;
  if (process.env['N3X_REWRITE'] === '1') writeFileSync(file, whole);
  t.equal(readFileSync(file, 'utf8'), whole, '`npm run generate` writes the reference again');
  for (const { long } of program.options) t.ok(guide.includes(`\`${long}`), `${long} is in the guide`);
  for (const [code, meaning] of EXIT_CODE_MEANINGS)
    t.ok(guide.includes(`| ${code} | ${meaning} |`), `exit code ${code}`);
});
