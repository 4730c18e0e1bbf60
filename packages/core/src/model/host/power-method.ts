/** How other hosts switch the power of a host. */
import { z } from 'zod';
import { vmNameSchema } from '../vm/vm-name.ts';

const port = z.int().min(1).max(65_535);

/** Wake-on-LAN, or a BMC that speaks IPMI 2.0. */
export const powerMethodSchema = z.discriminatedUnion('type', [
  z.strictObject({
    type: z.literal('wol'),
    mac: z.string().regex(/^[0-9a-f][02468ace](?::[0-9a-f]{2}){5}$/, 'the MAC of a NIC is like 3c:ec:ef:12:ab:cd'),
    broadcast: z.ipv4('a broadcast address is like 192.168.1.255'),
    port,
  }),
  z.strictObject({
    type: z.literal('ipmi'),
    address: z
      .string()
      .max(253)
      .regex(
        /^(?:[a-zA-Z0-9][a-zA-Z0-9.-]*|(?:[0-9a-fA-F]{0,4}:){2,7}[0-9a-fA-F]{0,4})$/,
        'use an IP address or a DNS name, without a port',
      ),
    port,
    user: z.string().regex(/^[ -~]{1,16}$/, 'a user of IPMI has 1 to 16 ASCII characters'),
    /** The secret with the user's password. */
    secret: vmNameSchema,
    /**
     * The IPMI cipher suite. If absent, ipmitool asks the BMC. Suites other than these do not encrypt, or use RC4 or
     * MD5.
     */
    cipher: z.literal([3, 17]).optional(),
  }),
]);
/** How other hosts switch the power of a host. */
export type PowerMethod = z.infer<typeof powerMethodSchema>;
/** The settings of Wake-on-LAN. */
export type WakeOnLan = Extract<PowerMethod, { type: 'wol' }>;
/** The settings of a BMC. */
export type Bmc = Extract<PowerMethod, { type: 'ipmi' }>;
