import t from 'tap';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { volumeObstacle } from '../model/volume/data-place-text.ts';
import { locatePlaces, readPlaces } from './data-places.ts';

const SPEC = vmSpecSchema.parse({ source: { kind: 'inline', volumes: [{ name: 'root', sizeMib: 8 }] } });
const share = (path: string, more = {}) => ({ path, mountPoint: '/m', readOnly: false, ...more });
const image = (path: string, more = {}) =>
  share(path, { size: 8, fsType: 'ext4', label: null, format: 'raw', ...more });

function places(listed: object) {
  const all = { images: [], shares: [], others: [], overlay: null, script: [], ...listed };
  return locatePlaces(readPlaces(all), '/vms/db', SPEC);
}

function obstacles(listed: object) {
  return places(listed).map((place, _, all) => [place.path, volumeObstacle(place, all)]);
}

t.test('an image can be a volume wherever it lies, unless it is a device or has a name of n3x', async (t) => {
  const paths = [
    'root.img',
    './a.img',
    '/vms/db//d/b.img',
    '../other/c.img',
    '/vms/db2/c.img',
    '/dev/zvol/c',
    'n3x.json',
  ];
  t.same(obstacles({ images: paths.map((path) => image(path)) }), [
    ['a.img', undefined],
    ['d/b.img', undefined],
    ['/vms/other/c.img', undefined],
    ['/vms/db2/c.img', undefined],
    ['/dev/zvol/c', 'is a block device'],
    ['n3x.json', 'has a name that n3x reserves'],
  ]);
});

t.test('nested and repeated shares', async (t) => {
  t.same(obstacles({ shares: [share('a'), share('a/b'), share('c', { readOnly: true }), share('c/')] }), [
    ['a', 'overlaps the share a/b'],
    ['a/b', 'overlaps the share a'],
    ['c', undefined],
  ]);
});

t.test('an image that preStart deletes is scratch only as the overlay of the store', async (t) => {
  const listed = { images: [image('o.img')], script: ['  rm -f o.img'] };
  t.equal(places({ ...listed, overlay: '/m' })[0]?.obstacle, 'scratch');
  t.equal(places(listed)[0]?.obstacle, 'script');
  t.equal(places({ ...listed, script: ['rm -f ./*.img'] })[0]?.obstacle, 'script');
  t.equal(places({ ...listed, script: ['rm -f *.sock', 'ls *'] })[0]?.obstacle, undefined);
  t.equal(places({ ...listed, overlay: '/m', script: [] })[0]?.obstacle, undefined);
});

t.test('what cannot be listed is unknown', async (t) => {
  const many = Array.from({ length: 33 }, (_, at) => share(`s${at}`));
  for (const shares of [many, [share('a\nb')], 'nonsense'])
    t.same(places({ shares }), [{ type: 'unknown', path: '?' }]);
});

t.test('in another directory, an absolute path is outside', async (t) => {
  t.equal(locatePlaces(places({ shares: [share('/vms/db/p')] }), '/vms/copy', SPEC)[0]?.path, '/vms/db/p');
});
