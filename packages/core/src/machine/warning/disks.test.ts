import t from 'tap';
import type { DiskTrouble } from '../../model/host/disk-trouble.ts';
import type { Shortage } from '../../model/host/space.ts';
import { sampleFacts, sampleSettings } from '../sample.ts';
import { DataCluster } from '../snapshot/test-cluster.ts';
import { warningsOf } from './warnings.ts';

t.test('a degraded disk that begins to fail is a new warning, and a healthy host has none', async (t) => {
  const lab = new DataCluster();
  const warned = (...troubledDisks: DiskTrouble[]) => {
    const facts = sampleFacts(troubledDisks.length === 0 ? {} : { troubledDisks });
    lab.apply({ type: 'hostReport', hostId: 2, addresses: [], settings: sampleSettings(), facts });
    return warningsOf(lab.state, lab.wallMs).filter(({ code }) => code.startsWith('Disk'));
  };
  const [worn] = warned({ id: 'S1', isFailing: false, message: 'disk sda is worn' });
  t.has(worn, { code: 'DiskDegraded', severity: 'warning', name: 'n2', message: 'disk sda is worn' });
  const failing = warned({ id: 'S1', isFailing: true, message: 'disk sdb fails' });
  t.same(
    failing.map(({ code, severity }) => [code, severity]),
    [['DiskFailing', 'error']],
  );
  t.not(failing[0]?.key, worn?.key);
  t.same(warned(), []);
});

t.test('a file system that is running out of space warns, and warns anew when it is exhausted', async (t) => {
  const lab = new DataCluster();
  const warned = (...shortages: Shortage[]) => {
    const facts = sampleFacts(shortages.length === 0 ? {} : { shortages });
    lab.apply({ type: 'hostReport', hostId: 2, addresses: [], settings: sampleSettings(), facts });
    return warningsOf(lab.state, lab.wallMs).flatMap(({ key, code }) => (/^Space/.test(code) ? `${key} ${code}` : []));
  };
  const low: Shortage = { places: ['store', 'data'], path: '/nix/store', resource: 'bytes', isExhausted: false };
  t.same(warned(low, { ...low, resource: 'inodes' }), [
    'host/n2/low/store/bytes SpaceLow',
    'host/n2/low/store/inodes SpaceLow',
  ]);
  t.same(warned({ ...low, isExhausted: true }), ['host/n2/exhausted/store/bytes SpaceExhausted']);
  t.same(warned(), []);
});
