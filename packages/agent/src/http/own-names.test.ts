import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { serverCertificate } from '@n3x/serve/certificate';
import t from 'tap';
import { certifies } from './kept-certificate.ts';
import { ownNames } from './own-names.ts';

t.test('a certificate has each name of its host once, however an address is written', async (t) => {
  const given = ['::ffff:192.0.2.7', '192.0.2.7', '2001:db8:0:0::1', 'api.example.org'];
  const config = { listen: [], names: given, urls: [], pinned: true, files: null, trustedProxies: [] };
  const names = ownNames({ config, name: 'n1', addresses: [], clusterAddress: undefined, role: 'server' });
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const certificate = new X509Certificate(await serverCertificate(privateKey, names));
  t.same(
    names.filter((name) => !certifies(certificate, name)),
    [],
  );
  t.equal(new Set(certificate.subjectAltName?.split(', ')).size, names.length);
});
