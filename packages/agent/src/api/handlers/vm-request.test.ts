import { ClusterState } from '@n3x/core/machine/state/state';
import { vmSpecSchema } from '@n3x/core/model/vm';
import t from 'tap';
import { notesOn } from './vm-request.ts';

t.test('a grace for a VM that stays with its host gets a note', async (t) => {
  const source = { kind: 'flake', ref: 'github:me/vms', attribute: 'web' };
  const notes = (more: object) =>
    notesOn(new ClusterState(), vmSpecSchema.parse({ source, hostLossGraceSeconds: 60, ...more })).notes;
  t.match(notes({ failover: 'stay' }), [/--host-loss-grace has no effect/]);
  t.match(notes({}), [/has no effect/], 'it stays by default');
  t.equal(notes({ failover: 'restart', disposable: true }), undefined);
  t.equal(notes({ hostLossGraceSeconds: 0 }), undefined);
});
