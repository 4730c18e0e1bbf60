/** Shaping with the real netem. The drivers run here, and their programs in a small machine that has only a shell. */
import { shapeHost } from '@n3x/agent/drivers/network/host-shaping';
import { parseLinks } from '@n3x/agent/drivers/network/links';
import { keepShapes } from '@n3x/agent/drivers/network/shaping';
import { builtInParams, type LinkFigures, PROFILE_NUMBERS } from '@n3x/core/model/host/link-profile';
import { type GuestLink, NO_NETWORKS } from '@n3x/core/ports/networks';
import t from 'tap';
import { SmallMachine } from './small-machine.ts';

const timeout = 1_800_000;
t.setTimeout(timeout);
/** The stranger is on the same link as the peer, and is no host. */
const PEER = '192.0.2.2';
const PEER6 = 'fd00::2';
const STRANGER = '192.0.2.9';
const BRIDGED = '198.51.100.2';
const EDGE: LinkFigures = {
  ...builtInParams('constrained'),
  latency: { minMs: 90, maxMs: 110, slowPermille: 0, slowMs: 110 },
};

const machine = await SmallMachine.start(t, timeout);
const inside = (script: string) => machine.run(script);
const sh = (script: string) => machine.must(script);
const exec = machine.exec();
const begin = (index: number, links: LinkFigures, forMs = 86_400_000) =>
  shapeHost(exec, { type: 'begin', index, links, forMs, peers: [PEER, PEER6, BRIDGED] });
const look = () => shapeHost(exec, { type: 'look' });
const reaches = async (address: string) => (await inside(`ping -c 1 -W 2 ${address}`)).code === 0;
/** The shortest time in ms to an address and back. */
const delay = async (to: string) => Number(/ = ([\d.]+)\//.exec(await sh(`ping -q -c 4 -i 0.3 ${to}`))?.[1]);

await sh(`ip netns add far; ip link set lo up; ip link add br0 up type bridge
  for one in wan port tap; do ip link add $one up type veth peer name $one netns far; ip -n far link set $one up; done
  ip link set port master br0; ip address add 198.51.100.1/24 dev br0; ip -n far address add ${BRIDGED}/24 dev port
  ip address add 192.0.2.1/24 dev wan; for one in ${PEER} ${STRANGER}; do ip -n far address add $one/24 dev wan; done
  ip address add fd00::1/64 dev wan nodad; ip -n far address add ${PEER6}/64 dev wan nodad
  tc qdisc add dev wan root handle 5: tbf rate 500mbit burst 1m latency 50ms; tc qdisc add dev wan ingress
  for port in 22 80; do ip netns exec far nc -ll -p $port -e echo hello >/dev/null 2>&1 & done; sleep 3`);
const allQueues = await sh('tc qdisc');
const ofAdmin = await sh('tc qdisc show dev wan');

await t.test('both directions get the figures, and the queues of the admin stay', { timeout }, async (t) => {
  t.equal(await begin(7, EDGE), 7);
  t.equal((await sh('tc qdisc')).match(/netem .*delay 100ms +10ms loss 0.2% rate 8Mbit/g)?.length, 2);
  t.equal(await sh('tc qdisc show dev wan'), ofAdmin);
  for (const address of [PEER, PEER6, BRIDGED]) {
    const ms = await delay(address);
    t.ok(ms >= 180, `${address}: ${ms} ms`);
  }
  t.match(await sh(`sleep 3 | nc -w 5 ${PEER} 80`), 'hello');
});

await t.test(
  'a dead link spares ssh and strangers, and ends by itself although the clock jumps',
  { timeout },
  async (t) => {
    t.equal(await begin(8, { ...EDGE, lossPermille: 1_000 }, 40_000), 8);
    await sh('date -s 2037-01-01');
    t.same([await reaches(PEER), await reaches(STRANGER)], [false, true]);
    t.match(await sh(`sleep 1 | nc -w 2 ${PEER} 22`), 'hello');
    t.equal((await inside(`nc -w 2 ${PEER} 80`)).code, 1);
    t.equal(await look(), 8);
    await sh('date -s 2001-01-01; sleep 36');
    t.same([await reaches(PEER), await reaches(BRIDGED), await look()], [true, true, undefined]);
  },
);

await t.test('the kernel takes the extreme figures, and nothing is left afterwards', { timeout }, async (t) => {
  const latency = { minMs: 0, maxMs: 0, slowPermille: 0, slowMs: 4_000 };
  await begin(9, { ...EDGE, latency, bytesPerSecond: 1_000, lossPermille: 0 });
  const ms = await delay(PEER);
  t.ok(ms >= 2 * 84, `84 bytes each way at 8 kb/s: ${ms} ms`);
  await begin(10, { ...builtInParams('lossy'), latency: { ...latency, maxMs: 4_000 }, bytesPerSecond: 1_250_000_000 });
  t.match(await sh('tc qdisc'), /limit 50000 delay 2s +2s loss 3% duplicate 1% reorder 3% rate 10Gbit/);
  await shapeHost(exec, { type: 'end' });
  t.equal(await sh('tc qdisc; nft list tables'), allQueues);
});

await t.test('a tap changes between built-in profiles and those of users', { timeout }, async (t) => {
  const keep = async (shape?: GuestLink['shape']) => {
    const guests = [{ vm: 'web', tap: 'tap', mac: '', addresses: [], ...(shape && { shape }) }];
    const wanted = { ...NO_NETWORKS, lans: [{ name: 'lan', createdIndex: 1, bridge: 'br0', hosts: [], guests }] };
    const found = parseLinks(await sh('ip -json -details address show'), '');
    t.equal(await keepShapes(exec, found, wanted, { mark: 'n3x:test', mac: '', guestKinds: ['veth'] }), undefined);
    return await sh('tc qdisc');
  };
  t.equal((await keep('satellite')).match(/netem 7422: .*delay 295ms +25ms loss 0.5% rate 8Mbit/g)?.length, 2);
  t.equal((await keep({ name: 'edge', number: PROFILE_NUMBERS - 1, links: EDGE })).match(/delay 100ms/g)?.length, 2);
  t.equal(await keep(), allQueues);
});
