/** The tables follow `print_status_config` of OpenZFS. */
import t from 'tap';
import { parseZpoolStatus } from './zpool-health.ts';

const SOUND = `  pool: tank
 state: ONLINE
status: Some supported and requested features are not enabled on the pool.
config:

\tNAME        STATE     READ WRITE CKSUM
\ttank        ONLINE       0     0     0
\t  mirror-0  ONLINE       0     0     0
\t    sda     ONLINE       0     0     0
\t    sdb     ONLINE       0     0     0
\tlogs\t
\t  sdc       ONLINE       0     0     0
\tspares
\t  sdd       AVAIL

errors: No known data errors
`;

function statusWith(...rows: string[]): string | undefined {
  const changed = rows.reduce((text, row) => text.replace(new RegExp(`${row.split(' ')[0]} +ONLINE.*`), row), SOUND);
  return parseZpoolStatus(changed, 'tank');
}

t.test('each state of a pool gets its advice', async (t) => {
  t.equal(statusWith(), undefined);
  const degraded = ['tank DEGRADED 0 0 0', 'mirror-0 DEGRADED 0 0 0'];
  for (const state of [
    'FAULTED 3 9 0  too many errors',
    'REMOVED 0 0 0',
    'OFFLINE 0 0 0',
    'UNAVAIL 0 0 0  was /dev/sdb1',
  ])
    t.match(statusWith(...degraded, `sdb ${state}`), /lost the disk sdb: .*zpool replace/);
  t.match(statusWith('sdc UNAVAIL 0 0 0'), /lost the disk sdc/);
  t.match(statusWith('sda ONLINE 0 0 12'), /errors on sda: run `zpool scrub tank`/);
  t.match(statusWith(...degraded, 'sda DEGRADED 0 0 0  too many errors'), /errors on sda/);
  t.match(statusWith('mirror-0 ONLINE 0 0 2'), /errors on mirror-0/);
  t.match(
    parseZpoolStatus(SOUND.replace('No known data errors', "2 data errors, use '-v' for a list"), 'tank'),
    /damaged data/,
  );
});

t.test('the advice fits what was lost', async (t) => {
  const said = (text: string) => parseZpoolStatus(text, 'tank');
  const damaged = SOUND.replace('No known data errors', "5 data errors, use '-v' for a list");
  t.match(said(damaged.replace('state: ONLINE', 'state: SUSPENDED')), /reconnect them, and run `zpool clear tank`$/);
  t.match(said(damaged.replace('sdb     ONLINE', 'sdb     FAULTED')), /lost the disk sdb, and found damaged data/);
  t.match(said(SOUND.replace('AVAIL', 'UNAVAIL  cannot open')), /lost the spare sdd: no data is at risk/);
  t.equal(said(SOUND.replace('AVAIL', 'INUSE     currently in use')), undefined);
  const cache = '\tcache\n\t  sde       UNAVAIL      0     0     0\n\tspares';
  t.match(said(SOUND.replace('\tspares', cache)), /lost the cache device sde: .*zpool remove/);
  const replacing = '    replacing-1  DEGRADED 0 0 0\n\t      sdb  FAULTED 0 0 0\n\t      sdf  ONLINE';
  t.match(said(SOUND.replace('    sdb     ONLINE', replacing)), /is replacing the disk sdb: leave all disks connected/);
});
