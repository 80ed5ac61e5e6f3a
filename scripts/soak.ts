/** `npm run soak`: see test/chaos/README.md and, for `--standby`, test/standby/README.md. */
import { soakWithFaults } from "../test/chaos/soak.ts"
import { chooseByName, refuse, scriptOptions } from "../test/kit/scriptOptions.ts"
import { NAMED_FAULTS, soakStandby } from "../test/standby/soak.ts"
import { prometheus } from "./deployTools.ts"

const options = scriptOptions({
  minutes: { type: "string", default: "60" },
  standby: { type: "boolean", default: false },
  share: { type: "boolean", default: false },
  faults: { type: "string" }
}, process.argv.slice(2))
const minutes = Number(options.minutes)
if (!(minutes > 0)) refuse("--minutes takes a number above 0")
if (options.standby) {
  const faults = chooseByName("faults", options.faults, NAMED_FAULTS)
  const program = prometheus() ?? refuse("this run needs Prometheus: put the program prometheus on the PATH")
  // librdkafka's clients of the stopped clusters would keep the process alive.
  process.exit(await soakStandby(program, { minutes, faults, mode: options.share ? "share" : "consumer" }))
}
if (options.share || options.faults !== undefined) refuse("--share and --faults need --standby")
process.exitCode = await soakWithFaults(minutes, (line) => process.stdout.write(`${line}\n`))
