/** `host power` and `host power-method`. */
import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { makeHost } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('wrong input sends nothing', async (t) => {
  const api = await ApiDouble.start(t);
  const wol = 'power-method set n2 --mac 3c:ec:ef:12:ab:cd';
  for (const [line, stderr] of Object.entries({
    'power n2 reset': /on, off, cycle/,
    'power n2 off --pxe uefi': /--pxe goes with/,
    'power n2 on --force': /--force goes with/,
    'power n2 status --wait': /--wait goes with/,
    'power-method set n2': /either --mac/,
    'power-method set n2 --mac ff:ff:ff:ff:ff:ff': /--mac: .* is like/,
    [`${wol} --user n3x`]: /either --mac/,
    [`${wol} --broadcast lan`]: /--broadcast: .* is like/,
    [`${wol} --port 0`]: /--port: use a number/,
    'power-method set n2 --bmc 127.0.0.1:623 --user n3x --secret pw': /--bmc: .*without a port/,
    'power-method set n2 --bmc ::1 --user n3x --secret Hunter2!': /^n3xctl: --secret takes the name[^!]*$/,
  })) {
    t.match(await runCli(['host', ...line.split(' '), '--socket', api.socket]), { code: 2, stderr }, line);
  }
  t.same(api.requests, []);
});

t.test('cycle --wait ends at the next boot, although the host counts as reachable throughout', async (t) => {
  const api = await ApiDouble.start(t);
  const boots = ['old', 'old', 'new'];
  api
    .on('getHost', () => makeHost({ name: 'n2' }))
    .on('cycleHost', () => ({ host: 'n2', method: 'ipmi' as const, from: 'n1', changed: true }))
    .on('getHostPower', () => ({ host: 'n2', bootId: boots.shift() ?? '', problem: null, obstacle: null }));
  const result = await runCli(['host', 'power', 'n2', 'cycle', '--wait', '-y', '--socket', api.socket]);
  t.match(result, { code: 0, stdout: 'host n2: is up\n' });
  t.same(boots, []);
});
