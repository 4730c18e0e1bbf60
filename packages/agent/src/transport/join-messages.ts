/** The messages between a joining host and a member, and their validation. One JSON frame in each direction. */
import { ERROR_CODES, type ErrorBody, type ErrorCode } from '@n3x/core/base/errors';
import { hostFactsSchema, hostSettingsSchema } from '@n3x/core/model/host/host';
import { nameSchema } from '@n3x/core/model/names';
import { z } from 'zod';
import { formerKeysSchema } from './succession.ts';

/** Version of these messages. Both sides must have the same one. */
export const JOIN_VERSION = 1;

/** Maximum length of a message in either direction, in bytes. */
export const MAX_JOIN_BYTES = 64 * 1024;

const addresses = z.array(z.string().max(256)).max(16);

/** The request of a joining host. Unknown fields are refused, unless the version differs. */
export const joinRequestSchema = z.strictObject({
  version: z.literal(JOIN_VERSION),
  /** 16 hex digits. */
  tokenId: z.string().regex(/^[0-9a-f]{16}$/),
  /** 32 hex digits. The connection is encrypted for the peer in the token. */
  secret: z.string().regex(/^[0-9a-f]{32}$/),
  /** Beginning of the cluster id in the token, so that no other cluster accepts the host. */
  clusterPrefix: z.string().regex(/^[0-9a-f]{8}$/),
  /**
   * The cluster that the host belongs to now. The new cluster must be a recovered version of it, which has its data but
   * a new id.
   */
  formerClusterId: z
    .string()
    .regex(/^[0-9a-f]{32}$/)
    .optional(),
  /**
   * The host's earlier keys, with proof. The recovered cluster may know the host under one of these. Only with
   * `formerClusterId`.
   */
  formerKeys: formerKeysSchema.optional(),
  /** Unique id of the host. Retries keep it. */
  uid: z.string().min(1).max(64),
  name: nameSchema,
  /** Listening addresses of the host. */
  addresses,
  settings: hostSettingsSchema,
  facts: hostFactsSchema,
});
/** The request of a joining host. */
export type JoinRequest = z.infer<typeof joinRequestSchema>;

/** Parsed first, so that a host with another version gets a clear answer. */
export const joinVersionSchema = z.looseObject({ version: z.int().min(0) });

const codes = Object.values(ERROR_CODES) as [ErrorCode, ...ErrorCode[]];

const peerSchema = z.strictObject({ id: z.int().min(1), peerId: z.string().min(1).max(128), addresses });

/** A member's answer to a host that it admits. */
export const joinAcceptedSchema = z.strictObject({
  ok: z.literal(true),
  clusterId: z.string().regex(/^[0-9a-f]{32}$/),
  hostId: z.int().min(1),
  /** Members to connect to. May include the new host itself. */
  peers: z.array(peerSchema).min(1).max(4_096),
});

/** A member's answer to a host that it refuses. */
export const joinRefusalSchema = z.strictObject({
  ok: z.literal(false),
  error: z.strictObject({
    code: z.enum(codes),
    message: z.string().max(2_048),
    details: z.record(z.string(), z.unknown()).optional(),
  }),
});

/** The answer to an accepted host. */
export type JoinAccepted = z.infer<typeof joinAcceptedSchema>;

/** A protocol that a host with a join token speaks to a member: one request, and its answer or a refusal. */
export interface JoinProtocol<Request, Answer> {
  readonly name: string;
  /** Maximum length of a message in either direction. */
  readonly maxBytes: number;
  readonly request: z.ZodType<Request>;
  readonly answer: z.ZodType<Answer>;
}

/** The protocol of a host that brings nothing. */
export const JOIN: JoinProtocol<JoinRequest, JoinAccepted> = {
  name: '/n3x/join/1',
  maxBytes: MAX_JOIN_BYTES,
  request: joinRequestSchema,
  answer: joinAcceptedSchema,
};

/** An answer, or a refusal. */
export type Answered<Answer> = Answer | { readonly ok: false; readonly error: ErrorBody };

/** The answer to a join. */
export type JoinResponse = Answered<JoinAccepted>;
