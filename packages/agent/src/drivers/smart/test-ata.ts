/**
 * An ATA disk for the real smartctl, which can take a disk's answers from its standard input: see `-r ataioctl,2` in
 * smartctl(8). QEMU's ATA disk cannot fail. The sectors follow ATA8-ACS and SFF-8035i.
 */

/** The state of the disk. */
export interface AtaDisk {
  readonly serial?: string;
  readonly failsCheck?: boolean;
  readonly isSmartOff?: boolean;
  /** Raw values by the id of the attribute. */
  readonly raw?: Readonly<Record<number, number>>;
  /** The id of an attribute whose value is below its threshold. */
  readonly belowLimit?: number;
  /** The command that ends with an I/O error. */
  readonly failsAt?: 'SMART READ ATTRIBUTE VALUES' | 'SMART READ LOG' | 'SMART STATUS CHECK';
  /** Its self-tests, the oldest first. */
  readonly tests?: readonly ('short' | 'long' | 'failed')[];
}

const IDS = [5, 9, 184, 197, 198];

function sector(fill: (bytes: Buffer) => void): Buffer {
  const bytes = Buffer.alloc(512);
  fill(bytes);
  bytes[511] = -bytes.reduce((sum, byte) => sum + byte, 0) & 0xff;
  return bytes;
}

function identity({ serial = 'S1', isSmartOff }: AtaDisk): Buffer {
  return sector((bytes) => {
    Buffer.from(serial.padEnd(20)).swap16().copy(bytes, 20);
    Buffer.from('TEST DISK'.padEnd(40)).swap16().copy(bytes, 54);
    const words = {
      49: 0x200,
      61: 0x100,
      80: 0x1f0,
      82: 1,
      83: 0x4000,
      84: 0x4003,
      85: isSmartOff ? 0 : 1,
      87: 0x4003,
    };
    for (const [word, value] of Object.entries(words)) bytes.writeUInt16LE(value, 2 * Number(word));
    bytes[510] = 0xa5;
  });
}

function attributes({ raw = {}, belowLimit }: AtaDisk): Buffer {
  return sector((bytes) => {
    IDS.forEach((id, at) => {
      const value = id === belowLimit ? 1 : 100;
      bytes.set([id, 0x32, 0, value, value], 2 + 12 * at);
      bytes.writeUIntLE(raw[id] ?? 0, 7 + 12 * at, 6);
    });
    // It can test itself, and has logs.
    bytes[367] = 0x11;
    bytes[370] = 1;
  });
}

function testLog({ tests = [] }: AtaDisk): Buffer {
  return sector((bytes) => {
    bytes[0] = 1;
    for (const [at, test] of tests.entries())
      bytes.set([test === 'long' ? 2 : 1, test === 'failed' ? 0x70 : 0, at + 1], 2 + 24 * at);
    bytes[508] = tests.length;
  });
}

function answer(command: string, data?: Buffer, { result = '0', parameter = '' } = {}): string {
  const head = `REPORT-IOCTL: Device=- Command=${command}`;
  const lines = [head + (parameter && ` InputParameter=${parameter}`), `${head} returned ${result}`];
  if (data !== undefined) lines.push(`===== [${command}] DATA START (BASE-16) =====`);
  for (let at = 0; at < (data?.length ?? 0); at += 16) {
    const range = [at, at + 15].map((one) => String(one).padStart(3, '0')).join('-');
    lines.push(`${range}: ${data?.toString('hex', at, at + 16).replace(/../g, '$& ')}`);
  }
  if (data !== undefined) lines.push(`===== [${command}] DATA END (512 Bytes) =====`);
  return `${lines.join('\n')}\n`;
}

/** The input for `smartctl -`. */
export function ataAnswers(disk: AtaDisk): string {
  const thresholds = sector((bytes) => {
    for (const [at, id] of IDS.entries()) bytes.set([id, 10], 2 + 12 * at);
  });
  const smart: typeof answer = (command, data, options) =>
    command === disk.failsAt
      ? answer(command, undefined, { ...options, result: '-1 errno=5 [Input/output error]' })
      : answer(command, data, options);
  return [
    answer('CHECK POWER MODE'),
    answer('IDENTIFY DEVICE', identity(disk)),
    smart('SMART READ ATTRIBUTE VALUES', attributes(disk)),
    answer('SMART READ ATTRIBUTE THRESHOLDS', thresholds),
    smart('SMART STATUS CHECK', undefined, { result: disk.failsCheck ? '1' : '0' }),
    smart('SMART READ LOG', testLog(disk), { parameter: '6' }),
  ].join('');
}
