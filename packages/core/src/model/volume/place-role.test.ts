import t from 'tap';
import type { DataPlace } from './data-place.ts';
import { withRole } from './place-role.ts';

const roleOf = (path: string, mountPoint: string, more: Partial<DataPlace> = {}) =>
  withRole({ type: 'share', path, mountPoint, ...more }, 'wiki').role;

t.test("a place is the guest's own by its name with a second sign, or as an image", async (t) => {
  t.equal(roleOf('/persist/wiki', '/var/lib/wiki'), 'own');
  t.equal(roleOf('/persist/wiki/db', '/data'), 'own');
  t.equal(roleOf('/tank/wiki', '/data'), 'host');
  t.equal(roleOf('/mnt/wiki', '/var/lib/wiki'), 'host');
  t.equal(roleOf('/persist/etc/ssh', '/etc/ssh'), 'host', "the host's keys");
  t.equal(roleOf('/tank/vm-wiki/files', '/data'), 'own');
  t.equal(roleOf('/persist/a', '/var/lib/postgresql'), 'host');
  t.equal(roleOf('/persist/a.img', '/data', { type: 'image' }), 'own');
  t.equal(roleOf('/tank/wikipedia', '/data'), 'host', 'only a whole word is its name');
  t.equal(roleOf('/srv/media', '/media'), 'host');
});

t.test("the host's system, journals, secrets and the store are recognised", async (t) => {
  for (const path of ['/', '/home', '/var/lib', '/run/wiki']) t.equal(roleOf(path, '/persist'), 'system', path);
  t.equal(roleOf('journal', '/var/log/journal'), 'journal');
  t.equal(roleOf('/run/secrets/wiki', '/keys'), 'secrets');
  t.equal(roleOf('/var/lib/keys/wiki', '/var/lib/sops-nix'), 'secrets');
  t.equal(roleOf('/nix/store', '/nix/.ro-store'), 'store');
});

t.test("data in the VM's directory and read-only places have no role", async (t) => {
  t.equal(roleOf('persist', '/persist'), undefined);
  t.equal(roleOf('/persist/wiki', '/data', { readOnly: true }), undefined);
});
