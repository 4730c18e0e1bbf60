import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { scratchDirectory } from '../../testing/api-double.ts';
import { runCli } from '../../testing/run-cli.ts';
import { localSsh } from '../../testing/ssh.ts';

t.test('a tunnel carries more than a window each way, despite a talkative login script', async (t) => {
  // The double of the API would close its socket before a slow reader has everything.
  const echo = createServer().on('upgrade', (_, stream) => {
    stream.write('HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: n3x-tunnel\r\n\r\n');
    stream.pipe(stream);
  });
  const socket = join(scratchDirectory(t), 'echo.sock');
  await once(echo.listen(socket), 'listening');
  t.teardown(() => void echo.close());
  const ssh = localSsh(scratchDirectory(t), 'echo Welcome');
  const sent = '0123456789'.repeat(500_000);
  const env = { PATH: ssh.path, N3X_URL: `ssh://me@[::1]:2222${socket}` };
  const { code, stdout } = await runCli(['vm', 'tunnel', 'web'], { env, stdin: new PassThrough().end(sent) });
  t.same([code, stdout.length, stdout === sent], [0, sent.length, true]);
  t.match(ssh.calls(), [/ -l me -p 2222 -- ::1 n3xctl api dial /]);
});

t.test('a failure has one attempt and one line', async (t) => {
  for (const [script, stderr] of [
    ['echo "Permission denied (publickey)." >&2; exit 255', /: Permission denied \(publickey\)\.\nhint: try: ssh /],
    ['exit 127', /has no n3xctl/],
    [`echo "n3xctl: N3X_PROJECT is no name" >&2; exit 2`, /settings .* are wrong/],
    [':', /the socket does not exist/],
  ] as const) {
    const directory = scratchDirectory(t);
    const ssh = localSsh(directory, script);
    const env = { PATH: ssh.path, N3X_URL: `ssh://n1${directory}/none.sock` };
    t.match(await runCli(['vm', 'list'], { env }), { code: 8, stderr });
    t.equal(ssh.calls().length, 1);
  }
});
