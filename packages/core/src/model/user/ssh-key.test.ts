import t from 'tap';
import { sshKeyIdentity } from './ssh-key.ts';
import { sshKeySchema } from './ssh-key-schema.ts';

t.test('keys as files and agents have them', async (t) => {
  const blob = 'A'.repeat(68);
  for (const key of [
    `ssh-ed25519 ${blob}`,
    `ssh-rsa ${blob}== me@here with words`,
    `sk-ssh-ed25519@openssh.com ${blob} x`,
  ]) {
    t.ok(sshKeySchema.safeParse(key).success, key);
  }
  const wrong = [
    '',
    blob,
    `ssh-dss ${blob}`,
    `ssh-ed25519-cert-v01@openssh.com ${blob}`,
    `ssh-ed25519 ${blob}\nssh-rsa x`,
  ];
  for (const key of [...wrong, `command="x" ssh-ed25519 ${blob}`]) t.notOk(sshKeySchema.safeParse(key).success, key);
  t.equal(sshKeyIdentity(`ssh-ed25519 ${blob} a`), sshKeyIdentity(`ssh-ed25519 ${blob} b`));
});
