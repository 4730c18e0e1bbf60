import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import manifest from '../../../package.json' with { type: 'json' };
import { COMMAND_FORMAT, withMismatchNamed } from './version-mismatch.ts';

const NOT_FOUND = new N3xError(ERROR_CODES.notFound, 'it is missing');
const INVALID = new N3xError(ERROR_CODES.invalid, 'values: unknown field');

/** The API of an n3xd that can only set the key file of a target. */
const DOCUMENT = {
  paths: {
    '/v1/backup-targets/{name}/settings': {
      post: {
        parameters: [{ $ref: '#/components/parameters/Timeout' }],
        requestBody: { content: { 'application/json': { schema: { $ref: '#/components/schemas/Files' } } } },
      },
    },
  },
  components: {
    schemas: { Files: { type: 'object', properties: { keyFile: { type: 'string' } }, additionalProperties: false } },
    parameters: { Timeout: { name: 'n3x-timeout-ms' } },
  },
};

function daemon(version: string, format: number) {
  return async (path: string) => (path === '/v1/version' ? { version, commandFormats: [2, format] } : DOCUMENT);
}

const OLDER = daemon('0.0.9', COMMAND_FORMAT - 1);
const ROTATE = { method: 'POST', path: '/v1/backup-targets/nas/rotate' };
const set = (body: object, query = '') => ({
  method: 'POST',
  path: `/v1/backup-targets/nas/settings${query}`,
  body: JSON.stringify(body),
});

t.test('an unknown route, parameter or field is named with both versions', async (t) => {
  for (const [message, refusal, part] of [
    [ROTATE, NOT_FOUND, 'POST /v1/backup-targets/:name/rotate'],
    [set({}, '?accept=all'), INVALID, 'the parameter accept'],
    [set({ values: {} }), INVALID, 'values: unknown field'],
  ] as const) {
    t.strictSame((await withMismatchNamed(message, refusal, OLDER)).toBody(), {
      code: 'N3X_VERSION',
      message: `n3xd 0.0.9 is an older build than n3xctl ${manifest.version}, and does not know this request (${part}): upgrade that host, or ask an upgraded one`,
      details: { n3xctl: manifest.version, n3xd: '0.0.9' },
    });
  }
});

t.test('the way out is to upgrade the older build', async (t) => {
  const messageOf = async (version: string, format: number) =>
    (await withMismatchNamed(ROTATE, NOT_FOUND, daemon(version, format))).message;
  t.match(await messageOf(manifest.version, COMMAND_FORMAT - 1), /an older build .* upgrade that host/);
  t.match(await messageOf(manifest.version, COMMAND_FORMAT + 1), /a newer build .* upgrade n3xctl$/);
  t.match(await messageOf('100.0.0', COMMAND_FORMAT), /a newer build .* upgrade n3xctl$/);
});

t.test('any other refusal stays as it is', async (t) => {
  for (const [why, message, refusal, read] of [
    ['the builds are the same', ROTATE, NOT_FOUND, daemon(manifest.version, COMMAND_FORMAT)],
    ['both take the request', set({ keyFile: '/key' }), NOT_FOUND, OLDER],
    ['neither has the route', { method: 'GET', path: '/v1/vmz' }, NOT_FOUND, OLDER],
    ['neither has the parameter', set({}, '?acept=all'), INVALID, OLDER],
    ['neither has the field', set({ valuez: {} }), INVALID, OLDER],
    ['it has another cause', ROTATE, new N3xError(ERROR_CODES.forbidden, 'no'), OLDER],
  ] as const) {
    t.equal(await withMismatchNamed(message, refusal, read), refusal, why);
  }
});
