/** Fails each read of `promote` in turn. */
import { OF_PROMOTE } from "./situations.ts"
import { describeSweep } from "./sweep.ts"

describeSweep("promote", OF_PROMOTE)
