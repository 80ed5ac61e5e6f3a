import { sharedClusters } from "../../kit/shared.ts"
import { testFencingAndRecovery } from "./fencingCases.ts"

testFencingAndRecovery("transactions of version 2", sharedClusters().target)
