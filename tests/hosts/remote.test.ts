/** The remote API of n3xd under its unit, from a machine outside the cluster. */
import type { Endpoint } from '@n3x/core/model/host/endpoint';
import t from 'tap';
import { Lab } from './lab.ts';
import { remoteTrial } from './remote-trial.ts';

t.test('a user logs in, works with a VM, and is cut off', async (t) => {
  const configuration = 'api.listen = ["0.0.0.0:7443"]';
  const lab = await Lab.start({ hosts: 2, configuration });
  t.teardown(() => lab.destroy());
  const n1 = lab.host('n1');
  const laptop = lab.host('n2');
  await n1.answers();
  await n1.must(['n3xctl', 'cluster', 'init']);
  const { facts } = await n1.ask<{ facts: { api: Endpoint } }>('/v1/hosts/n1');
  const place = `${await n1.address()}:7443`;
  t.equal(facts.api.urls[0], `https://${place}`);
  await laptop.write({ 'etc/ca.pem': facts.api.certificates });
  const seen = await remoteTrial(n1, { laptop, place, ca: '/etc/ca.pem' }, 'web');
  t.match(
    await n1.unit('microvm@web.service', ['ActiveState']),
    { ActiveState: /^active$/ },
    'the VM has its own unit',
  );
  t.match(seen, { watched: /N3X_FORBIDDEN/, refusal: /N3X_FORBIDDEN.*vm\.get/ });
});
