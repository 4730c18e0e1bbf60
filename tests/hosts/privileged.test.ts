/** Programs that get a transient unit behave like children of n3xd. Each case runs in a service that may not mount. */
import { join } from 'node:path';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { PACKAGE } from './host-root.ts';
import { Lab } from './lab.ts';

const timeoutMs = 60_000;
const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
const host = lab.host('n1');
const sh = async (script: string) => (await host.must(['sh', '-ec', script], { timeoutMs })).trim();
const units = () => sh('systemctl list-units --all --no-legend | grep -c "n3x: work on files" || true');

function sandboxed(body: string, ...flags: string[]): Promise<string> {
  const source = `import { execSync } from 'node:child_process'; import { Readable } from 'node:stream';
    import { execPrivileged } from '${join(PACKAGE, 'lib/n3x/packages/agent/src/base/privileged.ts')}';
    const run = (script, options) => execPrivileged(['sh', '-c', script], { timeoutMs: ${timeoutMs}, ...options });
    console.log(JSON.stringify(await (async () => { ${body} })()));`;
  const limits = ['--property=RestrictNamespaces=yes', '--property=RestrictSUIDSGID=yes'];
  const node = [join(PACKAGE, 'lib/node'), '--no-warnings', '--input-type=module', '-e'];
  const unit = ['--quiet', '--collect', '--description=a sandbox', ...limits, ...flags];
  return host.must(['systemd-run', ...unit, ...node, source.replaceAll('$', '$$$$')], { timeoutMs });
}
const resultOf = async (body: string) => JSON.parse(await sandboxed(body, '--wait', '--pipe'));

await t.test('it has the rights, its streams, its directory and its exit code', async (t) => {
  const script = 'cat >suid; chmod 4755 suid; stat -c %a suid; cat /srv/suid; echo oh >&2; exit 3';
  const result = await resultOf(`return run('${script}', { cwd: '/srv', input: Readable.from(['text']) })`);
  t.has(result, { code: 3, stdout: '4755\ntext', stderr: 'oh\n' });
});

await t.test('its environment arrives as it is, and systemd does not learn it', async (t) => {
  const value = 'secret \'a\' "b" \\ $HOME %n\n`id` ä\n';
  const script = 'printf %s "$KEY"; systemctl show $(ps -o unit= $$) | grep -c "secre[t]" >&2';
  const options = { env: { PATH: '/usr/bin', KEY: value } };
  const result = await resultOf(`return run(${JSON.stringify(script)}, ${JSON.stringify(options)})`);
  t.has(result, { stdout: value, stderr: '0\n' });
});

await t.test('no end by a signal counts as a success', async (t) => {
  for (const script of ['kill -TERM $$', 'kill -TERM $PPID', 'systemctl stop $(ps -o unit= $$); sleep 50'])
    t.equal((await resultOf(`return run('${script}')`)).code, null, script);
});

await t.test('it has ended when an abort returns', async (t) => {
  for (const abort of ['ended.abort()', '']) {
    const left = await resultOf(`const ended = new AbortController(); ${abort};
      const { code } = await run('sleep 5001 & echo on; wait', { signal: ended.signal, onOutput: (_, stream) => stream === 'stdout' && ended.abort() });
      return [code, execSync('pgrep -cxf "sleep 5001" || true').toString()];`);
    t.same(left, [null, '0\n']);
  }
});

await t.test('it ends with its caller', async (t) => {
  await sandboxed(`await run('sleep 5002')`, '--unit=caller', '--property=KillMode=process');
  await until('it runs', timeoutMs, async () => (await sh('pgrep -cxf "sleep 5002" || true')) === '1');
  await sh('kill -KILL $(systemctl show --value -p MainPID caller)');
  await until('its unit is gone', timeoutMs, async () => (await units()) === '0');
  t.equal(await sh('pgrep -cxf "sleep 5002" || true'), '0');
});
