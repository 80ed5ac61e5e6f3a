import { FRESH_SEED } from "../kit/freshSeed.ts"
import { testSeeds } from "./runSeeds.ts"

testSeeds(FRESH_SEED, 30)
