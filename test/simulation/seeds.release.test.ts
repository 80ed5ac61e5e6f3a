import { testSeeds } from "./runSeeds.ts"

testSeeds(16, 45)
