import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { repositoryProblem } from '@n3x/core/model/backup/backup-target';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { accessTo } from './credentials.ts';

t.test('a repository names no password, option or program', async (t) => {
  for (const good of [
    '/srv/a b',
    'sftp:me@vault:n3x',
    'sftp://me@[::1]:22//srv',
    's3:vault/b',
    'rest:http://vault:80/',
  ]) {
    t.equal(repositoryProblem(good), undefined, good);
  }
  for (const bad of [
    'here',
    'sftp:-oX=y:/p',
    'rclone:x:y',
    'rest:http://me:hunter2@vault/',
    'sftp://me:hunter2@vault/p',
  ]) {
    t.match(repositoryProblem(bad), /^(?!.*hunter2)./, bad);
  }
});

t.test('credentials reach restic only through its environment', async (t) => {
  const directory = await scratch(t);
  const keyFile = join(directory, 'key');
  const credentialsFile = join(directory, 'login');
  const settings = { repository: 'rest:http://vault/', keyFile, credentialsFile };
  await t.rejects(accessTo(settings, 'n1'), /the key file .* does not exist on host n1/);
  await writeFile(keyFile, 'key');
  await writeFile(credentialsFile, '# REST\nRESTIC_REST_USERNAME=me\nRESTIC_REST_PASSWORD="a/b"\n');
  const { options, env, secrets } = await accessTo(settings, 'n1');
  t.same([options, env['RESTIC_REPOSITORY'], secrets], [[], 'rest:http://me:a%2Fb@vault/', ['a/b', 'a%2Fb']]);
  await t.rejects(accessTo({ ...settings, repository: 's3:vault/b' }, 'n1'), /S3 needs --credentials/);
  await writeFile(credentialsFile, 'LD_PRELOAD=hunter2\n');
  await t.rejects(accessTo(settings, 'n1'), { message: /^line 1 of (?!.*hunter2)/ });
});
