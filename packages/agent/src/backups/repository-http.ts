/** Deletes single files on a REST or S3 server. */
import type { OutgoingHttpHeaders } from 'node:http';
import { posix } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { readFile } from '../base/disk.ts';
import { Tail } from '../base/exec.ts';
import { sendRequest } from '../base/http-client.ts';
import type { RepositoryContext, RepositoryFiles } from './repository-reach.ts';
import { ResticError } from './restic-error.ts';

/** Time limit in ms of one request. */
const REQUEST_MS = 60_000;
/** Maximum number of bytes that are kept of an answer. */
const ANSWER_BYTES = 4096;
/**
 * A snapshot that cannot exist, because names are the SHA-256 of the content. Deleting it probes for an append-only
 * server.
 */
const NO_SNAPSHOT = `snapshots/${'0'.repeat(64)}`;
/** The hosts of Amazon's S3, each of which serves only its own region. */
const AMAZON = /^s3(?:[.-][a-z0-9-]+)?\.amazonaws\.com$/;

interface Answer {
  readonly status: number;
  /** The region of the bucket, when an S3 server names it. */
  readonly region: string | undefined;
}

/** Sends DELETE with the certificates and the proxy that restic would use. */
async function sendDelete(context: RepositoryContext, url: URL, headers: OutgoingHttpHeaders = {}): Promise<Answer> {
  const { target, host } = context;
  const { caFile } = target.settings;
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(REQUEST_MS)]);
  try {
    const ca = caFile === undefined ? undefined : await readFile(caFile, 'utf8');
    const response = await sendRequest(url, { method: 'DELETE', headers, ca, signal, proxyMs: REQUEST_MS });
    const body = new Tail(ANSWER_BYTES);
    for await (const chunk of response) body.add(chunk);
    const namedRegion = response.headers['x-amz-bucket-region'] ?? /<Region>(.*?)</.exec(body.text())?.[1];
    return { status: response.statusCode ?? 0, region: /^[\w-]{1,64}$/.exec(String(namedRegion ?? ''))?.[0] };
  } catch (error) {
    context.signal.throwIfAborted();
    throw new ResticError(target, host.name, { problem: 'silent', said: describeError(error) });
  }
}

function isGone({ status }: Answer): boolean {
  return status === 404 || (status >= 200 && status < 300);
}

/** Builds `RepositoryFiles.remove` from a function that sends one DELETE. */
function remover(
  { target, host }: RepositoryContext,
  send: (name: string) => Promise<Answer>,
): RepositoryFiles['remove'] {
  return async (names) => {
    for (const name of names) {
      const answer = await send(name);
      const said = `the server answers DELETE with ${answer.status}`;
      if (!isGone(answer)) throw new ResticError(target, host.name, { problem: 'other', said });
    }
  };
}

/** The files on a REST server. */
export function restFiles(context: RepositoryContext): RepositoryFiles {
  // This URL includes the login.
  const root = (context.access.env['RESTIC_REPOSITORY'] ?? '').replace(/^rest:|\/$/g, '');
  const send = (name: string) => sendDelete(context, new URL(`${root}/${name}`));
  return { remove: remover(context, send), isAppendOnly: async () => (await send(NO_SNAPSHOT)).status === 403 };
}

/** The headers that sign a DELETE. */
async function signedHeaders(url: URL, region: string, env: NodeJS.ProcessEnv): Promise<OutgoingHttpHeaders> {
  const { default: aws4 } = await import('aws4');
  // aws4 would sign a plus as a space, and would encode twice a path that has a bracket or a bar.
  const path = url.pathname.replace(/[^\w/%]/g, (character) => encodeURIComponent(character));
  const { headers = {} } = aws4.sign(
    { method: 'DELETE', host: url.host, path, service: 's3', region },
    {
      accessKeyId: env['AWS_ACCESS_KEY_ID'] ?? '',
      secretAccessKey: env['AWS_SECRET_ACCESS_KEY'] ?? '',
      sessionToken: env['AWS_SESSION_TOKEN'] ?? '',
    },
  );
  return headers;
}

/** The objects in a bucket. */
export function s3Files(context: RepositoryContext): RepositoryFiles {
  const { env } = context.access;
  const [, scheme, server = '', path = ''] =
    /^s3:(https?:\/\/)?([^/]+)(.*)$/.exec(context.target.settings.repository) ?? [];
  // restic decodes the path only in a URL.
  const root = scheme === undefined ? path.replaceAll('%', '%25') : path;
  const sendTo = async (region: string, name: string) => {
    const host = AMAZON.test(server) ? `s3.${region}.amazonaws.com` : server;
    const url = new URL(`${scheme ?? 'https://'}${host}${posix.join(root, name)}`);
    return await sendDelete(context, url, await signedHeaders(url, region, env));
  };
  const send = async (name: string): Promise<Answer> => {
    const region = env['AWS_DEFAULT_REGION'] || 'us-east-1';
    const answer = await sendTo(region, name);
    // If the deletion failed and the server names another region for the bucket, try once more there.
    return isGone(answer) || (answer.region ?? region) === region ? answer : sendTo(answer.region ?? region, name);
  };
  return { remove: remover(context, send) };
}
