import t from 'tap';
import { changesText, settingNames } from './setting-words.ts';

t.test('a change names its settings in words, and a list as a whole', async (t) => {
  const before = { at: ['02:30'], keep: { days: 7, weeks: 4 }, select: {}, timeZone: 'UTC' };
  const after = { ...before, at: ['03:00', '15:00'], keep: { days: 14, weeks: 4 }, select: { myTier: 'db' } };
  t.equal(
    changesText(before, after),
    'times: 03:00, 15:00 (was 02:30); retention days: 14 (was 7); labels myTier: db (was not set)',
  );
  t.equal(settingNames({ settings: { keyFile: '/a' } }, { settings: { keyFile: '/b' } }), 'key file');
  t.equal(changesText({ dns: ['192.0.2.1'] }, { dns: [] }), 'dns: none (was 192.0.2.1)');
});
