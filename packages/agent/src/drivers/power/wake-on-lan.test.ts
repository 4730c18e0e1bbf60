/** Broadcasts, in a network namespace that has no link to anything else. */
import t from 'tap';
import { exec, toolEnvironment } from '../../base/exec.ts';

const LINK = `ip link add lan0 type veth peer name lan1; for link in lo lan0 lan1; do ip link set $link up; done
ip address add 192.0.2.1/24 broadcast + dev lan0`;

function wakeIn(setup: string, broadcast: string) {
  const program = `
    const { wake } = await import(${JSON.stringify(import.meta.resolve('./wake-on-lan.ts'))});
    const card = (await import('node:dgram')).createSocket('udp4');
    card.once('message', (packet) => card.close(() => process.stdout.write(packet.toString('hex'))));
    card.bind(9, () => wake({ mac: '3c:ec:ef:12:ab:cd', broadcast: '${broadcast}', port: 9 }, 'n1'));`;
  const node = [process.execPath, '--input-type=module', '-e', program];
  const options = { env: toolEnvironment(), timeoutMs: 60_000 };
  return exec(['unshare', '--map-root-user', '--net', 'sh', '-ec', `${setup}; exec "$@"`, 'sh', ...node], options);
}

t.test('the packet reaches the subnet, or the error names the way out', async (t) => {
  const woken = { code: 0, stdout: /^f{12}(3cecef12abcd){16}$/ };
  t.match(await wakeIn(LINK, '192.0.2.255'), woken);
  t.match(await wakeIn(`${LINK}; ip route add default dev lan0`, '255.255.255.255'), woken);
  t.match(await wakeIn(LINK, '255.255.255.255'), {
    code: 1,
    stderr: /n1 cannot send .* \(ENETUNREACH\): .*--broadcast/,
  });
});
