import { parentPort } from 'node:worker_threads';
import { crc32c } from '@node-rs/crc32';
import { hashHistory } from '../../etcd/file/index.ts';
import { StateView } from '../../kv/index.ts';
import { openPageTree } from '../../store/index.ts';
import type { KeysHashTask } from './keys-hash.ts';

/*
 * The thread that `KeysHasher` starts: it hashes one state and ends.
 */

parentPort?.once('message', async ({ tree, span }: KeysHashTask) => {
  const engine = await openPageTree(tree);
  const hash = hashHistory(new StateView(engine), span, crc32c);
  await engine.close();
  parentPort?.postMessage(hash);
});
