import t from 'tap';
import { runCli } from '../testing/run-cli.ts';

t.test('the words of other tools lead to the right verb or flag', async (t) => {
  for (const [line, meant] of [
    ['vm reboot web --help', 'restart'],
    ['node --help', 'host'],
    ['vm resize web', 'vm update'],
    ['vm backup web', 'backup create'],
    ['host restart n1', 'host reboot'],
    ['vm unlock web', 'vm unprotect'],
    ['usb list', 'host devices'],
    ['vm create web --ram=2G', '--memory'],
    ['vm create web --port 80', '--forward'],
    ['vm update web --cores 2', '--vcpu'],
    ['vm migrate web --target n2', '--to'],
  ] as const) {
    t.match(await runCli(line.split(' ')), { code: 2, stdout: /^$/, stderr: `(did you mean ${meant}` }, line);
  }
  t.match(await runCli('vm create web --onboot=1'.split(' ')), { code: 2, stderr: 'starts with its host' });
  t.match(await runCli('vm migrate web n2'.split(' ')), { code: 2, stderr: '--to HOST' });
  for (const line of ['vm --help', 'help vm', 'vm help', 'vm rm web --help', 'vm -o json --help']) {
    t.match(await runCli(line.split(' ')), { code: 0, stdout: /^Usage: n3xctl vm/ }, line);
  }
});
