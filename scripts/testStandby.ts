/** `npm test -- standby`: see test/standby/README.md. */
import { scriptOptions } from "../test/kit/scriptOptions.ts"
import { FAULTS } from "../test/standby/faults.ts"
import { runStandby } from "../test/standby/run.ts"
import { prometheus } from "./deployTools.ts"
import { close } from "./stages.ts"

const refuse = (message: string): never => {
  console.error(message)
  return process.exit(2)
}

const names = FAULTS.map(({ name }) => name).join()
const options = scriptOptions({
  rounds: { type: "string", default: "1" },
  share: { type: "boolean", default: false },
  faults: { type: "string", default: names }
}, process.argv.slice(2))
if (!/^\d+$/.test(options.rounds)) refuse(`--rounds must be a whole number, not "${options.rounds}"`)
const round = options.faults.split(",").map((name) =>
  FAULTS.find((fault) => fault.name === name) ?? refuse(`unknown fault "${name}": choose from ${names}`)
)
const program = prometheus()
const faults = Array.from({ length: Number(options.rounds) }, () => round).flat()
close(program === null ? [] : [await runStandby(program, faults, options.share ? "share" : "consumer")])
// librdkafka's clients of the dead source would keep the process alive.
process.exit()
