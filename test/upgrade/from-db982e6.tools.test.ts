import { requireTools } from '../../src/io/testing/tools.ts';
import { testUpgradeFrom } from './upgrade.ts';

requireTools('git', 'tar');
testUpgradeFrom('db982e6');
