/** Errors of sockets whose `DialProblem` has the code `tls`. Callers see them unchanged. */
const tlsCauses = new WeakSet<Error>();

export function noteTlsFailure(cause: Error): void {
  tlsCauses.add(cause);
}

/** Whether the error, or one of its causes, is a connection that TLS has prevented. */
export function isTlsFailure(error: unknown): boolean {
  return error instanceof Error && (tlsCauses.has(error) || isTlsFailure(error.cause));
}
