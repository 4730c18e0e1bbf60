/** Checks of a host, and its part of a support bundle. Neither waits for a quorum. */
import { type Examination, examinationSchema } from '@n3x/core/api/doctor-routes';
import { type SupportPart, supportPartSchema } from '@n3x/core/api/support-routes';
import { N3xError } from '@n3x/core/base/errors';
import { parseToken } from '@n3x/core/join/token';
import type { Call } from '../calls/call.ts';
import { answerOf } from './on-host.ts';

function vmFilter({ caller }: Pick<Call, 'caller'>): (vm: string) => boolean {
  return (vm) => caller.sees('vm', vm);
}

/** `GET /v1/local/doctor` */
function examineLocal(call: Call<'examineLocal'>): Promise<Examination> {
  return call.backend.diagnosis.examine(vmFilter(call));
}

/** `POST /v1/local/doctor` */
function examineJoin(call: Call<'examineJoin'>): Promise<Examination> {
  const parsed = parseToken(call.body.token);
  if (!parsed.ok) throw new N3xError('N3X_TOKEN_INVALID', parsed.message);
  const { initialised, superseded, name } = call.backend.local();
  if (initialised && superseded !== true) {
    throw new N3xError(
      'N3X_ALREADY_MEMBER',
      `host ${name} is in a cluster already: check the token on the host that will join`,
    );
  }
  return call.backend.diagnosis.examine(vmFilter(call), parsed.token);
}

/** `GET /v1/hosts/:name/doctor` */
function examineHost(call: Call<'examineHost'>): Promise<Examination> {
  const { backend, params } = call;
  return params.name === backend.local().name
    ? backend.diagnosis.examine(vmFilter(call))
    : answerOf(call, params.name, examinationSchema);
}

/** `GET /v1/support` */
async function getSupportPart(call: Call<'getSupportPart'>): Promise<SupportPart> {
  const { backend, caller, query } = call;
  // Root needs a bundle most when the disk is full. Everybody else gets one only with a line in the audit log.
  await caller.record().catch((error: unknown) => {
    if (!caller.isSocket) throw error;
  });
  if (query.host !== undefined && query.host !== backend.local().name)
    return await answerOf(call, query.host, supportPartSchema);
  return await backend.diagnosis.collect(vmFilter(call), query.logs.split(','));
}

/** Handlers that examine hosts, by operation id. */
export const DOCTOR_HANDLERS = { examineLocal, examineJoin, examineHost, getSupportPart };
