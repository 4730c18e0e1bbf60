import t from 'tap';
import { mappingSchema } from '../model/device/device.ts';
import { deviceConfig, type PreparedDevices } from './device-config.ts';

const GPU = { address: '0000:00:02.0', id: '8086:46d1' };
const CARD = [
  { address: '0000:01:00.1', id: '10de:228e' },
  { address: '0000:01:00.0', id: '10de:2504' },
];

function lines(device: PreparedDevices['pci'][number]): string[] | null {
  return deviceConfig({ pci: [device], usb: [], shares: [], hasPorts: true }).match(/(?:host|romfile|x-\S+) = .*/g);
}

t.test(
  "a ROM goes to the function that the user has named, and Intel's graphics get their OpRegion with it",
  async (t) => {
    t.same(lines({ functions: [GPU] }), ['host = "0000:00:02.0"']);
    t.same(lines({ functions: [GPU], rom: '/a.rom' }), [
      'host = "0000:00:02.0"',
      'romfile = "/a.rom"',
      'x-igd-opregion = "on"',
    ]);
    t.same(lines({ functions: CARD, rom: '/a.rom' }), [
      'host = "0000:01:00.0"',
      'host = "0000:01:00.1"',
      'romfile = "/a.rom"',
    ]);
  },
);

t.test('the path of a ROM cannot leave its quotes', async (t) => {
  const isTaken = (rom: string) => mappingSchema.safeParse({ type: 'pci', host: 'n1', functions: [GPU], rom }).success;
  t.same(['/etc/igd.rom', 'igd.rom', '/a"', '/a\nb'].map(isTaken), [true, false, false, false]);
});
