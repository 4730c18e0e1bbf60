/** What the parts of the double share: settings, certificates, and calls to the API. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';

export const DATA = '/var/lib/rancher/k3s';
export const TLS = `${DATA}/server/tls`;
export const NAME = hostname();
export const JOIN_PORT = 6445;

const KEYS = ['node-ip', 'flannel-iface', 'token-file', 'server'];
const SERVER_KEYS = ['cluster-init', 'agent-token-file', 'tls-san'];

export const [VERSION = '', ROLE = '', , CONFIG = ''] = process.argv.slice(2);

export const read = (path: string): string => readFileSync(path, 'utf8');

export function write(path: string, text: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

/** A random text that stays once it is written. */
export function lasting(path: string): string {
  return read(existsSync(path) ? path : write(path, randomBytes(4).toString('hex')));
}

export function fatal(text: string): never {
  console.error(`fatal: ${text}`);
  process.exit(1);
}

/** The values of each key of the configuration. */
const settings = new Map(
  read(CONFIG)
    .split(/\n(?=\S)/)
    .map((entry): [string, string[]] => {
      const [key = '', values = ''] = entry.split(/:(.*)/s);
      if (!KEYS.includes(key) && !(ROLE === 'server' && SERVER_KEYS.includes(key))) fatal(`unknown flag ${key}`);
      return [
        key,
        values
          .trim()
          .split('\n')
          .map((value) => String(JSON.parse(value.replace(/^ *- /, '')))),
      ];
    }),
);
export const setting = (key: string): string => settings.get(key)?.[0] ?? '';
export const SANS = settings.get('tls-san') ?? [];
export const ADDRESS = setting('node-ip');
export const PEER = URL.parse(setting('server'))?.hostname;

/** A certificate and its key in one text. The first one is the authority. */
export function certificate(subject: string, names?: string): string {
  const ca = `${TLS}/ca.pem`;
  const args = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj'.split(' ');
  const signed = existsSync(ca) ? ['-CA', ca, '-addext', 'basicConstraints=CA:FALSE'] : [];
  const more = names === undefined ? [] : ['-addext', `subjectAltName=${names}`];
  return execFileSync('openssl', [...args, subject, ...signed, ...more], { encoding: 'utf8', stdio: 'pipe' });
}

export const publicPart = (pem: string): string => pem.slice(pem.indexOf('-----BEGIN CERTIFICATE'));

/** The fields of Kubernetes' answers that the double reads. */
export interface Answer {
  readonly code?: number;
  readonly items?: readonly Answer[];
  readonly data?: Record<string, string>;
  readonly metadata: {
    name: string;
    namespace: string;
    deletionTimestamp?: string;
    annotations?: Record<string, string>;
  };
}
export type Api = (method: string, path: string, body?: object) => Promise<Answer>;

/** Writes a kubeconfig, and gives a client with the same rights. */
export function client(path: string, port: number, ca: string, pem: string): Api {
  const server = `https://127.0.0.1:${port}`;
  const user = { 'client-certificate-data': btoa(publicPart(pem)), 'client-key-data': btoa(pem) };
  const name = 'default';
  const clusters = [{ name, cluster: { server, 'certificate-authority-data': btoa(ca) } }];
  const contexts = [{ name, context: { cluster: name, user: name } }];
  write(path, JSON.stringify({ clusters, contexts, users: [{ name, user }], 'current-context': name }));
  return (method, target, body) =>
    new Promise((resolve, reject) => {
      const headers = { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' };
      const options = { method, headers, ca, cert: pem, key: pem, signal: AbortSignal.timeout(15_000) };
      request(new URL(target, `${server}/api/v1/`), options, (answer) => resolve(json(answer) as Promise<Answer>))
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
}

export async function post<T>(host: string, port: number, path: string, body: object): Promise<T> {
  const options = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(15_000) };
  const answer = await fetch(`http://${host}:${port}/${path}`, options);
  if (!answer.ok) throw new Error(await answer.text());
  return (await answer.json()) as T;
}

/** Repeats `work` until it gives something, and logs each new failure. */
export async function retry<T>(work: () => Promise<T | undefined>): Promise<T> {
  for (let last = ''; ; await pause(2_000)) {
    try {
      const result = await work();
      if (result !== undefined) return result;
    } catch (error) {
      if (String(error) !== last) console.error(String(error));
      last = String(error);
    }
  }
}
