import t from 'tap';
import { ifHostDies } from './if-host-dies.ts';

t.test('a VM with replicas is not promised a plain restart', async (t) => {
  t.match(ifHostDies({ failover: 'restart', spec: { maxLossSeconds: 900 }, replicas: {} }), /replica, if .* 15 ?m/);
  t.match(ifHostDies({ failover: 'restart', spec: {}, replicas: {} }), /waits .* your failover/);
  t.equal(ifHostDies({ failover: 'restart', spec: {} }), 'it restarts on another host');
  t.equal(ifHostDies({ failover: 'stay', spec: {} }), 'it waits for the host');
});
