/** Runs the script with which the guest of a clone gets its own ssh host keys. */
import { readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { NEW_KEYS_SCRIPT } from '@n3x/core/guest/clone-key';
import t from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';

t.test('the keys of the original go once, and those of the clone stay', async (t) => {
  const directory = await scratch(t);
  const key = join(directory, 'ssh_host_ed25519_key');
  const boot = async (id: string) => {
    const script = `directory=$1 id=$2\n${NEW_KEYS_SCRIPT}`;
    t.equal((await exec(['bash', '-ec', script, '', directory, id], { timeoutMs: 60_000 })).code, 0);
    return (await readdir(directory)).filter((name) => /_key(?:\.pub)?$/.test(name));
  };
  t.same(await boot('without a disk'), []);
  for (const file of [key, `${key}.pub`]) await writeFile(file, 'original');
  await symlink(`${key}.pub`, join(directory, 'ssh_host_linked_key'));
  t.same(await boot('clone'), ['ssh_host_linked_key']);
  t.equal(await readFile(`${key}.before-clone`, 'utf8'), 'original');
  await writeFile(key, 'own');
  t.same(await boot('clone'), ['ssh_host_ed25519_key', 'ssh_host_linked_key']);
  t.same(await boot('clone of the clone'), ['ssh_host_linked_key']);
});
