/** The program: what bin/onceover runs. */
import { loadPipeline } from "./ports.ts"
import { runProcess } from "./process.ts"

// Small buffers are pieces of a pool, and one that lives for a transaction keeps all of it until the whole heap is collected: at
// constant load that was 7 MB, more from time to time, and the allocator keeps the most that it ever held.
Buffer.poolSize = 0

runProcess(process.argv.slice(2), process.env, loadPipeline)
