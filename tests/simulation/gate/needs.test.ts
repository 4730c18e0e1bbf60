/** One run in which guests need a credential and a NAT bridge of their host. */
import t from 'tap';
import { holds } from '../holds.ts';

t.test('a guest gets what it needs on each host, or does not go there', async (t) => {
  holds(t, 'needs', ['default'], { startsAway: 1, refusingHosts: 1, vpnPaths: 2 }, 30_000);
});
