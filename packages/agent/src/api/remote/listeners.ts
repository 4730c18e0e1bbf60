/**
 * Keeps the listening ports and the TLS certificate of the remote API in line with the host's configuration, role and
 * addresses (its `Situation`). Only hosts that listen load this file.
 */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { describeError } from '@n3x/core/base/errors';
import { isRenewalLate } from '@n3x/core/machine/warning/expiries';
import type { Endpoint } from '@n3x/core/model/host/endpoint';
import type { HostFacts } from '@n3x/core/model/host/host';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { RemoteConfig } from '../../config/config.ts';
import { isCertifiable } from '../../config/remote-keys.ts';
import { Proxies } from '../../http/client-address.ts';
import { type Credentials, issuedCredentials, ownCredentials } from '../../http/credentials.ts';
import { keepCertificate } from '../../http/kept-certificate.ts';
import { clusterUrlOf, ownNames, ownUrls, type Situation } from '../../http/own-names.ts';
import { openTlsKeys, rotateTlsKeys, type TlsKeys } from '../../http/tls-keys.ts';
import { type UNAUTHENTICATED_LIMITS, UnauthenticatedConnections } from '../../http/unauthenticated.ts';
import type { ApiServer } from '../server.ts';
import { type ListenerContext, TlsListener } from './tls-listener.ts';

/** The parts of a host that the remote API needs. */
export interface RemoteHost extends Pick<ApiServer, 'accept'> {
  readonly dataDir: string;
  readonly journal: Pick<JournalPort, 'log'>;
  readonly unauthenticated?: typeof UNAUTHENTICATED_LIMITS;
  situation(): Situation;
}

function certifies(issued: X509Certificate, name: string): boolean {
  return isCertifiable(name) && (isIP(name) === 0 ? issued.checkHost(name) : issued.checkIP(name)) !== undefined;
}

/** The names that clients will accept with a certificate. The host's own names are preferred. */
function certifiedNames(issued: X509Certificate, situation: Situation): string[] {
  const own = ownNames(situation).filter((name) => certifies(issued, name));
  const listed = (issued.subjectAltName ?? '').split(', ').map((entry) => entry.replace(/^DNS:/, '').toLowerCase());
  return own.some((name) => name.includes('.') && name !== '127.0.0.1')
    ? own
    : [...listed.filter(isCertifiable), ...own];
}

/** All ports of one host. Calls of its asynchronous methods must not overlap. */
export class Listeners {
  readonly #host: RemoteHost;
  readonly #context: ListenerContext;
  /** By the configured address and port. */
  readonly #open = new Map<string, { readonly host: string; readonly port: number; readonly listener: TlsListener }>();
  #proxies = new Proxies([]);
  #keys: TlsKeys | undefined;
  #credentials: Credentials | undefined;
  /** The last credentials that were compared with the certificate on disk. */
  #kept: Credentials | undefined;
  /** The problems of the last round. The journal gets each only once. */
  #logged: readonly string[] = [];

