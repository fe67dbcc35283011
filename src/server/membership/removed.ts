import { encodeMemberReply, encodeMemberRequest } from '../../api/index.ts';
import type { MemberId } from '../../raft/index.ts';

/** This member was removed from its cluster; its data are of no use to it any more. */
export class MemberRemovedError extends Error {
  constructor(name: string, directory: string | null) {
    const where = directory === null ? '' : ` To use this machine again, move '${directory}' away`;
    const again = where === '' ? '' : ' and start a new member there (quorate serve --join URL)';
    super(
      `'${name}' was removed from the cluster and cannot come back with its data.${where}${again}`,
    );
    this.name = 'MemberRemovedError';
  }
}

/** The request to remove a member, and its reply on success. */
export function removalOf(memberId: MemberId): readonly [request: Uint8Array, reply: Uint8Array] {
  const request = encodeMemberRequest({ type: 'remove', memberId });
  return [request, encodeMemberReply({ type: 'changed', memberId })];
}
