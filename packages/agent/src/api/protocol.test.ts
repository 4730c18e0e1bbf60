import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { call, FLAKE_SPEC, serve } from './test-cluster.ts';

/** Sends bytes and gives all that comes back until the end. */
async function raw(socketPath: string, bytes: string | Buffer): Promise<string> {
  const socket = connect(socketPath);
  socket.write(bytes);
  return await text(socket);
}

t.test('every malformed request is answered in the same form', async (t) => {
  const { socket, host } = await serve(t);
  const cases: [what: string, method: string, path: string, body: unknown, status: number, message: RegExp][] = [
    ['bad JSON', 'POST', '/v1/vms', '{"name": ', 400, /^the body is not valid JSON: /],
    ['no object', 'POST', '/v1/vms', '[1]', 400, /^must be an object \(got a list of 1\)$/],
    ['null', 'POST', '/v1/vms', 'null', 400, /^name: is missing; spec: is missing$/],
    ['a poisoned key', 'POST', '/v1/vms', '{"__proto__": {"a": 1}}', 400, /__proto__: unknown field/],
    [
      'deep nesting',
      'POST',
      '/v1/vms',
      `{"name": ${'['.repeat(200_000)}${']'.repeat(200_000)}}`,
      400,
      /^name: must be/,
    ],
    ['too large', 'POST', '/v1/vms', JSON.stringify('x'.repeat(1_048_577)), 413, /larger than 1048576 bytes$/],
    [
      'unknown route',
      'GET',
      '/v1/vmz',
      undefined,
      404,
      /^GET \/v1\/vmz is not a route of this API: did you mean \/v1\/vms\?$/,
    ],
    ['far route', 'GET', '/metrics/of/all', undefined, 404, /GET \/openapi\.json lists all routes$/],
    [
      'wrong method',
      'PATCH',
      '/v1/vms/web',
      undefined,
      405,
      /^PATCH is not allowed on \/v1\/vms\/web: use GET, PUT, DELETE$/,
    ],
    ['no DELETE', 'DELETE', '/v1/version', undefined, 405, /^DELETE is not allowed on \/v1\/version: use GET$/],
    ['percent', 'GET', '/v1/vms/%zz', undefined, 400, /percent signs/],
    ['endless name', 'GET', `/v1/vms/${'a'.repeat(1_025)}`, undefined, 414, /max param length$/],
    ['bad name', 'GET', '/v1/vms/Web', undefined, 400, /^name: a name is .* \(got "Web"\)$/],
    ['long name', 'GET', `/v1/vms/${'a'.repeat(300)}`, undefined, 400, /^name: /],
    [
      'unknown query',
      'GET',
      '/v1/vms?consistancy=stale',
      undefined,
      400,
      /^consistancy: unknown field, did you mean "consistency"\?$/,
    ],
    ['twice', 'GET', '/v1/vms?consistency=stale&consistency=stale', undefined, 400, /^consistency: must be one of/],
  ];
  for (const [what, method, path, body, status, message] of cases) {
    const answer = await call(socket, method, path, body);
    t.equal(answer.status, status, what);
    t.match(answer.at('error.message'), message, what);
    t.match(answer.at('error.code'), /^N3X_(INVALID|NOT_FOUND)$/, what);
  }
  t.equal((await call(socket, 'PUT', '/v1/vms')).headers['allow'], 'GET, HEAD, POST');
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  t.match(await call(socket, 'POST', '/v1/vms', 'name=web', form), {
    status: 415,
    json: { error: { code: 'N3X_INVALID', message: /^the body must be JSON: .*content-type: application\/json/ } },
  });
  t.match(await call(socket, 'POST', '/v1/cluster/leave', ''), { status: 422 }, 'an empty body is none');
  t.equal(host.commands.length, 1, 'only that one came through');
});

t.test('what is no HTTP is answered too', async (t) => {
  const { socket } = await serve(t);
  t.match(await raw(socket, 'hello\r\n\r\n'), /^HTTP\/1\.1 400 [\s\S]*"code":"N3X_INVALID"[\s\S]*not valid HTTP/);
  const wide = `GET /v1/version HTTP/1.1\r\nhost: x\r\na: ${'b'.repeat(20_000)}\r\n\r\n`;
  t.match(await raw(socket, wide), /^HTTP\/1\.1 431 [\s\S]*headers are larger than 16 KiB/);
  t.equal((await call(socket, 'GET', '/v1/version')).status, 200, 'and others are still served');
});

