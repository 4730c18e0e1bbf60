import { refusedConsequences } from '@n3x/core/model/consent';
import t, { type Test } from 'tap';
import { guarded, PLAIN } from '../access/test-access.ts';
import { withData } from '../access/test-data.ts';

const NIGHTLY = { target: 'nas', at: ['2:30'], timeZone: 'UTC', keep: { days: 7 } };

async function start(t: Test) {
  const lab = await guarded(t);
  const data = withData(lab, 100_000);
  lab.must({ type: 'backupTargetAdd', name: 'nas', settings: { repository: '/none/nas', keyFile: '/none/key' } });
  /** The codes for which a request is refused. A request without any must succeed. */
  const refusal = async (request: string, body?: object) => {
    const [method = '', path] = request.split(' ');
    const answer = await lab.root(method, `/v1/${path}`, body);
    const codes = refusedConsequences(Object(answer.json).error).map(({ code }) => code);
    if (codes.length === 0) t.ok(answer.status < 300, `${request}: ${answer.status >= 300 ? answer.text : ''}`);
    else t.equal(answer.status, 422, request);
    return codes;
  };
  return { ...lab, data, state: data.state, refusal };
}

t.test('a request with a harm is refused until it accepts that code', async (t) => {
  const { vm, root, state, refusal } = await start(t);
  const labelled = { ...PLAIN, labels: { tier: 'prod' } };
  vm('web', labelled, 1);
  await refusal('PUT backup-schedules/prod', { ...NIGHTLY, select: { tier: 'prod' } });
  const spec = { ...PLAIN, labels: { owner: 'ann' } };
  const { index } = state;
  t.strictSame(await refusal('POST vms/web/spec', { spec }), ['BackupsEnd']);
  t.strictSame(await refusal('PUT vms/web', { spec }), ['BackupsEnd']);
  t.strictSame(await refusal('POST vms/web/spec?accept=RulesEnd', { spec }), ['BackupsEnd']);
  const objects = [{ kind: 'vm', name: 'web', spec }];
  t.strictSame(await refusal('POST collections/one/apply', { objects, take: true }), ['BackupsEnd']);
  const dryRun = await root('POST', '/v1/vms/web/spec?dryRun=true', { spec });
  t.match(dryRun.json, { dryRun: { consequences: [{ code: 'BackupsEnd' }] } });
  t.equal((await root('POST', '/v1/vms/web/spec?accept=a+b', { spec })).status, 400);
  t.equal(state.index, index, 'nothing has reached the log');
  t.strictSame(await refusal('POST vms/web/spec?accept=RulesEnd,BackupsEnd', { spec }), []);
  t.strictSame(state.vm('web')?.spec.labels, spec.labels);
  t.strictSame(await refusal('POST vms/web/spec', { spec: labelled }), []);
  t.strictSame(await refusal('POST collections/one/apply?accept=all', { objects, take: true }), []);
  t.strictSame(state.vm('web')?.spec.labels, spec.labels);
});
