import t from 'tap';
import { AddressWatch } from './address-watch.ts';

t.test('other addresses are told once, and no network is no news', async (t) => {
  let now = ['/ip4/192.0.2.1/tcp/7420'];
  const told: string[] = [];
  const watch = new AddressWatch(
    () => now,
    (addresses) => told.push(addresses.join()),
    3_600_000,
  );
  t.teardown(() => watch.stop());
  watch.inspect();
  t.strictSame(told, []);
  now = ['/ip4/127.0.0.1/tcp/7420', '/ip6/::1/tcp/7420'];
  watch.inspect();
  t.strictSame(told, [], 'the cable is out');
  t.strictSame(watch.addresses, ['/ip4/192.0.2.1/tcp/7420']);
  now = ['/ip4/192.0.2.9/tcp/7420'];
  watch.inspect();
  watch.inspect();
  t.strictSame(told, ['/ip4/192.0.2.9/tcp/7420']);
});

t.test('a host that starts before its network tells of it when it is there', async (t) => {
  let now = ['/ip4/127.0.0.1/tcp/7420'];
  const told: string[] = [];
  const watch = new AddressWatch(
    () => now,
    (addresses) => told.push(...addresses),
    1,
  );
  t.teardown(() => watch.stop());
  now = ['/ip4/192.0.2.1/tcp/7420'];
  while (told.length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
  t.strictSame(told, now);
});
