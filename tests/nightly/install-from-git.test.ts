/** `npm install -g` of a Git URL builds the package. It needs npm's registry, for the packages of the lockfile. */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { withOutsideNetwork } from '../../scripts/reporting/network.ts';
import { bootsGuest } from '../packaging/first-guest.ts';
import { copySources, usersEnvironment } from '../packaging/npm-package.ts';

const run = promisify(execFile);

t.test('the programs work after npm has deleted its clone', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-git-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const prefix = join(directory, 'prefix');
  const sources = await copySources(directory);
  const env = usersEnvironment();
  const commit = 'git init -q && git add -A && git -c user.name=test -c user.email=test@localhost commit -qm sources';
  await run('sh', ['-c', commit], { cwd: sources });
  const url = `git+file://${sources}`;
  const install = ['npm', 'install', '-g', '--prefix', prefix, `--allow-scripts=${url}`, url] as const;
  const { stderr } = await run('env', withOutsideNetwork(install), { env });
  t.equal(stderr, '', 'without a warning');
  for (const name of ['n3xctl', 'n3xd']) {
    t.match(await run(join(prefix, 'bin', name), ['--version'], { env }), { stdout: /^\d+\.\d+\.\d+$/m }, name);
  }
  for (const file of ['agent/systemd/n3xd.service', 'agent/monitoring/alerts.yml', 'cli/dist/manual/index.html']) {
    t.ok(existsSync(join(prefix, 'lib/node_modules/n3x/packages', file)), file);
  }
  await bootsGuest(t, prefix);
});