t.test('a body may be missing or come in chunks, and has the same limit then', async (t) => {
  const { socket } = await serve(t);
  const post = (rest: string, type = 'application/json') =>
    raw(socket, `POST /v1/vms HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: ${type}\r\n${rest}`);
  const chunked = (...parts: string[]) =>
    `transfer-encoding: chunked\r\n\r\n${parts.map((part) => `${part.length.toString(16)}\r\n${part}\r\n`).join('')}`;
  t.match(await post('\r\n'), /^HTTP\/1\.1 400 [\s\S]*name: is missing/, 'no length');
  const body = JSON.stringify({ name: 'web', spec: FLAKE_SPEC });
  const pieces = chunked(body.slice(0, 5), body.slice(5), '');
  t.match(await post(pieces, 'Application/JSON; charset=utf-8'), /^HTTP\/1\.1 201 /);
  t.match(await post(pieces, 'application/json5'), /^HTTP\/1\.1 415 /);
  t.match(await post(chunked(' '.repeat(1_048_577))), /^HTTP\/1\.1 413 /);
});

t.test('bodies as other programs send them', async (t) => {
  const { socket } = await serve(t);
  const head = (path: string, lines: string) =>
    `POST ${path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n${lines}\r\n\r\n`;
  const post = (body: Buffer) => {
    const lines = `content-type: application/json\r\ncontent-length: ${body.length}`;
    return raw(socket, Buffer.concat([Buffer.from(head('/v1/vms', lines)), body]));
  };
  const vm = (name: string, folder: string) =>
    JSON.stringify({ name, spec: { source: { ...FLAKE_SPEC.source, ref: `path:/${folder}` } } });
  t.match(await post(Buffer.from(`\ufeff${vm('a', '\ufffd')}`)), /^HTTP\/1\.1 201 /, 'a byte order mark');
  t.match(await post(Buffer.from(vm('b', '\u00e9'), 'latin1')), /^HTTP\/1\.1 400 [\s\S]*encoded as UTF-8/);

  const stop = (lines: string, body = '') => raw(socket, head('/v1/vms/a/stop', lines) + body);
  const form = 'content-type: application/x-www-form-urlencoded';
  t.match(await stop(`${form}\r\ncontent-length: 0`), /^HTTP\/1\.1 200 /, "curl -d ''");
  t.match(await stop('transfer-encoding: chunked', '0\r\n\r\n'), /^HTTP\/1\.1 200 /, 'no chunks');
  t.match(await stop('transfer-encoding: chunked', '2\r\n{}\r\n0\r\n\r\n'), /^HTTP\/1\.1 415 /);

  const asks = 'expect: 100-continue\r\ncontent-length: 2000000\r\n';
  t.match(await stop(`${asks}content-type: application/json`), /^HTTP\/1\.1 413 /, 'a refused body is not asked for');
  t.match(await stop(asks + form), /^HTTP\/1\.1 415 /);
});

t.test('HEAD is answered as GET is, without the body', async (t) => {
  const { socket } = await serve(t);
  const line = (path: string) => `HEAD ${path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n`;
  const json = await raw(socket, line('/v1/version'));
  t.match(json, /^HTTP\/1\.1 200 OK\r\n[\s\S]*content-type: application\/json/);
  t.match(json, /content-length: [1-9]/);
  t.match(json, /\r\n\r\n$/, 'nothing after the headers');
  t.match(await raw(socket, line('/openapi.json')), /^HTTP\/1\.1 200 [\s\S]*\r\n\r\n$/);
  t.match(await raw(socket, line('/v1/watch')), /^HTTP\/1\.1 200 [\s\S]*x-ndjson[\s\S]*\r\n\r\n$/);
  t.match(await raw(socket, line('/v1/vms/none')), /^HTTP\/1\.1 404 [\s\S]*\r\n\r\n$/);
  t.match(await raw(socket, line('/v1/vms/web/start')), /^HTTP\/1\.1 405 [\s\S]*allow: POST\r\n/);
});

t.test('many concurrent requests, each on its own connection', async (t) => {
  const { socket, cluster } = await serve(t);
  const names = Array.from({ length: 64 }, (_, number) => `vm-${number}`);
  const answers = await Promise.all(names.map((name) => call(socket, 'POST', '/v1/vms', { name, spec: FLAKE_SPEC })));
  t.ok(answers.every((answer) => answer.status === 201));
  t.equal(cluster.state?.vmCount, 64);
});

t.test('two that want the same name with other specs: one gets it, one the conflict', async (t) => {
  const { socket } = await serve(t);
  const specs = [1, 2, 3, 4].map((vcpu) => ({ ...FLAKE_SPEC, vcpu }));
  const answers = await Promise.all(specs.map((spec) => call(socket, 'POST', '/v1/vms', { name: 'web', spec })));
  t.same(answers.map((answer) => answer.status).sort(), [201, 409, 409, 409]);
});
