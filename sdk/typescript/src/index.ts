export { callbackHandler, nodeListener, type CallbackOptions } from "./callbacks.js";
export { Countersign, type CallOptions, type SubmitOptions, type WaitOptions } from "./client.js";
export {
  APIError,
  CancelledError,
  CountersignError,
  DeniedError,
  ExpiredError,
  FailedError,
  GaveUpError,
  InDoubtError,
  NoResultError,
  TicketError,
} from "./errors.js";
export type { ClientOptions, RequestOptions } from "./transport.js";
export type * from "./types.js";
