/** `npm test -- standby`: see test/standby/README.md. */
import { chooseByName, parseWholeNumber, scriptOptions } from "../test/kit/scriptOptions.ts"
import { FAULTS } from "../test/standby/faults.ts"
import { runStandby } from "../test/standby/run.ts"
import { prometheus } from "./deployTools.ts"
import { close } from "./stages.ts"

const options = scriptOptions({
  rounds: { type: "string", default: "1" },
  share: { type: "boolean", default: false },
  faults: { type: "string" }
}, process.argv.slice(2))
const rounds = parseWholeNumber("rounds", options.rounds, 0)
const round = chooseByName("faults", options.faults, FAULTS)
const program = prometheus()
const faults = Array.from({ length: rounds }, () => round).flat()
close(program === null ? [] : [await runStandby(program, faults, options.share ? "share" : "consumer")])
// librdkafka's clients of the dead source would keep the process alive.
process.exit()
