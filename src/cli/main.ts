/** The entry point that bin/onceover runs. It has no static imports, because a signal may arrive while they load. */

// Node slices small buffers from a shared pool. A slice that lives as long as a transaction retains its whole pool until the next
// full garbage collection. That cost 7 MB or more at constant load, and the allocator never shrinks below its peak.
Buffer.poolSize = 0

let isHungUp = false
const deferHangup = (): void => void (isHungUp = true)
process.on("SIGHUP", deferHangup)

// The kernel discards a signal for which a container's first process has no handler, so a stop would be lost while the modules load.
const STOP_SIGNALS = ["SIGINT", "SIGTERM"] as const
let isStopped = false
const deferStop = (): void => void (isStopped = true)
for (const signal of STOP_SIGNALS) process.on(signal, deferStop)

const [{ loadPipeline }, { runProcess }] = await Promise.all([import("./commands.ts"), import("./process.ts")])
runProcess(process.argv.slice(2), process.env, loadPipeline)

for (const signal of STOP_SIGNALS) process.off(signal, deferStop)
if (isStopped) process.emit("SIGTERM")

// Node delivers a signal in the event loop's next turn. Repeating it reloads a continuous `run`, and ends any other command.
setTimeout(() =>
  setImmediate(() => {
    process.off("SIGHUP", deferHangup)
    if (isHungUp) process.kill(process.pid, "SIGHUP")
  })
)