  constructor(host: RemoteHost) {
    this.#host = host;
    this.#context = {
      journal: host.journal,
      unauthenticated: new UnauthenticatedConnections(host.unauthenticated),
      accept: (stream, entrance) => host.accept(stream, entrance),
      answers: () => host.situation().role === 'server',
      clientOf: (peer, { headers }) => this.#proxies.clientOf(peer, headers['x-forwarded-for']?.toString()),
    };
  }

  /** The validity period of the certificate from a CA, if the host uses one. */
  get validity(): HostFacts['certificate'] {
    const issued = this.#credentials?.issued;
    return issued && { fromMs: issued.validFromDate.getTime(), toMs: issued.validToDate.getTime() };
  }

  /** Whether the certificate from a CA has this name. */
  isCertified(name: string): boolean {
    const issued = this.#credentials?.issued;
    return issued !== undefined && certifies(issued, name);
  }

  /** Opens and closes ports, and returns the endpoint. Problems go to the journal, and the next call tries again. */
  async reconcile(): Promise<Endpoint | undefined> {
    const situation = this.#host.situation();
    const { config, role } = situation;
    const problems: string[] = [];
    const wanted = role === 'agent' ? [] : config.listen;
    if (wanted.length < config.listen.length)
      problems.push('api.listen: this host is an agent, and only servers listen');
    this.#proxies = new Proxies(config.trustedProxies);
    this.close(wanted);
    if (wanted.length > 0) await this.#renew(situation, problems);
    else this.#credentials = undefined;
    for (const place of wanted) await this.#serve(place).catch((error: unknown) => problems.push(describeError(error)));
    if (role === 'none') for (const { listener } of this.#open.values()) listener.cut();
    for (const message of problems.filter((one) => !this.#logged.includes(one))) {
      this.#host.journal.log('error', 'remote.problem', { message });
    }
    this.#logged = problems;
    return this.#endpoint(situation);
  }

  /** Rotates the host's own keys, if it has any. They take effect at the next {@link reconcile}. */
  async rotate(): Promise<boolean> {
    this.#keys = await rotateTlsKeys(this.#host.dataDir);
    return this.#keys !== undefined;
  }

  /** Closes all ports except `kept`, and ends their connections. */
  close(kept: RemoteConfig['listen'] = []): void {
    for (const [place, { host, port, listener }] of this.#open) {
      if (kept.some((one) => `${one.host} ${one.port}` === place)) continue;
      listener.close();
      this.#open.delete(place);
      this.#host.journal.log('info', 'remote.closed', { address: host, port });
    }
  }

  /**
   * Updates the credentials from the host's own keys or from the configured files, and adds any trouble to `problems`.
   * The former certificate stays if the new one is unusable, because a renewal replaces the two files one after the
   * other.
   */
  async #renew(situation: Situation, problems: string[]): Promise<void> {
    const { files } = situation.config;
    try {
      if (files === null) {
        this.#keys ??= await openTlsKeys(this.#host.dataDir);
        this.#credentials = ownCredentials(this.#keys, ownNames(situation), this.#credentials);
        // Store the certificate only once the host is a server. A host that is starting does not know the cluster's
        // address yet.
        if (situation.role === 'server' && this.#credentials !== this.#kept) {
          this.#kept = await keepCertificate(this.#host.dataDir, this.#credentials);
          this.#credentials = this.#kept;
        }
      } else this.#credentials = await issuedCredentials(files, this.#credentials);
    } catch (error) {
      problems.push(describeError(error));
    }
    const { validity } = this;
    if (validity !== undefined && isRenewalLate(validity, Date.now())) {
      const end = new Date(validity.toMs).toISOString();
      problems.push(`api.certificate_file: the certificate is only valid until ${end}: renew it`);
    }
  }

  /** Opens the port, or gives the current certificate to its listener if it is already open. */
  async #serve({ host, port }: RemoteConfig['listen'][number]): Promise<void> {
    if (this.#credentials === undefined) return;
    const open = this.#open.get(`${host} ${port}`);
    if (open !== undefined) return open.listener.show(this.#credentials);
    const listener = new TlsListener(this.#context, this.#credentials);
    const bound = await listener.listen(host, port);
    this.#open.set(`${host} ${port}`, { host, port: bound, listener });
    this.#host.journal.log('info', 'remote.listening', { address: host, port: bound, pin: this.#credentials.pins[0] });
  }

  /** Returns the URLs, pins and certificates with which clients reach this host. Undefined while no port is open. */
  #endpoint(situation: Situation): Endpoint | undefined {
    if (this.#credentials === undefined || this.#open.size === 0) return undefined;
    const { pins, certificates, issued } = this.#credentials;
    const urls = ownUrls(
      situation,
      [...this.#open.values()],
      issued === undefined ? [] : certifiedNames(issued, situation),
    );
    const isNamed = issued === undefined || certifies(issued, situation.clusterAddress ?? '');
    const clusterUrl = isNamed ? clusterUrlOf(situation, [...this.#open.values()]) : undefined;
    return { urls, ...(clusterUrl && { clusterUrl }), pins: situation.config.pinned ? pins : [], certificates };
  }
}
