/** `failover.accept`: an entry's finding stops nothing, and no other finding is accepted. memory.ts checks that it stays visible. */
import type { JudgedFinding } from "../../../src/flow/findings/policy.ts"
import type { World } from "../world.ts"
import { LOCAL_USER } from "./users.ts"

/** The step `addUser` causes the first finding, and a replay or a failback the others. */
export const ACCEPTED = {
  "failover.accept": [`user-missing:User:${LOCAL_USER}`, "group-rereads:billing", "group-split:shipping"]
}

type ShownFinding = Pick<JudgedFinding, "allow" | "message" | "outcome" | "subject"> & { readonly code: string }

export const judgeAcceptance = (world: World, findings: ReadonlyArray<ShownFinding>): void => {
  const entries = (world.settings["failover.accept"] ?? []) as ReadonlyArray<string>
  for (const { allow, code, message, outcome, subject } of findings) {
    const isListed = entries.includes(`${code}:${subject.name}`)
    if (isListed && outcome === "stops") {
      world.fail({ invariant: 5, rule: "an accepted finding stops", detail: message })
    }
    if (!isListed && allow === "failover.accept") {
      world.fail({ invariant: 5, rule: "accepted a finding that the file does not name", detail: message })
    }
  }
}
