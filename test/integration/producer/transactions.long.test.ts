import { sharedClusters } from "../../kit/shared.ts"
import { testTransactions } from "./transactionCases.ts"

testTransactions("version 2 of transactions", sharedClusters().target)
