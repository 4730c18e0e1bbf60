import { writeFile } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { findNixUser } from './nix-user.ts';

t.test('the user comes from the host’s database', async (t) => {
  const directory = await scratch(t);
  const database = join(directory, 'passwd');
  await writeFile(database, 'root:x:0:0::/root:/bin/sh\nn3x-nix:x:321:654:Flakes:/var/lib/n3x-nix:/bin/false\n');
  const user = { name: 'n3x-nix', uid: 321, gid: 654, home: '/var/lib/n3x-nix' };
  t.same(await findNixUser('n3x-nix', database), user);
  t.equal(await findNixUser(undefined, database), undefined);
  t.equal(await findNixUser(userInfo().username, database), undefined, 'n3xd is that user already');
  await t.rejects(findNixUser('n3x', database), {
    reason: 'HostError',
    retriable: true,
    message: /nix\.user is n3x, but this host has no such user: create it/,
  });
});
