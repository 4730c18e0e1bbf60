import * as fc from 'fast-check';
import t from 'tap';
import { inlineOf } from './flake-writer.ts';
import { guestFiles, settingsDisk } from './settings.ts';
import { testGuest } from './test-guests.ts';

const KEY = `ssh-ed25519 ${'A'.repeat(68)} me "and" $you`;

function filesOf(source: Parameters<typeof testGuest>[1]) {
  const guest = testGuest('web', source);
  return guestFiles(inlineOf(guest), guest.allocation);
}

t.test('keys and forwarded ports are settings', async (t) => {
  const forwards = [{ guestPort: 80 }, { guestPort: 80, hostPort: 81 }, { guestPort: 53, protocol: 'udp' as const }];
  const files = filesOf({ interfaces: [{ type: 'user' }], forwards, sshKeys: [KEY] });
  t.equal(
    settingsDisk(files).trimEnd(),
    [
      'n3x-settings-1',
      `n3x/vm/ssh-keys ${KEY}`,
      'n3x/vm/open-ssh yes',
      'n3x/vm/ports.nft tcp dport 80 accept',
      'n3x/vm/ports.nft udp dport 53 accept',
    ].join('\n'),
  );
});

t.test('ssh is open to a network only if there is no other way in', async (t) => {
  const isOpen = (source: Parameters<typeof testGuest>[1]) => filesOf(source)['n3x/vm/open-ssh']?.length === 1;
  t.equal(isOpen({ interfaces: [{ type: 'user' }] }), false, 'without a login');
  t.equal(isOpen({ interfaces: [{ type: 'user' }], sshKeys: [KEY] }), true, 'only its host can come in');
  t.equal(isOpen({ interfaces: [{ type: 'user' }, { type: 'tap' }], sshKeys: [KEY] }), false);
  t.equal(isOpen({ hypervisor: 'stratovirt', interfaces: [{ type: 'tap' }], sshKeys: [KEY] }), true, 'no vsock');
});

t.test('the disk has whole sectors, whatever a key says', async () => {
  const comment = fc.string({ unit: 'grapheme', maxLength: 3000, size: 'max' }).filter((text) => !/[\n\0]/.test(text));
  await fc.assert(
    fc.property(comment, (text) => new TextEncoder().encode(settingsDisk({ file: [text] })).length % 4096 === 0),
  );
});

t.test('a line cannot become two', async (t) => {
  t.throws(() => settingsDisk({ file: ['a\nsystemd/system/evil.service b'] }));
});
