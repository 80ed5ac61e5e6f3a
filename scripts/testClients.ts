/** `npm test -- clients`: see test/clients/README.md. Arguments go to vitest. */
import { join } from "node:path"
import { installClients } from "../test/clients/clients.ts"
import { close, minutes, root, tests } from "./stages.ts"

const args = process.argv.slice(2)
const config = join(root, "test/clients/vitest.config.ts")
installClients()
close([tests({ name: "clients", args: ["--config", config, ...args], timeout: minutes(20), chosen: args.length > 0 })])
