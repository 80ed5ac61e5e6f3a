import { testSeeds } from "./runSeeds.ts"

testSeeds(1, 15)
