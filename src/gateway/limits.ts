import { API_LIMITS } from '../api/index.ts';

export const GATEWAY_LIMITS = {
  /** Size of one JSON value in a request. Base64 needs four bytes for every three. */
  messageBytesMax: Math.ceil(((API_LIMITS.requestBytesMax + 512 * 1024) * 4) / 3),
  /** Size of one answer before conversion to JSON, which needs several times the memory. */
  answerBytesMax: 64 * 1024 * 1024,
  /** Unread answer bytes of a client. Above this, its stream is aborted. */
  unreadBytesMax: 16 * 1024 * 1024,
} as const;

export type GatewayLimits = { readonly [Name in keyof typeof GATEWAY_LIMITS]: number };
