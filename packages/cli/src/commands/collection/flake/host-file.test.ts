import { readFile } from 'node:fs/promises';
import { GUEST_FACTS_FILE } from '@n3x/core/guest/guest-facts';
import t from 'tap';
import { GROUPS } from '../../../testing/flake-reference.ts';
import { readHostFile } from './host-file.ts';

const runner = '/nix/store/00000000000000000000000000000000-microvm-qemu-wiki';
const places = { images: [], shares: [], others: [], overlay: null, script: [] };
const facts = { vcpu: 2, mem: 768, disks: 0, places, taps: [], vsockCid: null, addresses: [] };
const block = { runner, facts, autostart: true, restartIfChanged: true, switches: false, updateFlake: null };

function read(changes: object, collection: object = {}) {
  const content = { version: 1, system: 'x86_64-linux', guests: { wiki: { ...block, ...changes } }, collection };
  return readHostFile(GROUPS, content, 'n1');
}

t.test('a block is a VM with its built runner, which stays on its host', async (t) => {
  const { objects, guests } = await read({});
  const spec = { source: { ref: runner, prebuilt: { vcpu: 2 } }, vcpu: 2, memoryMib: 768, failover: 'stay' };
  t.match(objects, [{ kind: 'vm', name: 'wiki', spec, atNextStart: undefined }]);
  t.match(guests, [{ name: 'wiki', runner, autostart: true }]);
  t.match((await read({ restartIfChanged: false })).objects, [{ atNextStart: true }]);
  t.match((await read({ updateFlake: 'github:acme/infra' })).objects, [
    { spec: { source: { ref: 'github:acme/infra', prebuilt: undefined } } },
  ]);
});

t.test("the host's collection adds settings, and a wrong one is named", async (t) => {
  const { objects } = await read({}, { vms: { wiki: { maxLoss: '5min' } } });
  t.match(objects, [{ spec: { failover: 'restart', maxLossSeconds: 300 } }]);
  await t.rejects(read({}, { vms: { wiki: { disk: '8G' } } }), /wiki.*disk/s);
});

t.test('the module reads the same facts as n3xd', async (t) => {
  t.equal(await readFile(new URL('../../../../../../nix/guest-facts.nix', import.meta.url), 'utf8'), GUEST_FACTS_FILE);
});
