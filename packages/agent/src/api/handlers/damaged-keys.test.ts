import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { damagedKeys } from '@n3x/core/model/user/damaged-keys';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import t from 'tap';
import { childEnvironment, exec } from '../../base/exec.ts';
import { scratch } from '../../base/test-scratch.ts';

const specWith = (key: string) => vmSpecSchema.parse({ source: { kind: 'inline', sshKeys: [key] } });

for (const kind of ['ed25519', 'ecdsa', 'rsa -b 1024']) {
  t.test(`a key from ssh-keygen -t ${kind} is taken only whole`, async (t) => {
    const file = join(await scratch(t), 'key');
    await exec(['ssh-keygen', '-q', '-N', '', '-C', '', '-f', file, '-t', ...kind.split(' ')], {
      env: childEnvironment({}),
      timeoutMs: 60_000,
    });
    const key = (await readFile(`${file}.pub`, 'utf8')).trim();
    const cut = Array.from({ length: key.length - 60 }, (_, at) => key.slice(0, 60 + at));
    const withGap = key.slice(0, 50) + key.slice(54);
    const taken = [key, withGap, `${key} a@pc${key} b@pc`, ...cut].filter(
      (one) => damagedKeys(specWith(one), undefined).length === 0,
    );
    t.same(taken, [key]);
    t.same(damagedKeys(specWith(withGap), specWith(withGap)), [], 'a VM that has it can still be changed');
  });
}
