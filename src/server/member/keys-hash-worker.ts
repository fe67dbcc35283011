import { parentPort, workerData } from 'node:worker_threads';
import { hashHistory } from '../../etcd/index.ts';
import { StateView } from '../../kv/index.ts';
import { openPageTree } from '../../store/index.ts';
import type { KeysHashTask } from './keys-hash.ts';

/* The thread that `KeysHasher` starts: it hashes one state and ends. */

const { tree, span } = workerData as KeysHashTask;
const engine = await openPageTree(tree);
const hash = hashHistory(new StateView(engine), span);
await engine.close();
parentPort?.postMessage(hash);
