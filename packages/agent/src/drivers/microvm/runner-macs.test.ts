import t from 'tap';
import { macsIn, tapsIn } from './runner-macs.ts';

const MAC = '02:00:00:00:0a:01';
const NAT = '02:00:00:00:0a:02';

t.test('the MACs in the arguments of each hypervisor, without those on user networking', async (t) => {
  for (const text of [
    `-netdev 'user,id=nat,hostfwd=tcp::22-:22' -device 'virtio-net-pci,netdev=nat,mac=${NAT}' -netdev 'tap,id=nat2,ifname=nat2' -device 'virtio-net-pci,netdev=nat2,mac=${MAC},romfile='`,
    `-netdev 'bridge,id=lan,br=br0' -device 'virtio-net-device,netdev=lan,mac=02:00:00:00:0A:01'`,
    `--net 'mac=${MAC},num_queues=2,tap=vm-wiki'`,
    `-n mode=user,tapif=a,guest_mac=${NAT} -n mode=tap,tapif=b,guest_mac=${MAC}`,
    `{\n  "network-interfaces": [\n    {\n      "guest_mac": "${MAC}"\n    }\n  ]\n}`,
  ])
    t.same(macsIn(text), [MAC], text);
});

t.test('the tap that each hypervisor gives a MAC', async (t) => {
  for (const text of [
    `-device 'virtio-net-pci,netdev=vm-a2,mac=${NAT}' -netdev 'tap,id=vm-a,ifname=vm-a' -device 'virtio-net-pci,netdev=vm-a,mac=${MAC},romfile='`,
    `--net 'fd=[3],mac=${NAT}' 'mac=${MAC},num_queues=2,tap=vm-a'`,
    `--net 'tap-name=vm-a,mac=${MAC}'`,
    `-n mode=tap,tapif=b,guest_mac=${NAT} -n mode=tap,tapif=vm-a,guest_mac=${MAC}`,
    JSON.stringify(
      { all: [NAT, MAC].map((mac) => ({ guest_mac: mac, host_dev_name: mac === MAC ? 'vm-a' : 'b' })) },
      null,
      2,
    ),
  ])
    t.same(tapsIn(text, ['vm-a', '']), [{ name: 'vm-a', mac: MAC }], text);
});
