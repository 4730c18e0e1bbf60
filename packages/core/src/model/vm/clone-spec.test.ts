import t from 'tap';
import { clonedSpec } from './clone-spec.ts';
import { inlineSourceSchema, vmSpecSchema } from './vm.ts';

t.test('a clone keeps shared folders, but no device and no port of the cluster', async (t) => {
  const shares = [{ name: 'films', mountPoint: '/media' }];
  const source = inlineSourceSchema.parse({
    kind: 'inline',
    devices: ['gpu'],
    shares,
    interfaces: [{ type: 'user' }],
    forwards: [{ guestPort: 443, clusterPort: 443 }],
  });
  const { spec, leftOut } = clonedSpec({ ...vmSpecSchema.parse({ source }), source });
  t.has(spec.source, { shares, devices: undefined, forwards: [{ clusterPort: undefined }] });
  t.strictSame(leftOut, ["port 443 of the cluster's virtual IP", 'the device gpu']);
});
