/** The guest is a directory, and ssh is a script that runs the command there. So both ends have GNU's tools, as on NixOS. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ApiDouble, scratchDirectory } from '../../testing/api-double.ts';
import { makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('copies in both directions', async (t) => {
  const api = (await ApiDouble.start(t)).on('getVm', () => makeVm());
  api.onTunnel = (stream) => void stream.write('SSH-2.0-test\r\n');
  const cwd = scratchDirectory(t);
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' });
  const sshDoes = (script: string) =>
    writeFileSync(join(cwd, 'ssh'), `#!/bin/sh\nfor line; do :; done\ncd guest\n${script}\n`, { mode: 0o755 });
  const env = { PATH: `${cwd}:${process.env['PATH']}`, N3X_SOCKET: api.socket };
  const copy = (...args: string[]) => runCli(['vm', 'copy', ...args], { cwd, env });
  const copies = async (...args: string[]) => t.has(await copy(...args), { code: 0, stderr: '' }, args.join(' '));
  sshDoes('exec sh -c "$line"');
  sh('mkdir -p guest/srv site/empty outside; echo 1 >site/a; ln -s a site/link; ln -s site result');

  t.equal((await copy('site', 'web:srv', '--project', 'shop')).stdout, 'copied 2 files (2B) to web:srv\n');
  t.match(api.seen('getVm')[0]?.params, { name: 'shop.web' });
  sh('chmod 600 guest/srv/site/a; echo 2 >site/a');
  await copies('result/.', 'web:~/srv/site');
  t.equal(sh('stat -c %a guest/srv/site/a'), '600\n', 'a private file stays private');
  await copies('web:srv/site', 'back');
  t.equal(sh('diff -r --no-dereference site back; ls -A guest/srv'), 'site\n');
  await copies('site/a', 'site/link', 'result', 'web:');
  t.equal(sh('cat guest/a guest/link guest/result/a'), '2\n2\n2\n');

  const odd = `-a b:'"$HOME*\\n\n`;
  writeFileSync(join(cwd, odd), 'odd');
  await copies('--', odd, 'web:');
  await copies(`web:${odd}`, './b:c');
  t.equal(sh('cat b:c'), 'odd');

  sh(
    'echo mine >outside/a; rm back/a; ln -s ../outside/a back/a; chmod 4755 guest/srv/site/a; mkfifo guest/srv/site/pipe',
  );
  await copies('web:srv/site/.', 'back');
  t.equal(
    sh('cat outside/a; ls -A back; find back -perm -4000'),
    'mine\na\nempty\nlink\n',
    'only plain files, and only in the target',
  );

  sh(
    'mkdir -p next/sub guest/app/sub guest/app/z; ln -s ../../../outside/a guest/app/sub/.a; echo 3 | tee next/sub/.a next/z',
  );
  t.match(await copy('next/.', 'web:app'), { code: 1, stderr: /z is a directory/ });
  t.equal(sh('cat guest/app/sub/.a; rmdir guest/app/z'), 'mine\n', 'a conflict changes nothing');
  await copies('next/.', 'web:app');
  t.equal(sh('cat outside/a guest/app/sub/.a'), 'mine\n3\n', 'a link in the guest is replaced');

  // The pipe is full, so tar is still reading when the file grows.
  sh('head -c 1000000 /dev/zero >guest/log');
  sshDoes('{ sh -c "$line"; echo $? >code; } | { head -c 512; echo >>log; cat; }; exit $(cat code)');
  t.match(await copy('web:log', '.'), { code: 0, stderr: /changed during the copy/ });
  t.equal(sh('wc -c <log'), '1000000\n');
  sshDoes('exec sh -c "$line"');

  const before = sh('find . | sort');
  t.match(await copy('web:none', '.'), { code: 3, stderr: /no such file or directory in the guest/ });
  t.match(await copy('none', 'web:'), { code: 3, stderr: /none: no such file/ });
  t.match(await copy('site', 'web:no/such'), { code: 3, stderr: /has no directory/ });
  t.match(await copy('web:srv', './b:c'), { code: 4, stderr: /is not a directory/ });
  sshDoes('head -c 512 | sh -c "$line"');
  t.match(await copy('site', 'web:new'), { code: 1, stderr: /broke off/ });
  sshDoes('sh -c "$line" | head -c 512; exit 255');
  t.match(await copy('web:srv', 'new'), { code: 1, stderr: /connection broke/ });
  t.equal(sh('find . | sort'), before, 'failures leave nothing');
});

t.test('wrong input is refused before any connection', async (t) => {
  const env = { N3X_SOCKET: join(scratchDirectory(t), 'none') };
  for (const [line, stderr] of Object.entries({
    'copy a': /a source and a target/,
    'copy a shop/web:b': /PROJECT.VM:PATH/,
    'copy a:b c:d': /both in a guest/,
    'copy web:a web:b .': /one source/,
    'copy a/x b/x web:': /two sources/,
    'exec web grep -q x': /write -- before/,
    'exec web -e a-b=1 -- true': /not the name of a variable/,
    'exec web -e UNSET -- true': /not set here/,
    'port-forward web 53/udp': /is not \[LOCAL:\]PORT/,
    'port-forward web 70000': /65535/,
    'port-forward web 80 80:81': /named twice/,
    'port-forward web 80 --address x': /not an IP address/,
  })) {
    t.match(await runCli(['vm', ...line.split(' ')], { env }), { code: 2, stderr }, line);
  }
});
