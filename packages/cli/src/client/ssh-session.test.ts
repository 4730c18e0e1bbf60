import { PassThrough } from 'node:stream';
import t from 'tap';
import { ApiDouble, scratchDirectory } from '../testing/api-double.ts';
import { runCli } from '../testing/run-cli.ts';
import { localSsh } from '../testing/ssh.ts';

t.test('a tunnel carries more than a window each way, despite a talkative login script', async (t) => {
  const api = await ApiDouble.start(t);
  api.onTunnel = (stream) => stream.pipe(stream);
  const ssh = localSsh(scratchDirectory(t), 'echo Welcome');
  const sent = '0123456789'.repeat(500_000);
  const env = { PATH: ssh.path, N3X_URL: `ssh://me@[::1]:2222${api.socket}` };
  const { code, stdout } = await runCli(['vm', 'tunnel', 'web'], { env, stdin: new PassThrough().end(sent) });
  t.same([code, stdout.length, stdout === sent], [0, sent.length, true]);
  t.match(ssh.calls(), [/ -l me -p 2222 -- ::1 n3xctl api dial /]);
});

t.test('a failure has one attempt and one line', async (t) => {
  for (const [script, stderr] of [
    ['echo "Permission denied (publickey)." >&2; exit 255', /: Permission denied \(publickey\)\.\nhint: try: ssh /],
    ['exit 127', /has no n3xctl/],
    [`echo "n3xctl: unknown command 'api'" >&2; exit 2`, /too old/],
    [':', /the socket does not exist/],
  ] as const) {
    const directory = scratchDirectory(t);
    const ssh = localSsh(directory, script);
    const env = { PATH: ssh.path, N3X_URL: `ssh://n1${directory}/none.sock` };
    t.match(await runCli(['vm', 'list'], { env }), { code: 8, stderr });
    t.equal(ssh.calls().length, 1);
  }
});
