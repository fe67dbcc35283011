import { requireTools } from '../../src/io/testing/tools.ts';
import { testUpgradeFrom } from './upgrade.ts';

requireTools('git', 'tar');
testUpgradeFrom('4ce1d6c');
