// Bundles `quorate` and `quorate/recipes` into dist/cjs, for loaders that cannot require an ES
// module, such as Jest's. Node itself takes the condition `module-sync`, and so loads one copy.
import { readFileSync } from 'node:fs';
import { build } from 'rolldown';

const { dependencies, peerDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
await build({
  input: { client: 'src/client/index.ts', recipes: 'src/recipes/index.ts' },
  platform: 'node',
  transform: { target: 'node20.19' },
  external: Object.keys({ ...dependencies, ...peerDependencies }),
  // Our modules do nothing on import, so an `index.ts` brings only the names that are used.
  treeshake: { moduleSideEffects: false },
  output: {
    dir: 'dist/cjs',
    cleanDir: true,
    format: 'cjs',
    strict: true,
    comments: false,
    dynamicImportInCjs: false,
    entryFileNames: '[name].cjs',
    chunkFileNames: 'part-[name].cjs',
  },
});
