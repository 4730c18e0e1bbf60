/**
 * Handlers for `n3xctl doctor`, which checks a host, and for a host's part of a support bundle (an archive of logs and
 * reports). Neither waits for a quorum.
 */
import { type Examination, examinationSchema } from '@n3x/core/api/doctor-routes';
import { type SupportPart, supportPartSchema } from '@n3x/core/api/support-routes';
import { N3xError } from '@n3x/core/base/errors';
import { parseToken } from '@n3x/core/join/token';
import type { Call } from '../calls/call.ts';
import { askNamedHost } from './on-host.ts';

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
  // `superseded` means that the cluster was recovered without this host, which may therefore join again.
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
    : askNamedHost(call, params.name, examinationSchema);
}

/** `GET /v1/support` */
async function getSupportPart(call: Call<'getSupportPart'>): Promise<SupportPart> {
  const { backend, caller, query } = call;
  // A bundle is only given out once the request is in the audit log. The exception is root on the local socket, who
  // needs a bundle most when the disk is full.
  await caller.record().catch((error: unknown) => {
    if (!caller.isSocket) throw error;
  });
  if (query.host !== undefined && query.host !== backend.local().name)
    return await askNamedHost(call, query.host, supportPartSchema);
  return await backend.diagnosis.collect(vmFilter(call), query.logs.split(','));
}

/** Handlers that examine hosts, by operation id. */
export const DOCTOR_HANDLERS = { examineLocal, examineJoin, examineHost, getSupportPart };
