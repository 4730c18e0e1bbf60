import t from 'tap';
import { makeHost, makeStatus } from '../../testing/objects.ts';
import { reportText } from './report.ts';

const hardware = {
  model: 'Mini PC',
  cpu: 'Intel N100',
  firmware: 'uefi' as const,
  secureBoot: false,
  watchdog: '',
  macs: ['3c:ec:ef:12:ab:cd'],
  disks: [{ name: 'nvme0n1', serial: 'S4EWNX0R', model: 'Fast SSD', sizeMib: 512_000, uuid: '9f1c-77aa' }],
};
const { facts } = makeHost();
const host = makeHost({ name: 'cellar', facts: facts && { ...facts, hardware } });

function reportWith(repository: string, details: string): string {
  const targets = [{ name: 'offsite', settings: { repository, keyFile: '/run/n3x/secrets/family' } }];
  const scope = { cluster: makeStatus({ hosts: [host] }), hosts: [host], networks: [], targets };
  const row = { host: 'cellar', check: 'backup', target: 'offsite', result: 'failed', details } as const;
  return reportText(scope as never, [row], true);
}

t.test('a report has the hardware without its serial numbers', async (t) => {
  const report = reportWith('/mnt/nas', 'it is away');
  t.match(report, /Model: +Mini PC\nCPU: +Intel N100, 4 threads\n.*Disks: +Fast SSD 500G\n/s);
  t.match(report, /\nhost-1 +backup +target target-1 +failed +it is away\n\n0 passed, 1 failed, 0 skipped\n$/);
  t.notMatch(report, /cellar|offsite|S4EWNX0R|9f1c|3c:ec/);
});

t.test('the cause of a failure loses its secrets, names and addresses', async (t) => {
  for (const [repository, cause] of [
    ['sftp:miller@nas.miller.example:/volume1/miller', 'ssh: miller@nas.miller.example: Permission denied'],
    ['sftp://miller@nas.example:2222//srv/miller', 'no repository at sftp://miller@nas.example:2222//srv/miller'],
    ['s3:s3.miller.example/miller-backups', 'lookup s3.miller.example on 192.168.7.1:53: no bucket miller-backups'],
    ['rest:https://miller.example/x', 'Head "https://miller:hunter2@miller.example/x/config": fd00:7::1 is away'],
    ['/mnt/miller/n3x', 'open /mnt/miller/n3x/config with /run/n3x/secrets/family on cellar: password=hunter2'],
  ] as const) {
    t.notMatch(reportWith(repository, cause), /miller|hunter2|192\.168|fd00|family|cellar/, cause);
  }
});
