import { requireTools } from '../../src/io/testing/tools.ts';
import { testUpgradeFrom } from './upgrade.ts';

requireTools('git', 'tar');
testUpgradeFrom('1b1a027');
