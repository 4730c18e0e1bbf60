import { readFile } from 'node:fs/promises';
import { GUEST_FACTS_FILE } from '@n3x/core/guest/guest-facts';
import t from 'tap';
import { GROUPS } from '../../../testing/flake-reference.ts';
import { readHostFile } from './host-file.ts';

const runner = '/nix/store/00000000000000000000000000000000-microvm-qemu-wiki';
const places = { images: [], shares: [], others: [], overlay: null, script: [] };
const facts = { vcpu: 2, mem: 768, disks: 0, places, taps: [], vsockCid: null, addresses: [] };
const block = {
  runner,
  facts,
  autostart: true,
  restartIfChanged: true,
  switches: false,
  prompts: true,
  updateFlake: null,
};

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

t.test('a guest needs no login prompt, and its taps may be any that microvm.nix takes', async (t) => {
  t.match((await read({ prompts: false })).objects, [{ spec: { readiness: { type: 'process' } } }]);
  const taps = Array.from({ length: 10 }, (_, at) => ({ name: `vm-${at}`, mac: `5E:A2:E4:CB:05:D${at}` }));
  const tapsOf = async (all: object[]) => (await read({ facts: { ...facts, taps: all } })).guests[0]?.evaluated.taps;
  t.same((await tapsOf(taps))?.at(-1), { name: 'vm-7', mac: '5e:a2:e4:cb:05:d7' });
  t.equal(await tapsOf([{ name: 'vm+0', mac: '02:00:00:00:00:01' }, ...taps]), undefined);
});

t.test("the host's collection adds settings, and a wrong one is named", async (t) => {
  const { objects } = await read({}, { vms: { wiki: { maxLoss: '5min' } } });
  t.match(objects, [{ spec: { failover: 'restart', maxLossSeconds: 300 } }]);
  await t.rejects(read({}, { vms: { wiki: { disk: '8G' } } }), /wiki.*disk/s);
});

t.test('the module reads the same facts as n3xd', async (t) => {
  t.equal(await readFile(new URL('../../../../../../nix/guest-facts.nix', import.meta.url), 'utf8'), GUEST_FACTS_FILE);
});
