/** Fails each read of `retire`, `keys --delete`, `replay` and the sync of deletions in turn. */
import { OF_DELETION_SYNC, OF_KEYS, OF_REPLAY, OF_RETIRE } from "./situations.ts"
import { describeSweep } from "./sweep.ts"

describeSweep("retire", OF_RETIRE)
describeSweep("keys --delete", OF_KEYS)
describeSweep("replay", OF_REPLAY)
describeSweep("the sync of deletions", OF_DELETION_SYNC)
