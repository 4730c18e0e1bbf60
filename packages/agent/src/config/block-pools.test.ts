import t from 'tap';
import { readConfig } from './load.ts';

function read(keys: string) {
  return readConfig(`[[pools]]\nname = "p"\npath = "/srv/p"\n${keys}\n`, { file: null, base: '/', hostname: 'n1' });
}

t.test('pools on LVM and ZFS name their storage', async (t) => {
  const pools = (keys: object) => ({ ok: true, loaded: { config: { pools: [{ name: 'default' }, { keys }] } } });
  t.match(read('type = "lvm-thin"\nthin_pool = "my-vg/vms"'), pools({ type: 'lvm-thin', thin_pool: 'my-vg/vms' }));
  t.match(read('type = "zfs"\ndataset = "tank/vms"'), pools({ type: 'zfs', dataset: 'tank/vms' }));
});

t.test('wrong keys get one line', async (t) => {
  for (const [keys, problem] of [
    ['type = "lvm-thin"', /thin_pool/],
    ['type = "lvm-thin"\nthin_pool = "/dev/vg0/vms"', /thin_pool: .*"vg0\/vms"/],
    ['type = "lvm-thin"\nthin_pool = "-f/vms"', /"vg0\/vms"/],
    ['type = "zfs"\ndataset = "/tank/vms"', /"tank\/vms"/],
    ['type = "zfs"\ndataset = "tank@now"', /"tank\/vms"/],
    ['type = "lvm"', /lvm-thin/],
    ['dataset = "tank/vms"', /dataset/],
  ] as const) {
    const result = read(keys);
    t.equal(result.ok ? 0 : result.problems.length, 1, keys);
    t.match(result, { problems: [problem] });
  }
});
