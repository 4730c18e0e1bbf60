import { PassThrough } from 'node:stream';
import { consentRefusal } from '@n3x/core/model/consent';
import t, { type Test } from 'tap';
import { ApiDouble } from '../testing/api-double.ts';
import { makeSet, makeVm } from '../testing/objects.ts';
import { runCli, startCli, until } from '../testing/run-cli.ts';

/** A cluster in which each update and each scaling has these harms. */
async function start(t: Test, ...codes: string[]) {
  const api = await ApiDouble.start(t);
  const guard = (accept: readonly string[]) => {
    const lacking = codes.filter((code) => !accept.includes(code));
    if (lacking.length > 0)
      throw consentRefusal(
        lacking.map((code) => ({ code, message: `${code} happens` })),
        '1.0.0',
      );
    return { changed: true, index: 12 };
  };
  const vm = makeVm({ spec: { source: { kind: 'inline' }, labels: { tier: 'prod' }, secrets: ['a', 'b'] } });
  api.on('getVm', () => vm).on('updateVm', ({ accept }) => ({ vm, ...guard(accept) }));
  api.on('scaleSet', ({ accept }) => ({ set: makeSet(), ...guard(accept) }));
  const args = (line: string) => [...line.split(' '), '--socket', api.socket];
  return { api, args, run: (line: string) => runCli(args(line)) };
}

t.test('a harm needs a typed yes at a terminal, and --yes elsewhere', async (t) => {
  const { api, args, run } = await start(t, 'VolumesDeleted');
  const line = 'vm scale web --count 1';
  const answering = async (answer: string) => {
    const stdin = Object.assign(new PassThrough(), { isTTY: true });
    const running = startCli(args(line), { stdin, stderrIsTerminal: true });
    await until(() => / to continue: /.test(running.output().stderr));
    stdin.end(answer);
    return running.result;
  };
  const accepted = () => api.seen('scaleSet').filter(({ accept }) => accept.length > 0).length;
  const refused = await run(line);
  t.match(
    refused.stderr,
    /^n3xctl: nothing was changed, because this would follow: VolumesDeleted happens\nhint: .* add --yes\n$/,
  );
  t.not(refused.code, 0);
  t.match(JSON.parse((await run(`${line} -o json`)).stderr).error.details.consequences, [{ code: /^VolumesDeleted$/ }]);
  t.match(await answering('no\n'), { code: 2, stderr: /If you continue:\n {2}VolumesDeleted happens\n/ });
  t.equal(accepted(), 0);
  t.equal((await answering('yes\n')).code, 0);
  t.equal((await run(`${line} --yes`)).code, 0);
  t.equal(accepted(), 2);
});

t.test('a flag that names a harm needs no consent, and covers no other harm', async (t) => {
  for (const [flags, code, passes] of [
    ['--label owner=ann', 'BackupsEnd', false],
    ['--label owner=ann -y', 'BackupsEnd', true],
    ['--add-label tier=test', 'BackupsEnd', false],
    ['--remove-label tier', 'BackupsEnd', true],
    ['--label none', 'RulesEnd', true],
    ['--remove-label tier --net other', 'RulesEnd', false],
    ['--remove-label tier', 'FailoverEnds', false],
    ['--max-loss none', 'ReplicasEnd', true],
    ['--failover stay', 'FailoverEnds', true],
    ['--disposable', 'DataDisposable', true],
  ] as const) {
    const { run } = await start(t, code);
    t.equal((await run(`vm update web ${flags}`)).code === 0, passes, `${flags} with ${code}`);
  }
});

t.test('a flag that replaces a list drops no secret in silence', async (t) => {
  const { api, run } = await start(t);
  t.match(
    (await run('vm update web --secret a --secret c')).stderr,
    /nothing was changed, because this would follow: web loses b from its secrets/,
  );
  t.equal(api.seen('updateVm').length, 0);
  for (const flags of ['--secret c --yes', '--secret none', '--remove-secret b', '--secret a --secret b --secret c'])
    t.equal((await run(`vm update web ${flags}`)).code, 0, flags);
});
