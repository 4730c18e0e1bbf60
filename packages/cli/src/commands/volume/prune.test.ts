import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeVolume } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const kept = (uid: string, formerVm: string) => makeVolume({ uid, state: 'kept', vm: null, formerVm });
const replaced = (uid: string, formerVm: string) => ({ ...kept(uid, formerVm), recreatedAs: 'v9-0' });

t.test('volume prune deletes only replaced volumes, and goes on after a refusal', async (t) => {
  const api = await ApiDouble.start(t);
  const ctl = (...args: string[]) => runCli(['volume', 'prune', ...args, '--socket', api.socket]);
  const items = [
    makeVolume(),
    kept('v2-0', 'db'),
    replaced('v3-0', 'safe'),
    replaced('v3-1', 'safe'),
    replaced('v4-0', 'db'),
  ];
  const deleted: unknown[] = [];
  api.on('listVolumes', () => ({ items, index: 12, stale: false }));
  api.on('getVm', () => {
    throw apiError(ERROR_CODES.notFound, 'VM bd does not exist');
  });
  api.on('deleteVolume', ({ params: { ref } }) => {
    if (ref !== 'v4-0')
      throw new N3xError(ERROR_CODES.refused, 'VM safe is protected', { details: { protected: true } });
    deleted.push(ref);
    return { changed: true, index: 13 };
  });
  t.equal(
    (await ctl('db', '--dry-run')).stdout,
    'v4-0 on n1, 3M of data: the former data of db, which got an empty one instead\nnothing was changed\n',
  );
  t.match(await ctl('bd'), { code: 3, stderr: /VM bd does not exist/ });
  t.match((await ctl()).stderr, /nothing was changed: v3-0 .*add --yes/s);
  t.same(deleted, []);
  const { code, stdout, stderr } = await ctl('--yes');
  t.same([code > 0, stdout, deleted], [true, 'volume v4-0: delete requested\n', ['v4-0']]);
  t.match(stderr, /^[^\n]*volume v3-0: not deleted: VM safe is protected\n$/);
});

t.test('a replaced volume stays until its successor has its data', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  const ctl = (line: string) => runCli([...line.split(' '), '--socket', lab.one.socket]);
  const uid = data.vm('db');
  data.snapshot('db', 'before');
  data.stop('db');
  t.equal((await ctl('snapshot restore db before --yes --no-wait')).code, 0);
  t.match(await ctl('volume prune --yes'), { code: 0, stderr: /stays until db\/data is restored/ });
  t.equal(data.state.table('volume').get(uid)?.deleting, undefined);
  settle(lab.cluster);
  t.equal((await ctl('volume prune --yes')).stdout, `volume ${uid}: delete requested\n`);
});
