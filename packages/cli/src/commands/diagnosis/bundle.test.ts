import { execFileSync } from 'node:child_process';
import t from 'tap';
import { StandIns } from '../../output/stand-ins.ts';
import { archive } from './archive.ts';
import { makeBundle } from './bundle.ts';

t.test('a bundle leaves out its largest files, and says so', async (t) => {
  const files = [
    { name: 'n3xd.log', content: 'line\n'.repeat(4000) },
    { name: 'units.txt', content: 'small' },
  ];
  const parts = [{ host: 'n1', files, missing: [], exposed: [], names: {} }];
  const { manifest } = await makeBundle({ lists: new Map(), parts, missing: [] }, {}, false, 10_000);
  t.same(manifest.files, [{ path: 'hosts/n1/units.txt', bytes: 5 }]);
  t.match(manifest.missing, [{ what: 'hosts/n1/n3xd.log' }]);
});

t.test('tar reads a long path', async (t) => {
  const path = `${'v'.repeat(200)}/build.log`;
  const input = await archive('top', new Map([[path, Buffer.from('text')]]));
  t.equal(execFileSync('tar', ['-xzOf', '-', `top/${path}`], { input, encoding: 'utf8' }), 'text');
});

t.test('stand-ins are stable, and spare times and longer words', async (t) => {
  const standIns = new StandIns();
  for (const name of ['web', 'web-2']) standIns.add('vm', name);
  t.equal(
    standIns.text('12:30:01 microvm@web-2.service web website 192.0.2.1:80 [2001:db8::1] 192.0.2.1 02:00:00:00:00:0a'),
    '12:30:01 microvm@vm-2.service vm-1 website ip-1:80 [ip-2] ip-1 mac-1',
  );
});
