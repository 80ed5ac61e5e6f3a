/** Preloaded into a command, whose entry in /proc is gone when it has ended. */
process.on("exit", (code) => {
  const { maxRSS, systemCPUTime, userCPUTime } = process.resourceUsage()
  const cpuSeconds = (userCPUTime + systemCPUTime) / 1e6
  console.log(`\nusage ${JSON.stringify({ code, cpuSeconds, seconds: process.uptime(), peakMb: maxRSS * 1024 / 1e6 })}`)
})
