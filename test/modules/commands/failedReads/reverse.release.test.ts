/** Fails each read of `reverse` in turn. */
import { OF_REVERSE } from "./situations.ts"
import { describeSweep } from "./sweep.ts"

describeSweep("reverse", OF_REVERSE)
