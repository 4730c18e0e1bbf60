import t from 'tap';
import { FollowCluster } from '../../host/follow/test-cluster.ts';
import { DAY_MS, keyIdOf } from '../../model/user/user.ts';
import { SampleCluster, SAMPLE_START_MS as START, sampleFacts, sampleSettings } from '../sample.ts';
import { warningsOf } from './warnings.ts';

const secretHash = 'c'.repeat(64);
const id = keyIdOf(secretHash);

function warnings(lab: SampleCluster, wallMs: number) {
  return warningsOf(lab.state, wallMs).filter(({ code }) => code.includes('Expir'));
}

/** The codes on each of some days after the start. */
function codesOn(lab: SampleCluster, ...days: number[]): string[] {
  return days.map((day) => warnings(lab, START + day * DAY_MS).map(({ code }) => code)[0] ?? 'none');
}

function withKey(days: number, usedOnDay?: number): SampleCluster {
  const lab = new SampleCluster();
  const key = { name: 'ci', grant: { role: 'viewer' }, secretHash, ttlSeconds: days * 86_400 } as const;
  lab.apply({ type: 'keyCreate', ...key }, { atMs: START });
  if (usedOnDay !== undefined) lab.apply({ type: 'keyUsed', id, hostId: 1 }, { atMs: START + usedOnDay * DAY_MS });
  return lab;
}

t.test('a key in use warns two weeks ahead, and anew at its expiry, until it is revoked', async (t) => {
  const lab = withKey(90, 50);
  t.same(codesOn(lab, 75, 76, 89.9, 90, 97, 98), [
    'none',
    'KeyExpiring',
    'KeyExpiring',
    'KeyExpired',
    'KeyExpired',
    'none',
  ]);
  const [before] = warnings(lab, START + 80 * DAY_MS);
  t.match(before, { kind: 'key', name: id, message: `the API key ci expires within 10 days: create another` });
  t.not(warnings(lab, START + 91 * DAY_MS)[0]?.key, before?.key);
  lab.apply({ type: 'keyRevoke', id });
  t.same(codesOn(lab, 80), ['none']);
});

t.test('a key that nobody needs, or that was made for one job, expires in silence', async (t) => {
  t.same(codesOn(withKey(90), 80, 91), ['none', 'none'], 'never used');
  t.same(codesOn(withKey(90, 10), 80, 91), ['none', 'none'], 'used long ago');
  t.same(codesOn(withKey(1, 0.1), 0.9, 2), ['none', 'none'], 'made for a day');
  t.same(codesOn(withKey(10, 1), 4, 5), ['none', 'KeyExpiring'], 'a new key does not warn at once');
});

t.test('the key of a follow is in use without a commit', async (t) => {
  const lab = new FollowCluster();
  const endMs = lab.state.table('key').get(lab.follow.key.id)?.expiresAtMs ?? 0;
  t.match(warnings(lab, endMs - 1)[0]?.message, /within a day: create another, run `n3xctl follow set infra --key/);
});

t.test('a certificate warns when its renewal is late, also if it lives for a day', async (t) => {
  const lab = new SampleCluster();
  const report = (fromDay: number, toDay: number) => {
    const facts = sampleFacts({ certificate: { fromMs: START + fromDay * DAY_MS, toMs: START + toDay * DAY_MS } });
    lab.apply({ type: 'hostReport', hostId: 1, addresses: [], settings: sampleSettings(), facts });
  };
  report(0, 90);
  t.same(codesOn(lab, 75, 77, 90, 400), ['none', 'CertificateExpiring', 'CertificateExpired', 'CertificateExpired']);
  report(90, 91);
  t.same(codesOn(lab, 90.7, 90.8), ['none', 'CertificateExpiring']);
});
