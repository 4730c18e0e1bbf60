import { DataCluster } from '@n3x/core/machine/snapshot/test-cluster';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import t from 'tap';
import { dataView } from './data-view.ts';

t.test('places with the same way out have one advice', async (t) => {
  const { state, db } = new DataCluster({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' } });
  const places: DataPlace[] = [
    { type: 'image', path: 'var.img' },
    { type: 'image', path: '/persist/db/a.img', role: 'own' },
    { type: 'share', path: '/srv/films', role: 'host' },
    { type: 'share', path: '/srv/music', role: 'host' },
  ];
  const status = { ...db.status, evaluated: { vcpu: 1, memoryMib: 512, places } };
  const { data = [], dataAdvice = [] } = dataView(state, { ...db, dataPlaces: places, status });
  t.equal(data.length, 4);
  t.notMatch(JSON.stringify(data), /n3xctl/);
  t.equal(dataAdvice.length, 2);
  t.match(dataAdvice, [
    /Run `n3xctl volume adopt db var.img \/persist\/db\/a.img`\. That copies and restarts nothing/,
    /Run `n3xctl volume adopt db \/srv\/films \/srv\/music`\. That backs it up/,
  ]);
});
