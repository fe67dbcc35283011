import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';

/**
 * Runs a file in a thread. A thread inherits the flags of its process, and Node refuses a file
 * under `--input-type`. So the thread gets a line of code that imports the file.
 */
export function startThread(program: URL | string, workerData?: unknown): Worker {
  const url = typeof program === 'string' ? pathToFileURL(program) : program;
  const code = `import ${JSON.stringify(url.href)};`;
  return new Worker(new URL(`data:text/javascript,${encodeURIComponent(code)}`), { workerData });
}
