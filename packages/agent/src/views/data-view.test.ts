import { DataCluster } from '@n3x/core/machine/snapshot/test-cluster';
import type { DataPlace } from '@n3x/core/model/volume/data-place';
import t from 'tap';
import { dataView } from './data-view.ts';

t.test('places with the same way out have one advice', async (t) => {
  const { state, db } = new DataCluster({ source: { kind: 'flake', ref: 'github:acme/vms', attribute: 'db' } });
  const paths = ['var.img', 'srv.img', '/persist/db/a.img', '/persist/db/b.img'];
  const places = paths.map((path): DataPlace => ({ type: 'image', path }));
  const status = { ...db.status, evaluated: { vcpu: 1, memoryMib: 512, places } };
  const { data = [], dataAdvice = [] } = dataView(state, { ...db, dataPlaces: places, status });
  t.equal(data.length, 4);
  t.notMatch(JSON.stringify(data), /n3xctl/);
  t.equal(dataAdvice.length, 2);
  t.match(dataAdvice, [/Run `n3xctl volume adopt db var.img srv.img`/, /a.img, the image \S+b.img are outside/]);
});
